#include "reader/server.h"

#include <assert.h>
#include <errno.h>
#include <gnutls/abstract.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/decimal.h"
#include "common/hangup.h"
#include "common/log.h"
#include "config/config.h"
#include "controlplane/admin/admin_audit.h"
#include "controlplane/admin/admin_bind.h"
#include "controlplane/admin/admin_listener.h"
#include "maroon/error.h"
#include "reader/server_private.h"

#define BACKLOG 1024
#define TICK_MS 250
/* admin_callers enforces the limit, but learns of a connection only after a daemon has started it. */
#define DAEMON_CONNECTIONS_MAX (ADMIN_CALLERS_MAX + ADMIN_LISTENER_WAITING_MAX)
#define CONNECTION_BYTES (128 << 10)        /* for the headers, and one chunk of a stream */
#define ANONYMOUS_BODY_MAX_BYTES (64 << 10) /* of a caller who may not read data */

/* ---- requests ---- */

static size_t body_limit_bytes(struct request *request) {
    return request->route->access == ROUTE_DATA || request_may_read(request)
               ? REQUEST_BODY_MAX_BYTES
               : ANONYMOUS_BODY_MAX_BYTES;
}

static void reply_too_large(struct request *request) {
    request_reply_error(request, MHD_HTTP_CONTENT_TOO_LARGE,
                        "the request body exceeds the limit of %zu bytes",
                        body_limit_bytes(request));
}

static void begin(struct request *request) {
    struct server *server = request->server;
    pthread_mutex_lock(&server->lock);
    admin_callers_begin(&server->callers, request->connection);
    pthread_mutex_unlock(&server->lock);
    if (!guard_admit(request))
        return;
    const char *length = request_header(request, MHD_HTTP_HEADER_CONTENT_LENGTH);
    uint64_t bytes;
    if (length && decimal_read(length, &bytes) && bytes > body_limit_bytes(request))
        reply_too_large(request);
}

static bool take_body(struct request *request, const char *bytes, size_t count) {
    size_t total_bytes = request->body.length_bytes + count;
    request->body_too_large |=
        total_bytes > ANONYMOUS_BODY_MAX_BYTES && total_bytes > body_limit_bytes(request);
    if (request->body_too_large)
        return true;
    buffer_add(&request->body, bytes, count);
    (void)buffer_text(&request->body);
    return !request->body.failed;
}

static void handle(struct request *request) {
    struct server *server = request->server;
    assert(request->route); /* only guard_admit sets it */
    if (request->body_too_large) {
        reply_too_large(request);
        return;
    }
    if (request->route->access >= ROUTE_READ) { /* an anonymous client cannot keep its slot */
        pthread_mutex_lock(&server->lock);
        admin_callers_busy(request->connection);
        pthread_mutex_unlock(&server->lock);
    }
    /* The time that the handler takes is not the client's silence. */
    (void)MHD_set_connection_option(request->connection, MHD_CONNECTION_OPTION_TIMEOUT, 0U);
    request->route->handler(server->reader, request);
    (void)MHD_set_connection_option(request->connection, MHD_CONNECTION_OPTION_TIMEOUT,
                                    (unsigned)SERVER_SILENCE_S);
    guard_audit(request);
}

static enum MHD_Result on_request(void *context, struct MHD_Connection *connection,
                                  const char *path, const char *method, const char *version,
                                  const char *upload, size_t *upload_bytes,
                                  void **request_context) {
    (void)version;
    struct request *request = *request_context;
    if (!request) {
        request = admin_callers_connection(connection) ? calloc(1, sizeof *request) : NULL;
        if (!request)
            return MHD_NO;
        *request = (struct request){.server = context,
                                    .connection = connection,
                                    .method = method,
                                    .path = path,
                                    .audited.connection = connection};
        *request_context = request;
        begin(request);
        return request->route || request->status ? MHD_YES : MHD_NO;
    }
    if (*upload_bytes) {
        bool taken = take_body(request, upload, *upload_bytes);
        *upload_bytes = 0;
        return taken ? MHD_YES : MHD_NO;
    }
    if (!request->status)
        handle(request);
    return request->status ? MHD_YES : MHD_NO;
}

static void on_completed(void *context, struct MHD_Connection *connection, void **request_context,
                         enum MHD_RequestTerminationCode code) {
    (void)code;
    struct server *server = context;
    pthread_mutex_lock(&server->lock);
    admin_callers_idle(&server->callers, connection);
    pthread_mutex_unlock(&server->lock);
    request_release(*request_context);
    *request_context = NULL;
}

/* ---- connections ---- */

static void on_connection(void *context, struct MHD_Connection *connection, void **socket_context,
                          enum MHD_ConnectionNotificationCode code) {
    struct server *server = context;
    pthread_mutex_lock(&server->lock);
    admin_callers_notify(&server->callers, connection, socket_context, code);
    pthread_mutex_unlock(&server->lock);
}

static bool has_space(void *context, bool tls) {
    struct server *server = context;
    pthread_mutex_lock(&server->lock);
    bool space = admin_callers_have_space(&server->callers, tls);
    pthread_mutex_unlock(&server->lock);
    return space;
}

