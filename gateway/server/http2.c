/* HTTP/2 connections: when to read, write and close. */
#include "gateway/server/http2_internal.h"

#include <stdlib.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "common/clock.h"

#define CONNECTION_WINDOW_BYTES (16 << 20)
#define OUTPUT_BYTES 65536 /* for one connection in one round */
#define KEEP_ALIVE_MS \
    20000 /* longer than that of server-sent events, which makes a PING unnecessary */
#define WATCH_STREAMS_STEP 64
#define GOAWAY_MS 500 /* between the two, if the client does not answer the PING */

static struct {
    nghttp2_session_callbacks *callbacks;
    nghttp2_option *options;
    LIST_HEAD(, http2_connection) connections;
    TAILQ_HEAD(, http2_connection) due;
    bool draining;
} all = {.due = TAILQ_HEAD_INITIALIZER(all.due)};

void http2_schedule(struct http2_connection *c) {
    if (c->due)
        return;
    c->due = true;
    TAILQ_INSERT_TAIL(&all.due, c, due_link);
}

/* ---- writing ---- */

/* Moves frames from nghttp2 to the link's buffer. */
static bool serialize(struct http2_connection *c) {
    ssize_t count = 0;
    bool stored = true;
    while (stored && c->link.established && c->link.output_bytes < OUTPUT_BYTES) {
        const uint8_t *bytes;
        count = nghttp2_session_mem_send(c->session, &bytes);
        if (count <= 0)
            break;
        stored = link_append(&c->link, bytes, (size_t)count);
    }
    return link_seal(&c->link) && stored && count >= 0;
}

static bool has_queued_frames(const struct http2_connection *c) {
    return c->link.established && nghttp2_session_get_outbound_queue_size(c->session);
}

/* The limit on concurrent streams follows the number of watches in steps, so that watches never keep a client from making
 * calls. It changes only when the client has acknowledged the last change. Returns whether it did. */
static bool adjust_stream_limit(struct http2_connection *c) {
    if (c->watch_count < c->watch_streams + WATCH_STREAMS_STEP &&
        c->watch_count + 2 * WATCH_STREAMS_STEP > c->watch_streams)
        return false;
    if (nghttp2_session_get_local_settings(c->session, NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS) !=
        HTTP2_STREAMS_MAX + c->watch_streams)
        return false;
    c->watch_streams = c->watch_count / WATCH_STREAMS_STEP * WATCH_STREAMS_STEP;
    const nghttp2_settings_entry limit = {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS,
                                          HTTP2_STREAMS_MAX + c->watch_streams};
    c->failed |= nghttp2_submit_settings(c->session, NGHTTP2_FLAG_NONE, &limit, 1) != 0;
    return true;
}

/* nghttp2 may have queued a GOAWAY of its own, and keeps opening streams until that is sent. It then refuses them. So a
 * request may start only while no frame is queued. */
static bool exchange(struct http2_connection *c) {
    if (!serialize(c))
        return false;
    bool changed = c->link.output_bytes < OUTPUT_BYTES && !has_queued_frames(c) &&
                   nghttp2_session_want_read(c->session) && http2_streams_start(c);
    changed |= adjust_stream_limit(c);
    if (c->owes_window) {
        http2_streams_grant(c);
        changed = true;
    }
    return !changed || serialize(c);
}

/* ---- closing ---- */

static void close_connection(struct http2_connection *c, bool linger) {
    int socket = c->link.socket;
    http2_streams_detach(c);
    nghttp2_session_del(c->session);
    link_close(&c->link);
    loop_unwatch(socket);
    connections_remove(&c->connection);
    LIST_REMOVE(c, all_link);
    if (c->due)
        TAILQ_REMOVE(&all.due, c, due_link);
    free(c);
    if (linger)
        accept_linger(socket);
    else
        close(socket);
}

/* Tells the client which requests it may send again, if the socket takes that at once. */
static void terminate(struct http2_connection *c, bool linger) {
    if (!nghttp2_session_terminate_session2(c->session, c->last_started_id, NGHTTP2_NO_ERROR))
        (void)serialize(c);
    close_connection(c, linger);
}

