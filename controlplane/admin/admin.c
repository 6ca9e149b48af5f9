#include "controlplane/admin/admin.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/hangup.h"
#include "common/log.h"
#include "controlplane/admin/admin_access.h"
#include "controlplane/admin/admin_archive.h"
#include "controlplane/admin/admin_audit.h"
#include "controlplane/admin/admin_bind.h"
#include "controlplane/admin/admin_listener.h"
#include "controlplane/admin/admin_members_change.h"
#include "controlplane/admin/admin_readers.h"
#include "controlplane/admin/admin_routes.h"
#include "controlplane/admin/admin_standby.h"
#include "maroon/error.h"
#include "proto/levels.h"
#include "security/report.h"

#define BACKLOG 64
#define SECURED_BACKLOG \
    1024 /* the listener, not the kernel, should choose whom a flood displaces */
#define SILENCE_S 30
#define REQUEST_BYTES 16384
#define HANGUPS_MS 500
#define HANDSHAKE_POLL_RUNS 16
#define HANDSHAKE_POLL_MS 10

static void run(struct admin *admin);

/* Behind the limit it is only counted. */
static bool take_file(struct admin_request *request, const char *bytes, size_t count) {
    size_t whole = request->file_bytes + count;
    size_t max_bytes = request->takes_json ? ADMIN_JSON_MAX_BYTES : WIRE_CODE_MAX_BYTES;
    if (whole > request->file_room && whole <= max_bytes) {
        uint8_t *grown = realloc(request->file, 2 * whole);
        if (!grown)
            return false;
        request->file = grown;
        request->file_room = 2 * whole;
    }
    if (whole <= max_bytes)
        memcpy(request->file + request->file_bytes, bytes, count);
    request->file_bytes = whole;
    return true;
}

/* ---- dispatch ---- */

static const char *header(struct MHD_Connection *connection, const char *name) {
    return MHD_lookup_connection_value(connection, MHD_HEADER_KIND, name);
}

static const struct admin_route *route_of(const char *method, const char *url) {
    return admin_route_find(url, strcmp(method, "POST") ? ADMIN_GET : ADMIN_POST);
}

static bool takes_method(const struct admin_route *route, const char *method) {
    return route->method == ADMIN_POST ? !strcmp(method, "POST")
                                       : !strcmp(method, "GET") || !strcmp(method, "HEAD");
}

/* Returns 0, or the status to refuse with and why. `route` is NULL if the request matches none. */
static unsigned authorize(struct admin *admin, struct admin_request *request,
                          const struct admin_route *route, char ret_why[ADMIN_ACCESS_BYTES]) {
    struct MHD_Connection *connection = request->connection;
    const struct control_config *config = admin->setup.config;
    struct admin_connection unsecured = {0};
    struct admin_connection *ours =
        config->security ? admin_callers_connection(connection) : &unsecured;
    struct admin_rules rules = {
        .token_file = config->admin_token_file ? config->admin_token_file : "",
        .token_for_data = config->admin_token_for_data,
        .own_address = config->admin_advertise[0] ? config->admin_advertise : config->admin_listen};
    struct admin_caller caller = {.authorization = header(connection, "Authorization"),
                                  .host = header(connection, "Host"),
                                  .origin = header(connection, "Origin"),
                                  .fetch_site = header(connection, "Sec-Fetch-Site"),
                                  .language = header(connection, "Accept-Language"),
                                  .agent = header(connection, "User-Agent")};
    struct admin_demand demand = {.role = IDENTITY_ROLE_READ};
    if (route)
        demand = (struct admin_demand){
            .role = route->role,
            .change = route->method == ADMIN_POST,
            .open_to_plain = route->role == ADMIN_ROLE_NONE ||
                             (config->admin_plain_metrics && !strcmp(route->path, "/metrics"))};
    unsigned status = admin_guard_refuses(config->security, &rules, &demand, &ours->tls, &caller,
                                          &request->proof, ret_why);
    request->caller = ours->tls.peer;
    /* A handler that asks about a further role must not count the request again. */
    const bool own_route = route && (!request->route || request->route == route);
    if (!status && own_route && config->security && !ours->tls.session && !demand.open_to_plain)
        security_report_plain_http(security_report(config->security), ours->host, route->path);
    return status;
}

bool admin_request_is_allowed(struct admin_request *request, const struct admin_route *route) {
    char why[ADMIN_ACCESS_BYTES];
    return !authorize(request->admin, request, route, why);
}

