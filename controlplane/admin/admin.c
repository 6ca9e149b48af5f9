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
#include "controlplane/admin/admin_bind.h"
#include "controlplane/admin/admin_routes.h"
#include "maroon/error.h"

#define BACKLOG 64
#define SILENCE_S 30
#define REQUEST_BYTES 16384
#define HANGUPS_MS 500

static void run(struct admin *admin);

/* Behind the limit it is only counted. */
static bool take_file(struct admin_request *request, const char *bytes, size_t count) {
    size_t whole = request->file_bytes + count;
    if (whole > request->file_room && whole <= WIRE_CODE_MAX_BYTES) {
        uint8_t *grown = realloc(request->file, 2 * whole);
        if (!grown)
            return false;
        request->file = grown;
        request->file_room = 2 * whole;
    }
    if (whole <= WIRE_CODE_MAX_BYTES)
        memcpy(request->file + request->file_bytes, bytes, count);
    request->file_bytes = whole;
    return true;
}

/* ---- dispatch ---- */

static const char *header(struct MHD_Connection *connection, const char *name) {
    return MHD_lookup_connection_value(connection, MHD_HEADER_KIND, name);
}

/* NULL: the request is refused, and *ret_result is its answer. */
static const struct admin_route *allowed(struct admin *admin, struct admin_request *request,
                                         const char *method, const char *url,
                                         enum MHD_Result *ret_result) {
    struct MHD_Connection *connection = request->connection;
    const struct control_config *config = admin->setup.config;
    const struct admin_route *route =
        admin_route_find(url, strcmp(method, "POST") ? ADMIN_GET : ADMIN_POST);
    char why[ADMIN_ACCESS_BYTES];
    if (!route) {
        *ret_result = admin_reply_message(connection, MHD_HTTP_NOT_FOUND, "no such page");
        return NULL;
    }
    bool change = route->method == ADMIN_POST;
    if (change ? strcmp(method, "POST") != 0
               : strcmp(method, "GET") != 0 && strcmp(method, "HEAD") != 0) {
        *ret_result = admin_reply_with(connection, MHD_HTTP_METHOD_NOT_ALLOWED, "application/json",
                                       admin_message_json("method not allowed"),
                                       MHD_HTTP_HEADER_ALLOW, change ? "POST" : "GET, HEAD");
        return NULL;
    }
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
    enum admin_need need = change                              ? ADMIN_NEED_CHANGE
                           : route->role == IDENTITY_ROLE_DATA ? ADMIN_NEED_DATA
                                                               : ADMIN_NEED_NOTHING;
    unsigned refused = admin_access_refuses(&rules, need, &caller, why);
    if (!refused)
        return route;
    mrn_log_warning("admin_refused", "path=%s status=%u why=%s", route->path, refused,
                    mrn_log_quote(why));
    if (refused == MHD_HTTP_SERVICE_UNAVAILABLE)
        snprintf(why, sizeof why, "this node's admin-token-file cannot be read; its log says why");
    *ret_result = admin_reply_with(
        connection, refused, "application/json", admin_message_json(why),
        refused == MHD_HTTP_UNAUTHORIZED ? MHD_HTTP_HEADER_WWW_AUTHENTICATE : NULL, "Bearer");
    return NULL;
}

static enum MHD_Result dispatch(struct admin *admin, struct admin_request *request,
                                const char *method, const char *url) {
    enum MHD_Result result = MHD_NO;
    const struct admin_route *route = allowed(admin, request, method, url, &result);
    return route ? route->answer(admin, request) : result;
}

/* Who sends a file is asked who he is before any of it is taken. */
static enum MHD_Result begin_upload(struct admin *admin, struct admin_request *request,
                                    const char *method, const char *url) {
    enum MHD_Result result = MHD_YES;
    const struct admin_route *route =
        admin_route_find(url, strcmp(method, "POST") ? ADMIN_GET : ADMIN_POST);
    if (!route || !admin_route_takes_file(route) || admin->stopping ||
        !allowed(admin, request, method, url, &result))
        return result;
    if (admin->uploads)
        return admin_reply_message(request->connection, MHD_HTTP_SERVICE_UNAVAILABLE,
                                   "another upload is under way: wait for its end");
    admin->uploads = request;
    return MHD_YES;
}

