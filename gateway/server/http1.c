#include "gateway/server/http1.h"

#include <gnutls/abstract.h>
#include <microhttpd.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>
#include <sys/socket.h>

#include "common/cache.h"
#include "common/clock.h"
#include "gateway/client_system.h"
#include "gateway/server/connections.h"
#include "gateway/server/http1_streams.h"
#include "gateway/server/loop.h"
#include "gateway/server/server.h"
#include "gateway/server/tls.h"

/* libmicrohttpd's memory for each connection. It zeroes half of it for each request. */
#define HTTP1_CONNECTION_BYTES 24576

/* The request's headers, libmicrohttpd's record of each and its copy of the cookies share the connection's memory with the
 * response's headers. If those did not fit, a call would execute and its response be lost, so such a request is refused. */
#define RECORD_BYTES 64
#define RESPONSE_HEAD_BYTES 1536
#define HEAD_MAX_BYTES (HTTP1_CONNECTION_BYTES / 2 - RESPONSE_HEAD_BYTES)

struct daemon {
    struct MHD_Daemon *handle;
    uint32_t connection_count;
    bool due; /* it must run once more, even without connections */
};

struct http1_connection {
    struct connection connection;
    struct certificate *certificate;
    struct http1_stream *stream; /* while a streamed response is being sent */
    uint64_t deadline_ms;        /* of the TLS handshake; 0 once that has been checked */
    LIST_ENTRY(http1_connection) link;
};

static struct {
    struct daemon daemons[2]; /* plain, TLS */
    LIST_HEAD(, http1_connection) handshakes;
    uint64_t deadline_ms; /* of the connection that was added last */
} all;

/* NULL if there was no memory for it; such a connection gets no request. */
static struct connection *connection_of(struct MHD_Connection *connection) {
    return MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;
}

static struct http1_connection *http1_of(const struct request *r) {
    return (struct http1_connection *)connection_of(r->connection);
}

/* ---- waiting ---- */

static void hold(struct request *r) {
    atomic_store_explicit(&r->wait, REQUEST_HELD, memory_order_relaxed);
    r->held_until_us = loop_hold();
}

static void release(struct request *r) {
    if (r->held_until_us)
        loop_release();
    r->held_until_us = 0;
}

static void suspend(struct request *r) {
    atomic_store(&r->wait, REQUEST_SUSPENDED);
    connections_suspend(connection_of(r->connection), r, r->http_1_1);
    MHD_suspend_connection(r->connection);
}

static void resume(struct request *r) {
    struct MHD_Connection *connection = r->connection;
    switch (atomic_exchange(&r->wait, REQUEST_GOES_ON)) { /* now it may end at any time */
    case REQUEST_HELD: loop_moved(); break;
    case REQUEST_SUSPENDED:
        MHD_resume_connection(connection);
        loop_wake();
        break;
    case REQUEST_ORPHANED: server_request_free(r); break;
    case REQUEST_GOES_ON: break;
    }
}

/* Suspends a held request whose time is over. */
static bool still_waits(struct request *r) {
    enum request_wait wait = atomic_load(&r->wait);
    if (wait == REQUEST_HELD && !loop_is_past(r->held_until_us))
        return true;
    release(r);
    if (wait == REQUEST_HELD)
        suspend(r);
    return wait != REQUEST_GOES_ON;
}

void http1_time_out_abandoned(struct mrn_gateway *gateway) {
    uint32_t count;
    void **requests = connections_abandoned(&count);
    for (uint32_t i = 0; i < count; i++)
        ((struct request *)requests[i])->wait_until_ms = 0;
    if (count)
        gateway_time_out(gateway, requests, count);
    free(requests);
}

/* ---- what the routes may ask ---- */

struct visit {
    transport_visitor visit;
    void *user;
};

static enum MHD_Result visit_value(void *user, enum MHD_ValueKind kind, const char *name,
                                   const char *value) {
    const struct visit *visit = user;
    if (value || kind != MHD_HEADER_KIND)
        visit->visit(visit->user, name, value);
    return MHD_YES;
}

static void each(const struct request *r, enum transport_field kind, transport_visitor visit,
                 void *user) {
    MHD_get_connection_values(r->connection,
                              kind == TRANSPORT_HEADER ? MHD_HEADER_KIND : MHD_GET_ARGUMENT_KIND,
                              visit_value, &(struct visit){visit, user});
}

static bool peer(const struct request *r, unsigned *ret_ipv4) {
    const struct sockaddr *address =
        MHD_get_connection_info(r->connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS)->client_addr;
    struct sockaddr_in ipv4;
    if (address->sa_family != AF_INET)
        return false;
    memcpy(&ipv4, address, sizeof ipv4);
    *ret_ipv4 = ntohl(ipv4.sin_addr.s_addr);
    return true;
}