static void send_first_goaway(struct http2_connection *c) {
    c->goaway = HTTP2_NOTIFIED;
    c->deadline_ms = clock_now_ms() + GOAWAY_MS;
    c->failed |= nghttp2_submit_shutdown_notice(c->session) != 0;
    http2_schedule(c);
}

void http2_send_last_goaway(struct http2_connection *c) {
    c->goaway = HTTP2_CLOSING;
    c->failed |= nghttp2_submit_goaway(c->session, NGHTTP2_FLAG_NONE,
                                       nghttp2_session_get_last_proc_stream_id(c->session),
                                       NGHTTP2_NO_ERROR, NULL, 0) != 0;
    http2_schedule(c);
}

/* ---- a round ---- */

static void update_state(struct http2_connection *c) {
    enum connections_state state = c->serving_count     ? CONNECTIONS_SERVING
                                   : c->watch_count     ? CONNECTIONS_STREAMING
                                   : c->answering_count ? CONNECTIONS_ANSWERING
                                   : c->stream_count    ? CONNECTIONS_RECEIVING
                                                        : CONNECTIONS_IDLE;
    if (state != c->connection.state)
        (void)connections_move(&c->connection, state);
}

static void serve(struct http2_connection *c) {
    if (c->connection.ended) {
        terminate(c, false);
        return;
    }
    bool open = !c->failed && exchange(c) && !c->failed;
    bool more = c->link.output_bytes >= OUTPUT_BYTES || http2_streams_can_start(c);
    if (!open || !link_write(&c->link)) {
        close_connection(c, !c->link.established); /* the client should see the TLS alert */
        return;
    }
    bool blocked = c->link.output_bytes || has_queued_frames(c);
    if (!blocked && !nghttp2_session_want_read(c->session) &&
        !nghttp2_session_want_write(c->session)) {
        close_connection(c, true);
        return;
    }
    update_state(c);
    /* A client that does not read is not read from. */
    uint32_t events = blocked ? EPOLLOUT | EPOLLRDHUP : more ? EPOLLIN | EPOLLOUT : EPOLLIN;
    if (events != c->events)
        loop_rewatch(c->link.socket, &c->watcher, events);
    c->events = events;
}

void http2_run(void) {
    for (struct http2_connection *c; (c = TAILQ_FIRST(&all.due)) != NULL;) {
        TAILQ_REMOVE(&all.due, c, due_link);
        c->due = false;
        serve(c);
    }
}

bool http2_has_work(void) {
    return !TAILQ_EMPTY(&all.due);
}

static bool receive(void *user, uint8_t *bytes, size_t length) {
    const struct http2_connection *c = user;
    if (nghttp2_session_mem_recv(c->session, bytes, length) >= 0)
        return true;
    connections_count_refusal(CONNECTIONS_PROTOCOL_ERROR);
    return false;
}

static void on_ready(struct loop_watcher *watcher, uint32_t events) {
    struct http2_connection *c = (struct http2_connection *)watcher;
    c->header_bytes = 0;
    if (events & (EPOLLERR | EPOLLHUP | EPOLLRDHUP))
        c->failed = true;
    else if (events & EPOLLIN && !c->connection.ended)
        c->failed |= !link_read(&c->link, LINK_READ_BYTES, receive, c);
    http2_schedule(c);
}

/* ---- timeouts ---- */

static bool is_idle(const struct http2_connection *c, uint64_t now_ms) {
    return now_ms - c->active_ms >= UINT64_C(1000) * CONNECTIONS_IDLE_S && !c->serving_count &&
           (!(c->streaming_count + c->watch_count) || c->link.output_bytes || c->unsent_bytes);
}

/* gRPC and Connect streams have no empty message, so the connection carries their keep-alive. */
static bool needs_ping(const struct http2_connection *c, uint64_t now_ms) {
    return c->watch_count && c->goaway == HTTP2_OPEN && now_ms - c->active_ms >= KEEP_ALIVE_MS &&
           now_ms - c->pinged_ms >= KEEP_ALIVE_MS;
}