static enum MHD_Result refuse(struct admin *admin, struct admin_request *request,
                              const char *method, const char *path, unsigned status,
                              const char *why) {
    struct MHD_Connection *connection = request->connection;
    mrn_log_warning("admin_refused", "path=%s status=%u why=%s%s%s", mrn_log_quote(path), status,
                    mrn_log_quote(why), admin->listener ? " address=" : "",
                    admin->listener ? admin_callers_connection(connection)->address : "");
    admin_audit_refusal(admin->setup.audit, request, method, path, status, why);
    request->route = NULL;
    if (status == MHD_HTTP_SERVICE_UNAVAILABLE)
        why = "this node's admin-token-file cannot be read; its log says why";
    if (request->proof == ADMIN_PROOF_REFUSED) /* no request on this connection can succeed */
        return admin_reply_with(connection, status, "application/json", admin_message_json(why),
                                MHD_HTTP_HEADER_CONNECTION, "close");
    if (status == MHD_HTTP_UPGRADE_REQUIRED)
        return admin_reply_with(connection, status, "application/json", admin_message_json(why),
                                MHD_HTTP_HEADER_UPGRADE, "TLS/1.3, HTTP/1.1");
    return admin_reply_with(
        connection, status, "application/json", admin_message_json(why),
        status == MHD_HTTP_UNAUTHORIZED ? MHD_HTTP_HEADER_WWW_AUTHENTICATE : NULL, "Bearer");
}

/* NULL: the request is refused, and *ret_result is its answer. */
static const struct admin_route *allowed(struct admin *admin, struct admin_request *request,
                                         const char *method, const char *url,
                                         enum MHD_Result *ret_result) {
    struct MHD_Connection *connection = request->connection;
    const struct admin_route *route = route_of(method, url);
    bool matches = route && takes_method(route, method);
    char why[ADMIN_ACCESS_BYTES];
    unsigned refused = authorize(admin, request, matches ? route : NULL, why);
    if (refused)
        *ret_result = refuse(admin, request, method, route ? route->path : url, refused, why);
    else if (!route)
        *ret_result = admin_reply_message(connection, MHD_HTTP_NOT_FOUND, "no such page");
    else if (!matches)
        *ret_result =
            admin_reply_with(connection, MHD_HTTP_METHOD_NOT_ALLOWED, "application/json",
                             admin_message_json("method not allowed"), MHD_HTTP_HEADER_ALLOW,
                             route->method == ADMIN_POST ? "POST" : "GET, HEAD");
    else
        return route;
    return NULL;
}

/* These commands lead to an upgrade, or don't depend on the state. */
static bool works_at_any_level(const struct admin_route *route) {
    static const char *const PATHS[] = {"/v1/upgrade", "/v1/clock/confirm", "/v1/term-base",
                                        "/v1/loss",    "/v1/handover",      "/v1/revoke"};
    for (size_t i = 0; i < sizeof PATHS / sizeof *PATHS; i++)
        if (strcmp(route->path, PATHS[i]) == 0)
            return true;
    return route->method == ADMIN_GET;
}

static enum MHD_Result answer_route(struct admin *admin, struct admin_request *request) {
    if (!admin->setup.mailbox)
        return admin_standby_answer(admin, request);

    struct mailbox_facts facts;
    mailbox_facts_read(mailbox_status(admin->setup.mailbox), &facts);
    if (level_is_served(facts.level) || works_at_any_level(request->route))
        return request->route->answer(admin, request);
    /* A new, restored or restarted node reaches the fenced level without an operator. */
    if (level_is_served(arbiter_genesis(admin->setup.arbiter)->protocol_version))
        return admin_reply_message(request->connection, MHD_HTTP_SERVICE_UNAVAILABLE,
                                   "this node is still starting");
    return admin_reply_message(request->connection, MHD_HTTP_CONFLICT,
                               "the data is from an older release: run `maroonctl upgrade`");
}

