#include "gateway/server/http1.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/hangup.h"
#include "gateway/client_system.h"
#include "gateway/server/connections.h"
#include "gateway/server/http1_parser.h"
#include "gateway/server/http1_response.h"
#include "gateway/server/loop.h"
#include "gateway/server/server.h"

#define READ_AHEAD_BYTES 16384 /* bounds the memory for pipelined requests */
#define WRITE_BYTES 65536      /* of a body, copied to the link at a time */
#define READABLE (EPOLLIN | EPOLLRDHUP)

enum phase { PHASE_RECEIVING = 0, PHASE_READY, PHASE_SERVING, PHASE_ANSWERING, PHASE_UPGRADED };

/* What a step of the connection leads to. */
enum next { NEXT_STEP, NEXT_WAIT, NEXT_CLOSE };

struct http1_connection {
    struct loop_watcher watcher;
    struct connection connection;
    struct link link;
    enum phase phase;
    uint32_t events; /* that epoll watches */
    struct request *request;
    struct buffer input; /* received, and not yet consumed by the parser */
    size_t unsent_bytes; /* of response.body */
    bool input_ended, owes_continue, probed, keeps_alive, pipelined;
    bool streaming;     /* the response's stream has not ended */
    uint64_t active_ms; /* when a request or response last made progress */
    struct http1_parser parser;
    struct fields fields;
    uint64_t deadline_ms; /* of the TLS handshake */
    struct in6_addr address;
    LIST_ENTRY(http1_connection) all_link;
};

static struct {
    struct server *server;
    LIST_HEAD(, http1_connection) connections;
} all;

static const struct transport HTTP1;

static enum next wait_for(struct http1_connection *c, uint32_t events) {
    if (events != c->events)
        loop_rewatch(c->link.socket, &c->watcher, events);
    c->events = events;
    return NEXT_WAIT;
}

static void end_request(struct http1_connection *c) {
    if (c->request)
        server_request_free(c->request);
    c->request = NULL;
    c->probed = false;
    c->parser = (struct http1_parser){0};
    fields_free(&c->fields);
    fields_init(&c->fields);
}

/* With `linger`, the client gets the last response even if it is still sending. */
static void close_connection(struct http1_connection *c, bool linger) {
    int socket = c->link.socket;
    end_request(c);
    link_close(&c->link);
    if (c->phase != PHASE_UPGRADED)
        loop_unwatch(socket);
    connections_remove(&c->connection);
    LIST_REMOVE(c, all_link);
    free(c->input.bytes);
    free(c);
    if (linger)
        accept_linger(socket);
    else
        close(socket);
}

static bool append(struct http1_connection *c, const char *text) {
    return link_append(&c->link, text, strlen(text));
}

static bool send_continue(struct http1_connection *c) {
    bool appended = append(c, HANGUP_INTERIM);
    c->owes_continue = false;
    return link_seal(&c->link) && appended && link_write(&c->link);
}

/* ---- receiving ---- */

static bool open_request(struct http1_connection *c) {
    struct fields *fields = &c->fields;
    c->request = server_request_new(all.server, &HTTP1, c, fields_text(fields, fields->method_at),
                                    fields_text(fields, fields->path_at));
    if (!c->request)
        return false;
    c->request->tls = c->link.tls != NULL;
    fields_index(fields, &c->request->head);
    return true;
}

static void check_declared_length(struct http1_connection *c) {
    const char *expect = c->request->head.values[HEAD_EXPECT];
    const bool waits = expect && c->parser.http_1_1 && !strcasecmp(expect, "100-continue");
    if (server_body_declare(c->request, c->parser.left_bytes, waits))
        c->owes_continue = waits;
    else
        c->phase = PHASE_READY;
}

static void refuse_request(struct http1_connection *c) {
    unsigned status = c->parser.status;
    enum mrn_code code = status == 400   ? MRN_CODE_INVALID_ARGUMENT
                         : status == 503 ? MRN_CODE_UNAVAILABLE
                                         : MRN_CODE_UNKNOWN;
    server_refuse(c->request, code, status, c->parser.error);
    c->phase = PHASE_READY;
}