static const char *upgrade(struct request *r) {
    struct MHD_Response *response;
    const char *why = monitor_upgrade(r->server->monitor, r->connection, &response);
    if (why)
        return why;
    r->upgrade = response;
    r->response.status = MHD_HTTP_SWITCHING_PROTOCOLS;
    return NULL;
}

static void abort_response(struct request *r) {
    int socket = connection_of(r->connection)->socket;
    (void)setsockopt(socket, SOL_SOCKET, SO_LINGER, &(struct linger){1, 0}, sizeof(struct linger));
    (void)shutdown(socket, SHUT_RDWR);
}

static void watch(struct request *r) {
    connections_move(connection_of(r->connection), CONNECTIONS_STREAMING);
    connections_limit_queue(connection_of(r->connection));
}

static void wake(struct request *r) {
    if (http1_of(r)->stream)
        http1_stream_wake(http1_of(r)->stream);
}

static const struct transport HTTP1 = {each,    peer,           hold,  suspend, resume,
                                       upgrade, abort_response, watch, wake};

/* ---- receiving ---- */

/* Leaves percent escapes in the path and the query, because a path must be split before it is decoded. */
static size_t keep_escapes(void *user, struct MHD_Connection *connection, char *text) {
    (void)user, (void)connection;
    return strlen(text);
}

struct reading {
    struct head *head;
    size_t copied_bytes;
};

static enum MHD_Result read_value(void *user, enum MHD_ValueKind kind, const char *name,
                                  size_t name_bytes, const char *value, size_t value_bytes) {
    struct reading *reading = user;
    reading->copied_bytes += RECORD_BYTES;
    if (kind == MHD_HEADER_KIND && value &&
        head_add(reading->head, name, name_bytes, value) == HEAD_COOKIE)
        reading->copied_bytes += value_bytes;
    return MHD_YES;
}

/* libmicrohttpd would close the connection silently, having too little memory left for any response. */
static void refuse_directly(struct MHD_Connection *connection) {
    connections_send(connection_of(connection),
                     "HTTP/1.1 431 Request Header Fields Too Large\r\nConnection: close\r\n"
                     "Content-Length: 0\r\n\r\n");
}

/* May set a response or r->too_large, and then the body is not read. Returns false if the connection must close. */
static bool read_head(struct request *r) {
    struct reading reading = {&r->head, 0};
    MHD_get_connection_values_n(r->connection,
                                MHD_HEADER_KIND | MHD_COOKIE_KIND | MHD_GET_ARGUMENT_KIND,
                                read_value, &reading);
    size_t bytes = MHD_get_connection_info(r->connection, MHD_CONNECTION_INFO_REQUEST_HEADER_SIZE)
                       ->header_size;
    const char *length = r->head.values[HEAD_LENGTH];
    if (bytes + reading.copied_bytes + RESPONSE_HEAD_BYTES > HTTP1_CONNECTION_BYTES) {
        refuse_directly(r->connection);
        return false;
    }
    if (bytes > HEAD_MAX_BYTES || reading.copied_bytes > HEAD_MAX_BYTES)
        server_refuse_long_head(r);
    else if (head_differs(&r->head, HEAD_LENGTH) || (length && r->head.values[HEAD_TRANSFER]))
        server_refuse(r, MRN_CODE_INVALID_ARGUMENT, 0,
                      "the length of the body is given twice, and a proxy may take the other one");
    else if (length && r->head.values[HEAD_EXPECT] && !strcmp(r->method, "POST"))
        /* A client that asks first (100-continue) need not send what is too large. */
        r->too_large = !server_body_fits(r, strtoull(length, NULL, 10));
    return true;
}

/* ---- sending ---- */

static struct MHD_Response *take_response(struct request *r) {
    struct MHD_Response *response = r->upgrade;
    r->upgrade = NULL;
    if (response)
        return response;
    response = MHD_create_response_from_buffer(r->response.body_bytes, r->response.body,
                                               MHD_RESPMEM_MUST_FREE);
    if (!response)
        return NULL;
    server_charge_response(r);
    r->response.body = NULL;
    if (r->response.type)
        MHD_add_response_header(response, "Content-Type", r->response.type);
    if (atomic_load(&r->server->stopping))
        MHD_add_response_header(response, "Connection", "close");
    return response;
}

/* on_request then closes the connection. */
static void end_stream(struct request *r) {
    http1_of(r)->stream = NULL;
    MHD_resume_connection(r->connection);
    loop_moved();
}