static enum MHD_Result answer(void *context, struct MHD_Connection *connection, const char *url,
                              const char *method, const char *version, const char *sent,
                              size_t *upload_bytes, void **request_context) {
    struct admin *admin = context;
    struct admin_request *request = *request_context;
    if (!request) {
        request = calloc(1, sizeof *request);
        if (!request)
            return MHD_NO;
        *request = (struct admin_request){.admin = admin, .connection = connection, .fd = -1};
        request->http_1_1 = strcmp(version, MHD_HTTP_VERSION_1_0) != 0;
        *request_context = request;
        return begin_upload(admin, request, method, url);
    }
    if (*upload_bytes > 0) { /* nothing else here takes a body */
        bool taken = admin->uploads != request || take_file(request, sent, *upload_bytes);
        *upload_bytes = 0;
        return taken ? MHD_YES : MHD_NO;
    }
    admin_callers_busy(connection);
    if (request->abandoned && !request->answered)
        return admin_reply_message(connection, MHD_HTTP_SERVICE_UNAVAILABLE,
                                   "the client has hung up");
    /* What a page is made of is going; those that waited for theirs are told how it ended. */
    if (admin->stopping && !request->answered && (admin->closing || !request->waited))
        return admin_reply_message(connection, MHD_HTTP_SERVICE_UNAVAILABLE, "this node stops");
    return dispatch(admin, request, method, url);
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
    admin_callers_check_hangups(&admin->callers, abandon);
    admin_waiting_look(admin, false);
    run(admin);
}

static void run(struct admin *admin) {
    MHD_UNSIGNED_LONG_LONG wait_ms;
    MHD_run(admin->daemon);
    if (admin->callers.count && !admin->checks_hangups) {
        admin->checks_hangups = true;
        loop_timer_set(admin->loop, &admin->hangups_timer, HANGUPS_MS, on_hangups, admin);
    }
    if (MHD_get_timeout(admin->daemon, &wait_ms) == MHD_YES)
        loop_timer_set(admin->loop, &admin->timer, (uint64_t)wait_ms, on_timer, admin);
    else
        loop_timer_clear(admin->loop, &admin->timer);
}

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

static int listen_at(const struct admin *admin, const char *address) {
    hangup_keep_alive(admin->fd);
    if (listen(admin->fd, BACKLOG) == 0)
        return 0;
    mrn_log_error("admin_address", "listen=%s error=%s", mrn_log_quote(address),
                  mrn_log_quote(strerror(errno)));
    return MRN_ERR_IO;
}

int admin_start(struct admin *admin, const struct admin_setup *setup) {
    if (listen_at(admin, setup->config->admin_listen))
        return MRN_ERR_IO;
    admin->setup = *setup;
    admin->reads = admin_reads_open(admin->loop, mailbox_question(setup->mailbox));
    if (!admin->reads)
        return MRN_ERR_IO;
    admin->daemon = MHD_start_daemon(
        MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME, 0, NULL, NULL, answer, admin,
        MHD_OPTION_LISTEN_SOCKET, admin->fd, MHD_OPTION_CONNECTION_LIMIT,
        (unsigned)ADMIN_CALLERS_MAX, MHD_OPTION_CONNECTION_TIMEOUT, (unsigned)SILENCE_S,
        MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t)REQUEST_BYTES, MHD_OPTION_NOTIFY_COMPLETED,
        completed, admin, MHD_OPTION_NOTIFY_CONNECTION, admin_callers_notify, &admin->callers,
        MHD_OPTION_END);
    if (!admin->daemon)
        return MRN_ERR_IO;
    const union MHD_DaemonInfo *info = MHD_get_daemon_info(admin->daemon, MHD_DAEMON_INFO_EPOLL_FD);
    admin->epoll_fd = info ? info->epoll_fd : -1;
    if (admin->epoll_fd < 0 ||
        loop_fd_set(admin->loop, admin->epoll_fd, EPOLLIN, on_ready, admin)) {
        admin_stop(admin);
        return MRN_ERR_IO;
    }
    if (admin_is_open(setup->config))
        mrn_log_warning("admin_open",
                        "listen=%s do=\"set admin-token-file: everybody who reaches this port may "
                        "change things\"",
                        mrn_log_quote(setup->config->admin_listen));
    run(admin);
    return 0;
}

void admin_stop(struct admin *admin) {
    admin->stopping = true;
    admin_waiting_look(admin, true);
    admin_reads_close(admin->reads);
    admin->reads = NULL;
    run(admin); /* lets requests that were resumed just now be answered */
}

void admin_close(struct admin *admin) {
    if (!admin)
        return;
    if (admin->daemon) {
        admin->closing = true;
        run(admin); /* as above */
        if (admin->epoll_fd >= 0)
            loop_fd_clear(admin->loop, admin->epoll_fd);
        loop_timer_clear(admin->loop, &admin->timer);
        loop_timer_clear(admin->loop, &admin->waiting_timer);
        loop_timer_clear(admin->loop, &admin->hangups_timer);
        MHD_stop_daemon(admin->daemon); /* and with it the port */
    } else {
        close(admin->fd);
    }
    free(admin);
}