/* Parses up to the end of one request. Returns the number of bytes consumed, or -1 if there is no memory. */
static ssize_t parse(struct http1_connection *c, uint8_t *bytes, size_t length) {
    size_t at = 0, count = 0;
    for (; c->phase == PHASE_RECEIVING; at += count) {
        char *text = (char *)bytes + at;
        switch (http1_parse(&c->parser, &c->fields, text, length - at, &count)) {
        case HTTP1_MORE: return (ssize_t)at;
        case HTTP1_FRAMING: break;
        case HTTP1_HEAD:
            if (!open_request(c))
                return -1;
            check_declared_length(c);
            break;
        case HTTP1_DATA:
            server_body_add(c->request, text, count);
            if (c->request->discarded_bytes >= TRANSPORT_DISCARD_MAX_BYTES)
                c->phase = PHASE_READY;
            break;
        case HTTP1_END: c->phase = PHASE_READY; break;
        case HTTP1_ERROR:
            if (!c->request && !open_request(c))
                return -1;
            refuse_request(c);
            if (!server_has_response(c->request))
                return -1;
            break;
        }
    }
    return (ssize_t)at;
}

static bool receive(void *user, uint8_t *bytes, size_t length) {
    struct http1_connection *c = user;
    ssize_t count = c->input.length_bytes ? 0 : parse(c, bytes, length);
    c->active_ms = clock_now_ms();
    c->input.failed |= count < 0;
    if (count >= 0 && (size_t)count < length)
        buffer_add(&c->input, bytes + count, length - (size_t)count);
    return !c->input.failed;
}

static bool parse_buffered(struct http1_connection *c) {
    struct buffer *input = &c->input;
    ssize_t count = parse(c, input->bytes, input->length_bytes);
    if (count <= 0)
        return count == 0;
    input->length_bytes -= (size_t)count;
    memmove(input->bytes, input->bytes + count, input->length_bytes);
    if (!input->length_bytes) {
        free(input->bytes);
        *input = (struct buffer){0};
    }
    return true;
}

static enum next step_receiving(struct http1_connection *c) {
    if (c->input.length_bytes && !parse_buffered(c))
        return NEXT_CLOSE;
    if (c->phase == PHASE_READY)
        return NEXT_STEP;
    if (c->input_ended || !(c->owes_continue ? send_continue(c) : link_write(&c->link)))
        return NEXT_CLOSE;
    if (c->request && c->connection.state != CONNECTIONS_RECEIVING)
        (void)connections_move(&c->connection, CONNECTIONS_RECEIVING);
    return wait_for(c, c->link.output_bytes ? EPOLLOUT : READABLE);
}

/* ---- sending ---- */

/* Moves the next part of the body to the link. Each part of a stream is a chunk. */
static bool append_body(struct http1_connection *c) {
    const struct response *response = &c->request->response;
    size_t length = c->unsent_bytes < WRITE_BYTES ? c->unsent_bytes : WRITE_BYTES;
    const char *part = length ? response->body + response->body_bytes - c->unsent_bytes : "";
    c->unsent_bytes -= length;
    if (!response->stream || !c->parser.http_1_1)
        return link_append(&c->link, part, length);
    char size[24];
    snprintf(size, sizeof size, "%zx\r\n", length);
    if (length && !(append(c, size) && link_append(&c->link, part, length) && append(c, "\r\n")))
        return false;
    return c->streaming || c->unsent_bytes || append(c, "0\r\n\r\n");
}

static enum next start_response(struct http1_connection *c) {
    struct request *r = c->request;
    const struct response *response = &r->response;
    bool has_body = !response_is_bodiless(response) && strcmp(r->method, "HEAD") != 0;
    c->phase = PHASE_ANSWERING;
    if (!server_has_response(r))
        return NEXT_CLOSE;
    c->active_ms = clock_now_ms();
    c->streaming = has_body && response->stream;
    c->unsent_bytes = has_body ? response->body_bytes : 0;
    c->keeps_alive = http1_parser_keeps_alive(&c->parser) && !response->stream &&
                     !atomic_load(&all.server->stopping);
    if (response->stream)
        (void)connections_move(&c->connection, CONNECTIONS_STREAMING);
    bool appended = http1_append_head(&c->link, response, c->parser.http_1_1, c->keeps_alive) &&
                    (!c->unsent_bytes || append_body(c));
    return link_seal(&c->link) && appended ? NEXT_STEP : NEXT_CLOSE;
}

static enum next hand_to_monitor(struct http1_connection *c) {
    c->phase = PHASE_UPGRADED;
    (void)connections_move(&c->connection, CONNECTIONS_WATCHING);
    loop_unwatch(c->link.socket);
    link_detach(&c->link);
    server_suspend(c->request);
    monitor_add(all.server->monitor, c->request, &c->link, c->input.bytes, c->input.length_bytes);
    return NEXT_WAIT;
}