static void send_ping(struct http2_connection *c, uint64_t now_ms) {
    c->pinged_ms = now_ms;
    c->failed |= nghttp2_submit_ping(c->session, NGHTTP2_FLAG_NONE, NULL) != 0;
    http2_schedule(c);
}

void http2_tick(void) {
    uint64_t now_ms = clock_now_ms();
    for (struct http2_connection *c = LIST_FIRST(&all.connections), *next; c; c = next) {
        next = LIST_NEXT(c, all_link);
        if (!c->greeted && now_ms >= c->deadline_ms) {
            connections_count_refusal(CONNECTIONS_HANDSHAKE_TIMEOUT);
            terminate(c, false);
        } else if (is_idle(c, now_ms))
            terminate(c, true);
        else if (c->goaway == HTTP2_NOTIFIED && now_ms >= c->deadline_ms)
            http2_send_last_goaway(c);
        else if (needs_ping(c, now_ms))
            send_ping(c, now_ms);
        else if (c->streaming_count)
            http2_streams_poll(c);
        else if (c->owes_window) /* eviction may have freed memory */
            http2_schedule(c);
    }
}

/* ---- start and stop ---- */

static bool open_session(struct http2_connection *c) {
    static const nghttp2_settings_entry settings[] = {
        {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, HTTP2_STREAMS_MAX},
        {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, HTTP2_STREAM_WINDOW_BYTES},
#if NGHTTP2_VERSION_NUM >= 0x013100
        {NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1},
#endif
    };
    return !nghttp2_session_server_new2(&c->session, all.callbacks, c, all.options) &&
           !nghttp2_submit_settings(c->session, NGHTTP2_FLAG_NONE, settings,
                                    sizeof settings / sizeof settings[0]) &&
           !nghttp2_session_set_local_window_size(c->session, NGHTTP2_FLAG_NONE, 0,
                                                  CONNECTION_WINDOW_BYTES);
}

void http2_add(const struct accepted *accepted) {
    struct http2_connection *c = calloc(1, sizeof *c);
    if (!c || !loop_watch(accepted->socket, &c->watcher, EPOLLIN)) {
        free(c);
        close(accepted->socket);
        return;
    }
    c->watcher.ready = on_ready;
    c->events = EPOLLIN;
    c->address = accepted->address;
    c->deadline_ms = accepted->deadline_ms;
    c->active_ms = clock_now_ms();
    TAILQ_INIT(&c->streams);
    TAILQ_INIT(&c->ready);
    LIST_INSERT_HEAD(&all.connections, c, all_link);
    connections_add(&c->connection, accepted->socket, CONNECTIONS_HTTP2);
    if (!link_open(&c->link, accepted, true) || !open_session(c))
        close_connection(c, false);
    else if (all.draining)
        send_first_goaway(c);
}

bool http2_start(struct server *server) {
    if (nghttp2_session_callbacks_new(&all.callbacks) || nghttp2_option_new(&all.options))
        return false;
    http2_streams_init(server, all.callbacks);
    nghttp2_option_set_no_auto_window_update(all.options, 1);
    nghttp2_option_set_no_closed_streams(all.options, 1);
    /* nghttp2 would also count cancellations of served requests; count_reset limits resets instead. */
    nghttp2_option_set_stream_reset_rate_limit(all.options, UINT64_MAX, 1);
    return true;
}

void http2_drain(void) {
    struct http2_connection *c;
    all.draining = true;
    LIST_FOREACH(c, &all.connections, all_link) {
        send_first_goaway(c);
    }
}

void http2_stop(void) {
    for (struct http2_connection *c = LIST_FIRST(&all.connections), *next; c; c = next) {
        next = LIST_NEXT(c, all_link);
        terminate(c, false);
    }
    nghttp2_option_del(all.options);
    nghttp2_session_callbacks_del(all.callbacks);
}