/* Runs again whenever the request is resumed. */
static enum MHD_Result dispatch(struct admin *admin, struct admin_request *request,
                                const char *method, const char *url) {
    enum MHD_Result result = MHD_NO;
    /* A change that has started sends its result even if the caller has been revoked since. */
    if (request->route && request->change_number)
        return answer_route(admin, request);
    const struct admin_route *route = allowed(admin, request, method, url, &result);
    if (!route)
        return result;
    request->route = route;
    if (route->role != ADMIN_ROLE_NONE)
        admin_callers_busy(request->connection);
    /* A sink confirms every second, so that is recorded like its other accesses. */
    if (route->method == ADMIN_POST && route->role != IDENTITY_ROLE_DATA && admin->setup.audit) {
        admin_callers_connection(request->connection)->changing = true;
        request->audit_position =
            admin_audit_start(admin->setup.audit, request, method, route->path);
    }
    if (!request->audit_position)
        return answer_route(admin, request);
    admin_wait_for_audit(admin, request);
    return MHD_YES;
}

/* Who sends a file is asked who he is before any of it is taken. */
static enum MHD_Result begin_upload(struct admin *admin, struct admin_request *request,
                                    const char *method, const char *url) {
    enum MHD_Result result = MHD_YES;
    const struct admin_route *route = route_of(method, url);
    /* The maroonctl of 0.5.0 recognizes a node by a refusal that has only a message. */
    struct admin_connection *ours = admin_callers_connection(request->connection);
    if (ours)
        ours->omits_reason = strcmp(url, "/v1/status") == 0;
    request->takes_json = route && admin_route_takes_json(route);
    if (!route || !admin_route_takes_file(route) || admin->stopping ||
        !allowed(admin, request, method, url, &result))
        return result;
    if (admin->uploads)
        return admin_reply_message(request->connection, MHD_HTTP_SERVICE_UNAVAILABLE,
                                   "another upload is under way: wait for its end");
    admin->uploads = request;
    return MHD_YES;
}

static enum MHD_Result respond(struct admin *admin, struct admin_request *request,
                               const char *method, const char *url) {
    struct MHD_Connection *connection = request->connection;
    /* On a secured port, an anonymous client cannot keep its slot by reading slowly. */
    if (!admin->listener || request->route)
        admin_callers_busy(connection);
    if (request->abandoned && !request->answered)
        return admin_reply_message(connection, MHD_HTTP_SERVICE_UNAVAILABLE,
                                   "the client has hung up");
    /* What a page is made of is going; those that waited for theirs are told how it ended. */
    if (admin->stopping && !request->answered && (admin->closing || !request->waited))
        return admin_reply_message(connection, MHD_HTTP_SERVICE_UNAVAILABLE, "this node stops");
    return dispatch(admin, request, method, url);
}

/* Records a change or a data access once. `status` is 0 if the connection ended without a response. */
static void audit_result(struct admin *admin, struct admin_request *request, const char *method,
                         unsigned status) {
    const struct admin_route *route = request->route;
    if (route && (request->change_number ||
                  (route->role != ADMIN_ROLE_NONE && route->role != IDENTITY_ROLE_READ)))
        admin_audit_result(admin->setup.audit, request, method, route->path, status);
    request->route = NULL;
}

static enum MHD_Result answer(void *context, struct MHD_Connection *connection, const char *url,
                              const char *method, const char *version, const char *sent,
                              size_t *upload_bytes, void **request_context) {
    struct admin *admin = context;
    struct admin_request *request = *request_context;
    const struct admin_connection *ours = admin_callers_connection(connection);
    admin->idle_runs = 0;
    if (!ours && admin->listener)
        return MHD_NO;
    if (!request) {
        request = calloc(1, sizeof *request);
        if (!request)
            return MHD_NO;
        *request = (struct admin_request){.admin = admin, .connection = connection, .fd = -1};
        request->http_1_1 = strcmp(version, MHD_HTTP_VERSION_1_0) != 0;
        *request_context = request;
        admin_callers_begin(&admin->callers, connection);
        return begin_upload(admin, request, method, url);
    }
    if (*upload_bytes > 0) { /* nothing else here takes a body */
        bool taken = (admin->uploads != request && !request->takes_json) ||
                     take_file(request, sent, *upload_bytes);
        *upload_bytes = 0;
        return taken ? MHD_YES : MHD_NO;
    }
    enum MHD_Result result = respond(admin, request, method, url);
    if (ours && ours->status) /* the work of an abandoned request continues, and may succeed */
        audit_result(admin, request, method,
                     request->abandoned && !request->answered ? 0 : ours->status);
    return result;
}