static enum next finish_response(struct http1_connection *c) {
    if (c->request->response.status == 101)
        return hand_to_monitor(c);
    if (!c->keeps_alive)
        return NEXT_CLOSE;
    end_request(c);
    c->phase = PHASE_RECEIVING;
    c->pipelined = c->input.length_bytes != 0;
    (void)connections_move(&c->connection, CONNECTIONS_IDLE);
    return NEXT_STEP;
}

/* Only a response that the socket does not take at once is accounted for. */
static enum next wait_for_client(struct http1_connection *c) {
    struct request *r = c->request;
    if (!r->response_charge.bytes)
        server_charge_response(r);
    if (r->response.stream)
        return wait_for(c, EPOLLOUT | EPOLLRDHUP);
    if (c->connection.state != CONNECTIONS_ANSWERING)
        (void)connections_move(&c->connection, CONNECTIONS_ANSWERING);
    return wait_for(c, EPOLLOUT);
}

static enum next step_answering(struct http1_connection *c) {
    struct request *r = c->request;
    if (!link_write(&c->link))
        return NEXT_CLOSE;
    if (c->link.output_bytes)
        return wait_for_client(c);
    if (!c->unsent_bytes && !c->streaming)
        return finish_response(c);
    if (!c->unsent_bytes) {
        c->streaming = server_next_piece(r);
        c->unsent_bytes = r->response.body_bytes;
        if (r->response.no_memory)
            return NEXT_CLOSE;
        if (c->streaming && !c->unsent_bytes)
            return wait_for(c, EPOLLRDHUP);
    }
    bool appended = append_body(c);
    return link_seal(&c->link) && appended ? NEXT_STEP : NEXT_CLOSE;
}

/* ---- serving ---- */

static enum next start_request(struct http1_connection *c) {
    if (c->owes_continue && !send_continue(c))
        return NEXT_CLOSE;
    loop_take_turns();
    c->request->slot = &c->connection;
    c->request->crowded =
        connections_move(&c->connection, CONNECTIONS_SERVING) == CONNECTIONS_CROWDED;
    c->phase = PHASE_SERVING;
    (void)wait_for(c, READABLE);
    if (!c->pipelined)
        return NEXT_STEP;
    /* It starts in the next round, so that other connections get their turn. */
    server_hold(c->request);
    server_resume(c->request);
    return NEXT_WAIT;
}

static enum next step(struct http1_connection *c) {
    if (c->connection.ended || c->input.failed)
        return NEXT_CLOSE;
    switch (c->phase) {
    case PHASE_RECEIVING: return step_receiving(c);
    case PHASE_READY: return start_request(c);
    case PHASE_SERVING: return server_advance(c->request) ? NEXT_WAIT : start_response(c);
    case PHASE_ANSWERING: return step_answering(c);
    case PHASE_UPGRADED: break;
    }
    return NEXT_CLOSE;
}

/* Whether closing now could reset the connection before the client has read the response or the TLS alert. */
static bool must_linger(const struct http1_connection *c) {
    if (c->connection.ended || c->phase != PHASE_ANSWERING)
        return !c->connection.ended && !c->link.established;
    bool may_send_more = c->parser.error || c->parser.part != HTTP1_IN_NOTHING ||
                         c->input.length_bytes || recv(c->link.socket, &(char){0}, 1, MSG_PEEK) > 0;
    return may_send_more && !c->link.output_bytes;
}

/* The connection's request must not be waiting. The connection may be freed. */
static void serve(struct http1_connection *c) {
    enum next next = NEXT_STEP;
    while (next == NEXT_STEP)
        next = step(c);
    if (next == NEXT_CLOSE)
        close_connection(c, must_linger(c));
}

/* Input stays in the socket while the request waits, so epoll must stop reporting it. */
static void check_hangup(struct http1_connection *c, uint32_t events) {
    enum connections_state state = c->connection.state;
    if (events & (EPOLLHUP | EPOLLERR))
        state = CONNECTIONS_ABANDONED;
    else if (events & EPOLLRDHUP && state != CONNECTIONS_ABANDONED)
        state = CONNECTIONS_HALF_CLOSED;
    if (state != c->connection.state)
        (void)connections_move(&c->connection, state);
    (void)wait_for(c, EPOLLRDHUP | EPOLLET);
}

static void on_ready(struct loop_watcher *watcher, uint32_t events) {
    struct http1_connection *c = (struct http1_connection *)watcher;
    if (c->phase == PHASE_SERVING) {
        check_hangup(c, events);
        return;
    }
    if (c->phase == PHASE_ANSWERING && events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR)) {
        close_connection(c, false);
        return;
    }
    if (c->phase == PHASE_ANSWERING)
        c->active_ms = clock_now_ms();
    else if (!c->link.output_bytes && !c->connection.ended) {
        bool long_body = c->parser.left_bytes >= LINK_READ_BYTES;
        c->input_ended =
            !link_read(&c->link, long_body ? LINK_READ_BYTES : READ_AHEAD_BYTES, receive, c);
    }
    serve(c);
}