static void take_connection(void *context, int socket, bool tls, const struct sockaddr *address,
                            socklen_t address_bytes) {
    struct server *server = context;
    if (server->daemons[tls])
        (void)MHD_add_connection(server->daemons[tls], socket, address, address_bytes);
    else
        close(socket);
}

static void on_tick(void *context) {
    struct server *server = context;
    pthread_mutex_lock(&server->lock);
    admin_callers_check_tls(&server->callers);
    loop_run_once(server->audit_loop, 0);
    pthread_mutex_unlock(&server->lock);
    loop_timer_set(server->loop, &server->timer, TICK_MS, on_tick, server);
}

/* ---- starting and stopping ---- */

/* No request waits for the audit log, because the reader changes nothing. */
static void on_audited(void *context) {
    (void)context;
}

static struct MHD_Daemon *start_daemon(struct server *server, bool tls) {
    struct MHD_OptionItem tls_options[] = {
        {MHD_OPTION_HTTPS_CERT_CALLBACK, 0, (void *)admin_tls_no_certificate},
        {MHD_OPTION_END, 0, NULL}};
    return MHD_start_daemon(MHD_USE_THREAD_PER_CONNECTION | MHD_USE_POLL_INTERNAL_THREAD |
                                MHD_USE_ITC | MHD_USE_NO_LISTEN_SOCKET | (tls ? MHD_USE_TLS : 0),
                            0, NULL, NULL, on_request, server, MHD_OPTION_ARRAY, &tls_options[!tls],
                            MHD_OPTION_CONNECTION_LIMIT, (unsigned)DAEMON_CONNECTIONS_MAX,
                            MHD_OPTION_CONNECTION_TIMEOUT, (unsigned)SERVER_SILENCE_S,
                            MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t)CONNECTION_BYTES,
                            MHD_OPTION_NOTIFY_COMPLETED, on_completed, server,
                            MHD_OPTION_NOTIFY_CONNECTION, on_connection, server, MHD_OPTION_END);
}

static bool start_tls(struct server *server) {
    server->audit_loop = loop_create();
    if (server->audit_loop)
        server->audit = admin_audit_open(server->audit_loop,
                                         reader_config(server->reader)->data_dir, on_audited, NULL);
    if (!server->audit)
        return false;
    on_tick(server);
    server->daemons[1] = start_daemon(server, true);
    return server->daemons[1] != NULL;
}

static void log_address(const struct server *server) {
    struct sockaddr_storage address = {0};
    socklen_t address_bytes = sizeof address;
    char host[ADMIN_HOST_BYTES] = "", port[8] = "";
    if (!getsockname(server->socket, (struct sockaddr *)&address, &address_bytes))
        (void)getnameinfo((struct sockaddr *)&address, address_bytes, host, sizeof host, port,
                          sizeof port, NI_NUMERICHOST | NI_NUMERICSERV);
    bool ipv6 = address.ss_family == AF_INET6;
    mrn_log_info("reader_listening", "url=%s://%s%s%s:%s/", server->daemons[1] ? "https" : "http",
                 ipv6 ? "[" : "", host, ipv6 ? "]" : "", port);
}

static int start(struct server *server) {
    const char *address = reader_config(server->reader)->listen;
    int error = admin_bind(address, &server->socket);
    if (error)
        return error;
    hangup_keep_alive(server->socket);
    if (listen(server->socket, BACKLOG)) {
        mrn_log_error("admin_address", "listen=%s error=%s", address,
                      mrn_log_quote(strerror(errno)));
        return MRN_ERR_IO;
    }
    server->daemons[0] = start_daemon(server, false);
    if (server->daemons[0] && (!server->callers.security || start_tls(server)))
        server->listener = admin_listener_open(&(struct admin_listener_setup){
            server->loop, server->socket, has_space, take_connection, server});
    if (!server->listener)
        return MRN_ERR_NO_MEMORY;
    log_address(server);
    return 0;
}

int server_open(struct reader *reader, struct loop *loop, struct server **ret_server) {
    struct server *server = malloc(sizeof *server);
    if (!server)
        return MRN_ERR_NO_MEMORY;
    *server = (struct server){.reader = reader,
                              .loop = loop,
                              .socket = -1,
                              .lock = PTHREAD_MUTEX_INITIALIZER,
                              .callers.security = reader_security(reader)};
    int error = start(server);
    if (error)
        server_close(server);
    else
        *ret_server = server;
    return error;
}

void server_audit_alarms(struct server *server, struct alarms *alarms) {
    pthread_mutex_lock(&server->lock);
    admin_audit_alarms(server->audit, alarms);
    pthread_mutex_unlock(&server->lock);
}

void server_close(struct server *server) {
    if (!server)
        return;
    admin_listener_close(server->listener);
    loop_timer_clear(server->loop, &server->timer);
    if (server->socket >= 0)
        close(server->socket);
    for (int tls = 0; tls < 2; tls++)
        if (server->daemons[tls])
            MHD_stop_daemon(server->daemons[tls]);
    admin_audit_close(server->audit);
    if (server->audit_loop)
        loop_destroy(server->audit_loop);
    free(server);
}