static void completed(void *context, struct MHD_Connection *connection, void **request_context,
                      enum MHD_RequestTerminationCode code) {
    struct admin_request *request = *request_context;
    struct admin *admin = context;
    (void)code;
    admin_callers_idle(&admin->callers, connection);
    if (!request)
        return;
    assert(!request->suspended && !request->waits);
    if (request->change_number)
        audit_result(admin, request, "POST", 0);
    if (admin->uploads == request)
        admin->uploads = NULL;
    request->connection = NULL;
    if (!request->abandoned || request->answered)
        admin_request_free(request);
    *request_context = NULL;
}

/* ---- the event loop ---- */

static void on_timer(void *context) {
    run(context);
}

void admin_run_soon(struct admin *admin) {
    loop_timer_set(admin->loop, &admin->timer, 0, on_timer, admin);
}

static void on_ready(void *context, int fd, uint32_t events) {
    (void)fd;
    (void)events;
    run(context);
}

static void abandon(void *context) {
    struct admin_request *request = context;
    request->wait_until_ns = 0; /* if it waits for an epoch */
    request->abandoned = request->suspended;
    if (request->suspended)
        admin_request_resume(request);
}

static void on_hangups(void *context) {
    struct admin *admin = context;
    admin->checks_hangups = false;
    admin_callers_check_tls(&admin->callers);
    admin_callers_check_hangups(&admin->callers, abandon);
    admin_waiting_look(admin, false);
    run(admin);
}

static void run(struct admin *admin) {
    uint64_t wait_ms = UINT64_MAX;
    admin->idle_runs++;
    for (int tls = 0; tls < 2 && admin->daemons[tls]; tls++)
        MHD_run(admin->daemons[tls]);
    for (int tls = 0; tls < 2 && admin->daemons[tls]; tls++) {
        MHD_UNSIGNED_LONG_LONG ms;
        if (MHD_get_timeout(admin->daemons[tls], &ms) != MHD_YES)
            continue;
        /* libmicrohttpd wants to poll without a pause while it waits for a client's handshake. */
        if (tls && !ms && admin->callers.opening && admin->idle_runs > HANDSHAKE_POLL_RUNS)
            ms = HANDSHAKE_POLL_MS;
        wait_ms = ms < wait_ms ? ms : wait_ms;
    }
    if (admin->callers.count && !admin->checks_hangups) {
        admin->checks_hangups = true;
        loop_timer_set(admin->loop, &admin->hangups_timer, HANGUPS_MS, on_hangups, admin);
    }
    if (wait_ms != UINT64_MAX)
        loop_timer_set(admin->loop, &admin->timer, wait_ms, on_timer, admin);
    else
        loop_timer_clear(admin->loop, &admin->timer);
}

/* ---- starting and stopping ---- */

int admin_open(struct loop *loop, const char *address, struct admin **ret_admin) {
    struct admin *admin = calloc(1, sizeof *admin);
    if (!admin)
        return MRN_ERR_NO_MEMORY;
    admin->loop = loop;
    int error = admin_bind(address, &admin->fd);
    if (error)
        free(admin);
    else
        *ret_admin = admin;
    return error;
}

static int listen_at(const struct admin *admin, const char *address, int backlog) {
    hangup_keep_alive(admin->fd);
    if (listen(admin->fd, backlog) == 0)
        return 0;
    mrn_log_error("admin_address", "listen=%s error=%s", mrn_log_quote(address),
                  mrn_log_quote(strerror(errno)));
    return MRN_ERR_IO;
}

static int descriptor_of(struct MHD_Daemon *daemon) {
    const union MHD_DaemonInfo *info = MHD_get_daemon_info(daemon, MHD_DAEMON_INFO_EPOLL_FD);
    return info ? info->epoll_fd : -1;
}

#define DAEMON_FLAGS (MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME)
#define DAEMON_OPTIONS(admin)                                                                \
    MHD_OPTION_CONNECTION_LIMIT, (unsigned)ADMIN_CALLERS_MAX, MHD_OPTION_CONNECTION_TIMEOUT, \
        (unsigned)SILENCE_S, MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t)REQUEST_BYTES,      \
        MHD_OPTION_NOTIFY_COMPLETED, completed, (admin), MHD_OPTION_NOTIFY_CONNECTION,       \
        admin_callers_notify, &(admin)->callers, MHD_OPTION_END

static bool watch(struct admin *admin, struct MHD_Daemon *daemon) {
    int fd = daemon ? descriptor_of(daemon) : -1;
    return fd >= 0 && !loop_fd_set(admin->loop, fd, EPOLLIN, on_ready, admin);
}