static enum MHD_Result start_stream(struct request *r) {
    struct http1_connection *c = http1_of(r);
    if (connections_move(&c->connection, CONNECTIONS_STREAMING) != CONNECTIONS_ENDED)
        c->stream = http1_stream_open(r, &c->connection, end_stream);
    if (!c->stream)
        return MHD_NO;
    MHD_suspend_connection(r->connection);
    return MHD_YES;
}

static enum MHD_Result send_response(struct request *r) {
    if (r->response.stream)
        return start_stream(r);
    struct MHD_Response *response = server_has_response(r) ? take_response(r) : NULL;
    if (!response)
        return MHD_NO;
    for (struct response_header header = {0}; response_next_header(&r->response, &header);)
        MHD_add_response_header(response, header.name, header.value);
    bool upgraded = r->response.status == MHD_HTTP_SWITCHING_PROTOCOLS;
    connections_move(connection_of(r->connection),
                     upgraded ? CONNECTIONS_WATCHING : CONNECTIONS_ANSWERING);
    enum MHD_Result result = MHD_queue_response(r->connection, r->response.status, response);
    MHD_destroy_response(response);
    return result;
}

static enum MHD_Result on_request(void *user, struct MHD_Connection *connection, const char *url,
                                  const char *method, const char *version, const char *data,
                                  size_t *data_bytes, void **context) {
    struct request *r = *context;
    if (r && r->submitted && still_waits(r))
        return MHD_YES;
    if (r && r->response.stream)
        return http1_of(r)->stream ? MHD_YES : MHD_NO;
    if (r && r->submitted) /* hundreds of other connections have used the cache since */
        cache_fetch(r, sizeof *r);
    loop_moved();
    if (!r) {
        struct connection *c = connection_of(connection);
        if (c && connections_move(c, CONNECTIONS_RECEIVING) != CONNECTIONS_ENDED)
            *context = r = server_request_new(user, &HTTP1, connection, method, url);
        if (!r)
            return MHD_NO;
        r->tls = c->tls != NULL;
        if (!read_head(r))
            return MHD_NO;
        r->http_1_1 = version[sizeof "HTTP/1." - 1] != '0';
        if (!server_has_response(r) && !r->too_large)
            return MHD_YES;
    }
    if (*data_bytes) {
        server_body_add(r, data, *data_bytes);
        *data_bytes = 0;
        return r->discarded_bytes < TRANSPORT_DISCARD_MAX_BYTES ? MHD_YES : MHD_NO;
    }
    bool first = !r->submitted;
    if (first) {
        enum connections_verdict verdict =
            connections_move(connection_of(connection), CONNECTIONS_SERVING);
        if (verdict == CONNECTIONS_ENDED)
            return MHD_NO;
        r->crowded = verdict == CONNECTIONS_CROWDED;
    }
    bool waits = server_advance(r);
    if (first)
        loop_take_turns();
    return waits ? MHD_YES : send_response(r);
}

static void on_completed(void *user, struct MHD_Connection *connection, void **context,
                         enum MHD_RequestTerminationCode code) {
    (void)user, (void)code;
    struct request *r = *context;
    if (!r)
        return;
    cache_fetch(r, sizeof *r);
    connections_move(connection_of(connection), CONNECTIONS_IDLE);
    if (r->upgrade)
        MHD_destroy_response(r->upgrade);
    loop_moved();
    loop_count(r->answer.length_bytes);
    release(r);
    buffers_release(&r->response_charge);
    *context = NULL;
    if (atomic_load(&r->wait) == REQUEST_HELD)
        atomic_store(&r->wait, REQUEST_ORPHANED);
    else
        server_request_free(r);
}

/* ---- connections ---- */

static struct http1_connection *open_connection(struct MHD_Connection *connection, bool tls) {
    int socket = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
    gnutls_session_t session =
        tls ? MHD_get_connection_info(connection, MHD_CONNECTION_INFO_GNUTLS_SESSION)->tls_session
            : NULL;
    struct http1_connection *c = calloc(1, sizeof *c);
    if (!c || (tls && !(c->certificate = tls_attach(session)))) {
        free(c);
        (void)shutdown(socket, SHUT_RDWR);
        return NULL;
    }
    connections_add(&c->connection, socket, CONNECTIONS_HTTP1);
    c->connection.tls = session;
    if (tls) {
        c->deadline_ms = all.deadline_ms;
        LIST_INSERT_HEAD(&all.handshakes, c, link);
    }
    return c;
}