/* ---- what the routes may ask ---- */

static void each(const struct request *r, enum transport_field kind, transport_visitor visit,
                 void *user) {
    const struct http1_connection *c = r->connection;
    fields_each(&c->fields, kind, visit, user);
}

static struct in6_addr peer(const struct request *r) {
    const struct http1_connection *c = r->connection;
    return c->address;
}

static void proceed(struct request *r) {
    serve(r->connection);
}

static void abort_response(struct request *r) {
    int socket = ((struct http1_connection *)r->connection)->link.socket;
    (void)setsockopt(socket, SOL_SOCKET, SO_LINGER, &(struct linger){1, 0}, sizeof(struct linger));
    (void)shutdown(socket, SHUT_RDWR);
}

static void watch(struct request *r) {
    struct http1_connection *c = r->connection;
    (void)connections_move(&c->connection, CONNECTIONS_STREAMING);
    connections_limit_queue(&c->connection);
}

static void wake(struct request *r) {
    struct http1_connection *c = r->connection;
    if (c->phase == PHASE_ANSWERING && !c->link.output_bytes)
        serve(c);
}

static const struct transport HTTP1 = {each, peer, proceed, abort_response, watch, wake};

/* ---- timeouts ---- */

/* Watches have their own timeouts. */
static bool is_idle(const struct http1_connection *c, uint64_t now_ms) {
    return now_ms - c->active_ms >= UINT64_C(1000) * CONNECTIONS_IDLE_S && !c->streaming &&
           (c->phase == PHASE_RECEIVING || c->phase == PHASE_ANSWERING);
}

/* See common/hangup.h. */
static bool needs_probe(const struct http1_connection *c, uint64_t now_ms) {
    return c->connection.state == CONNECTIONS_HALF_CLOSED && c->parser.http_1_1 && !c->probed &&
           now_ms - c->connection.since_ms >= HANGUP_PROBE_MS;
}

void http1_tick(void) {
    uint64_t now_ms = clock_now_ms();
    for (struct http1_connection *c = LIST_FIRST(&all.connections), *next; c; c = next) {
        next = LIST_NEXT(c, all_link);
        if (!c->link.established && now_ms >= c->deadline_ms) {
            connections_count_refusal(CONNECTIONS_HANDSHAKE_TIMEOUT);
            close_connection(c, false);
        } else if (is_idle(c, now_ms))
            close_connection(c, false);
        else if (needs_probe(c, now_ms)) {
            c->probed = true;
            if (!send_continue(c))
                (void)connections_move(&c->connection, CONNECTIONS_ABANDONED);
        }
    }
}

void http1_time_out_abandoned(struct mrn_gateway *gateway) {
    uint32_t count = connections_count(CONNECTIONS_ABANDONED);
    void **requests = count ? calloc(count, sizeof *requests) : NULL;
    if (!requests)
        return;
    struct http1_connection *c;
    count = 0;
    LIST_FOREACH(c, &all.connections, all_link) {
        if (c->connection.state != CONNECTIONS_ABANDONED)
            continue;
        c->request->wait_until_ms = 0;
        requests[count++] = c->request;
    }
    gateway_time_out(gateway, requests, count);
    free(requests);
}

/* ---- start and stop ---- */

void http1_start(struct server *server) {
    all.server = server;
}

void http1_add(const struct accepted *accepted) {
    struct http1_connection *c = calloc(1, sizeof *c);
    if (!c || !loop_watch(accepted->socket, &c->watcher, READABLE)) {
        free(c);
        close(accepted->socket);
        return;
    }
    c->watcher.ready = on_ready;
    c->events = READABLE;
    c->address = accepted->address;
    c->deadline_ms = accepted->deadline_ms;
    c->active_ms = clock_now_ms();
    fields_init(&c->fields);
    LIST_INSERT_HEAD(&all.connections, c, all_link);
    connections_add(&c->connection, accepted->socket, CONNECTIONS_HTTP1);
    if (!link_open(&c->link, accepted, false))
        close_connection(c, false);
}

void http1_stop(void) {
    for (struct http1_connection *c = LIST_FIRST(&all.connections), *next; c; c = next) {
        next = LIST_NEXT(c, all_link);
        close_connection(c, false);
    }
}