static bool start_unsecured(struct admin *admin) {
    admin->daemons[0] =
        MHD_start_daemon(DAEMON_FLAGS, 0, NULL, NULL, answer, admin, MHD_OPTION_LISTEN_SOCKET,
                         admin->fd, DAEMON_OPTIONS(admin));
    if (admin->daemons[0])
        admin->fd = -1;
    return watch(admin, admin->daemons[0]);
}

static bool has_space(void *context, bool tls) {
    return admin_callers_have_space(&((struct admin *)context)->callers, tls);
}

static void take_connection(void *context, int socket, bool tls, const struct sockaddr *address,
                            socklen_t address_bytes) {
    struct admin *admin = context;
    (void)MHD_add_connection(admin->daemons[tls], socket, address,
                             address_bytes); /* or closes it */
    run(admin); /* newer versions of libmicrohttpd report the connection only when they run */
}

static void on_audited(void *context) {
    admin_waiting_look(context, false);
}

static bool start_secured(struct admin *admin) {
    const unsigned flags = DAEMON_FLAGS | MHD_USE_NO_LISTEN_SOCKET;
    admin->callers.security = admin->setup.config->security;
    admin->setup.audit =
        admin_audit_open(admin->loop, admin->setup.config->data_dir, on_audited, admin);
    admin->daemons[0] =
        MHD_start_daemon(flags, 0, NULL, NULL, answer, admin, DAEMON_OPTIONS(admin));
    admin->daemons[1] = MHD_start_daemon(flags | MHD_USE_TLS, 0, NULL, NULL, answer, admin,
                                         MHD_OPTION_HTTPS_CERT_CALLBACK, admin_tls_no_certificate,
                                         DAEMON_OPTIONS(admin));
    if (admin->setup.audit && watch(admin, admin->daemons[0]) && watch(admin, admin->daemons[1]))
        admin->listener = admin_listener_open(&(struct admin_listener_setup){
            admin->loop, admin->fd, has_space, take_connection, admin});
    return admin->listener != NULL;
}

int admin_listen(struct admin *admin, const struct admin_setup *setup) {
    if (admin->daemons[0])
        return 0;
    admin->setup = *setup;
    if (listen_at(admin, setup->config->admin_listen,
                  setup->config->security ? SECURED_BACKLOG : BACKLOG) ||
        !(setup->config->security ? start_secured(admin) : start_unsecured(admin)))
        return MRN_ERR_IO;
    if (admin_is_open(setup->config))
        mrn_log_warning("admin_open",
                        "listen=%s do=\"set admin-token-file: everybody who reaches this port may "
                        "change things\"",
                        mrn_log_quote(setup->config->admin_listen));
    return 0;
}

int admin_start(struct admin *admin, const struct admin_setup *setup) {
    if (admin_listen(admin, setup))
        return MRN_ERR_IO;
    struct admin_audit *audit = admin->setup.audit;
    admin->setup = *setup;
    admin->setup.audit = audit;
    admin->reads = admin_reads_open(admin->loop, mailbox_question(setup->mailbox));
    admin->setup.readers = admin->reads ? admin_readers_open(admin) : NULL;
    if (!admin->setup.readers) {
        admin_stop(admin);
        return MRN_ERR_IO;
    }
    run(admin);
    return 0;
}

void admin_stop(struct admin *admin) {
    admin->stopping = true;
    admin_waiting_look(admin, true);
    admin_members_stop(admin);
    admin_readers_stop(admin->setup.readers);
    admin_archive_stop(admin->archive);
    admin->archive = NULL;
    admin_reads_close(admin->reads);
    admin->reads = NULL;
    run(admin); /* lets requests that were resumed just now be answered */
}

void admin_close(struct admin *admin) {
    if (!admin)
        return;
    admin->stopping = admin->closing = true;
    admin_waiting_look(admin, true);
    run(admin); /* as above */
    for (int tls = 0; tls < 2; tls++) {
        if (!admin->daemons[tls])
            continue;
        loop_fd_clear(admin->loop, descriptor_of(admin->daemons[tls]));
        MHD_stop_daemon(admin->daemons[tls]);
    }
    loop_timer_clear(admin->loop, &admin->timer);
    loop_timer_clear(admin->loop, &admin->waiting_timer);
    loop_timer_clear(admin->loop, &admin->hangups_timer);
    admin_listener_close(admin->listener);
    admin_audit_close(admin->setup.audit);
    admin_readers_close(admin->setup.readers);
    if (admin->fd >= 0)
        close(admin->fd);
    free(admin);
}