static void on_connection(void *user, struct MHD_Connection *connection, void **context,
                          enum MHD_ConnectionNotificationCode code) {
    struct daemon *daemon = user;
    if (code == MHD_CONNECTION_NOTIFY_STARTED) {
        daemon->connection_count++;
        *context = open_connection(connection, daemon == &all.daemons[true]);
        return;
    }
    daemon->connection_count--;
    struct http1_connection *c = *context;
    if (!c)
        return;
    if (c->deadline_ms)
        LIST_REMOVE(c, link);
    connections_remove(&c->connection);
    tls_detach(c->certificate);
    free(c);
    *context = NULL;
}

void http1_add(const struct accepted *accepted) {
    struct daemon *daemon = &all.daemons[accepted->tls];
    all.deadline_ms = accepted->deadline_ms;
    daemon->due =
        true; /* newer versions of libmicrohttpd report the connection only when they run */
    (void)MHD_add_connection(daemon->handle, accepted->socket,
                             (const struct sockaddr *)&accepted->address, sizeof accepted->address);
}

void http1_tick(void) {
    uint64_t now_ms = clock_now_ms();
    for (struct http1_connection *c = LIST_FIRST(&all.handshakes), *next; c; c = next) {
        next = LIST_NEXT(c, link);
        if (now_ms < c->deadline_ms)
            continue;
        LIST_REMOVE(c, link);
        c->deadline_ms = 0;
        if (tls_is_established(c->connection.tls))
            continue;
        connections_count_refusal(CONNECTIONS_HANDSHAKE_TIMEOUT);
        (void)shutdown(c->connection.socket, SHUT_RDWR);
    }
}

/* ---- the daemons ---- */

/* A TLS daemon does not start without a source of certificates. It is never asked: tls_attach replaces it in each session. */
static int no_certificate(gnutls_session_t session, const gnutls_datum_t *authorities,
                          int authority_count, const gnutls_pk_algorithm_t *algorithms,
                          int algorithm_count, gnutls_pcert_st **chain, unsigned *chain_length,
                          gnutls_privkey_t *key) {
    (void)session, (void)authorities, (void)authority_count, (void)algorithms;
    (void)algorithm_count, (void)chain, (void)chain_length, (void)key;
    return -1;
}

static bool start_daemon(struct server *server, uint32_t sockets_max, bool tls) {
    struct daemon *daemon = &all.daemons[tls];
    daemon->handle = MHD_start_daemon(
        MHD_USE_EPOLL | MHD_USE_NO_LISTEN_SOCKET | MHD_ALLOW_SUSPEND_RESUME | MHD_ALLOW_UPGRADE |
            (tls ? MHD_USE_TLS : 0),
        0, NULL, NULL, on_request, server, MHD_OPTION_NOTIFY_COMPLETED, on_completed, NULL,
        MHD_OPTION_UNESCAPE_CALLBACK, keep_escapes, NULL, MHD_OPTION_NOTIFY_CONNECTION,
        on_connection, daemon, MHD_OPTION_CONNECTION_LIMIT, sockets_max,
        MHD_OPTION_CONNECTION_TIMEOUT, (unsigned)CONNECTIONS_IDLE_S,
        MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t)HTTP1_CONNECTION_BYTES,
        tls ? MHD_OPTION_HTTPS_CERT_CALLBACK : MHD_OPTION_END, no_certificate, MHD_OPTION_END);
    return daemon->handle != NULL;
}

bool http1_start(struct server *server, uint32_t sockets_max) {
    return start_daemon(server, sockets_max, false) &&
           (!tls_is_enabled() || start_daemon(server, sockets_max, true));
}

int http1_descriptor(bool tls) {
    struct MHD_Daemon *handle = all.daemons[tls].handle;
    return handle ? MHD_get_daemon_info(handle, MHD_DAEMON_INFO_EPOLL_FD)->epoll_fd : -1;
}

/* A daemon without connections is skipped, except once after its last one, which may have left its descriptor readable. */
void http1_run(void) {
    for (struct daemon *daemon = all.daemons; daemon < all.daemons + 2; daemon++) {
        if (!daemon->connection_count && !daemon->due)
            continue;
        daemon->due = daemon->connection_count != 0;
        (void)MHD_run(daemon->handle);
    }
}

bool http1_has_work(void) {
    MHD_UNSIGNED_LONG_LONG ms;
    for (const struct daemon *daemon = all.daemons; daemon < all.daemons + 2; daemon++)
        if (daemon->connection_count && MHD_get_timeout(daemon->handle, &ms) == MHD_YES && !ms)
            return true;
    return false;
}

void http1_stop(void) {
    http1_streams_stop();
    for (struct daemon *daemon = all.daemons; daemon < all.daemons + 2; daemon++)
        if (daemon->handle)
            MHD_stop_daemon(daemon->handle);
}
