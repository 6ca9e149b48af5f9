/* HTTP/2 streams: nghttp2's callbacks, and the way of a request.
 *
 *   RECEIVING -> READY -> SERVING -> ANSWERING
 *
 * The callbacks only collect requests. The routes run later, outside nghttp2. */
#include "gateway/server/http2_internal.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/clock.h"
#include "gateway/client_system.h"
#include "gateway/server/server.h"

#define UPLOAD_WINDOW_BYTES (1 << 20) /* of a connection's oldest unfinished request */
#define RESPONSE_FIELDS_MAX 64
/* One byte of HPACK can stand for a header of 4 KiB, which nghttp2 checks each time. This limits what one read may decode to. It is
 * more than the largest heads of all streams together. */
#define DECODED_MAX_BYTES (4 << 20)

/* When all streams and their headers take this much, a connection may have only a few. */
#define ALL_STREAMS_BYTES (UINT64_C(128) << 20)
#define FEW_STREAMS 2
#define LIBRARY_STREAM_BYTES 512 /* an estimate of nghttp2's part */

#define FREE_RESETS 1000
#define RESETS_PER_REQUEST 2 /* its own, and one of a request that was canceled before it started */

enum phase { PHASE_RECEIVING = 0, PHASE_READY, PHASE_SERVING, PHASE_ANSWERING };

struct http2_stream {
    struct http2_connection *connection; /* NULL once that has closed */
    struct request *request;             /* NULL until the headers have arrived */
    TAILQ_ENTRY(http2_stream) link;
    TAILQ_ENTRY(http2_stream) queue_link; /* among the ready ones, or the abandoned ones */
    struct in6_addr address;
    int32_t id;
    enum phase phase;
    bool abandoned; /* it was closed while it waited */
    bool expects;   /* it asked for 100 Continue, and has sent no data */
    bool duplex, streaming, aborted, is_watch;
    bool wants_input;                /* its streamed response has nothing to send */
    size_t sent_bytes, unsent_bytes; /* of response.body */
    size_t ungranted_bytes;          /* received, and not yet returned to the stream's window */
    size_t counted_bytes;            /* in all.stream_bytes */
    struct fields head;
};

static struct {
    struct server *server;
    struct http2_streams abandoned;
    uint32_t abandoned_count;
    uint64_t stream_bytes;
} all = {.abandoned = TAILQ_HEAD_INITIALIZER(all.abandoned)};

/* ---- the life of a stream ---- */

static void set_phase(struct http2_stream *s, enum phase phase) {
    struct http2_connection *c = s->connection;
    if (s->phase == PHASE_READY)
        TAILQ_REMOVE(&c->ready, s, queue_link);
    c->serving_count -= s->phase == PHASE_SERVING && !s->is_watch;
    c->answering_count -= s->phase == PHASE_ANSWERING && !s->is_watch;
    s->phase = phase;
    if (phase == PHASE_READY)
        TAILQ_INSERT_TAIL(&c->ready, s, queue_link);
    c->serving_count += phase == PHASE_SERVING && !s->is_watch;
    c->answering_count += phase == PHASE_ANSWERING && !s->is_watch;
}

static void set_unsent(struct http2_stream *s, size_t bytes) {
    s->connection->unsent_bytes += bytes - s->unsent_bytes;
    s->unsent_bytes = bytes;
}

static void set_streaming(struct http2_stream *s, bool streaming) {
    if (!s->is_watch)
        s->connection->streaming_count += (uint32_t)streaming - (uint32_t)s->streaming;
    s->streaming = streaming;
}

static void count_memory(struct http2_stream *s) {
    size_t bytes = sizeof *s + sizeof(struct request) + LIBRARY_STREAM_BYTES +
                   s->head.capacity_bytes - FIELDS_INLINE_BYTES;
    all.stream_bytes += bytes - s->counted_bytes;
    s->counted_bytes = bytes;
}

static bool may_open(const struct http2_connection *c) {
    return c->stream_count < (all.stream_bytes < ALL_STREAMS_BYTES
                                  ? HTTP2_STREAMS_MAX + c->watch_streams
                                  : FEW_STREAMS + c->watch_count);
}

static void leave_connection(struct http2_stream *s) {
    TAILQ_REMOVE(&s->connection->streams, s, link);
    s->connection->stream_count--;
    s->connection->watch_count -= s->is_watch;
    s->connection = NULL;
}

static void free_stream(struct http2_stream *s) {
    if (s->connection)
        leave_connection(s);
    if (s->request)
        server_request_free(s->request);
    all.stream_bytes -= s->counted_bytes;
    fields_free(&s->head);
    free(s);
}

/* A stream that waits stays in its connection's count, so resetting streams gains a client nothing. Returns whether it stays. */
static bool close_stream(struct http2_stream *s) {
    if (s->connection->opening == s)
        s->connection->opening = NULL;
    set_phase(s, PHASE_RECEIVING);
    set_unsent(s, 0);
    set_streaming(s, false);
    if (!s->request || s->request->wait == REQUEST_GOES_ON) {
        free_stream(s);
        return false;
    }
    buffers_release(&s->request->response_charge);
    s->abandoned = true;
    TAILQ_INSERT_TAIL(&all.abandoned, s, queue_link);
    all.abandoned_count++;
    return true;
}

void http2_streams_detach(struct http2_connection *c) {
    for (struct http2_stream *s = TAILQ_FIRST(&c->streams), *next; s; s = next) {
        next = TAILQ_NEXT(s, link);
        if (s->abandoned || close_stream(s))
            leave_connection(s);
    }
}

static void reset(struct http2_connection *c, int32_t id, uint32_t error) {
    c->failed |= nghttp2_submit_rst_stream(c->session, NGHTTP2_FLAG_NONE, id, error) != 0;
}

void http2_time_out_abandoned(struct mrn_gateway *gateway) {
    void **requests = all.abandoned_count ? calloc(all.abandoned_count, sizeof *requests) : NULL;
    if (!requests)
        return;
    uint32_t count = 0;
    struct http2_stream *s;
    TAILQ_FOREACH(s, &all.abandoned, queue_link) {
        s->request->wait_until_ms = 0;
        requests[count++] = s->request;
    }
    gateway_time_out(gateway, requests, count);
    free(requests);
}

/* ---- what the routes may ask ---- */

static void each(const struct request *r, enum transport_field kind, transport_visitor visit,
                 void *user) {
    const struct http2_stream *s = r->connection;
    fields_each(&s->head, kind, visit, user);
}

static struct in6_addr peer(const struct request *r) {
    const struct http2_stream *s = r->connection;
    return s->address;
}

static void proceed(struct request *r);

static void abort_response(struct request *r) {
    struct http2_stream *s = r->connection;
    s->aborted = true;
    set_unsent(s, 0);
    free(r->response.body);
    r->response.body = NULL;
    r->response.body_bytes = 0;
    reset(s->connection, s->id, NGHTTP2_INTERNAL_ERROR);
    http2_schedule(s->connection);
}

/* watches-max bounds the memory of these streams. */
static void watch(struct request *r) {
    struct http2_stream *s = r->connection;
    struct http2_connection *c = s->connection;
    s->is_watch = true;
    c->serving_count--;
    if (!c->watch_count++)
        connections_limit_queue(&c->connection);
    if (!c->serving_count) /* now, so that the requests of other connections don't find it serving */
        (void)connections_move(&c->connection, CONNECTIONS_STREAMING);
    all.stream_bytes -= s->counted_bytes;
    s->counted_bytes = 0;
}

static void wake(const struct http2_stream *s) {
    if (s->streaming && !s->unsent_bytes)
        (void)nghttp2_session_resume_data(s->connection->session, s->id);
}

static void wake_watch(struct request *r) {
    const struct http2_stream *s = r->connection;
    if (s->unsent_bytes)
        return; /* it asks for more when the client has read that */
    wake(s);
    http2_schedule(s->connection);
}

static const struct transport HTTP2 = {each, peer, proceed, abort_response, watch, wake_watch};

/* ---- sending ---- */

struct name_values {
    nghttp2_nv list[RESPONSE_FIELDS_MAX];
    size_t count;
    bool overflowed;
};

/* nghttp2 copies both strings, and converts the name to lower case. */
static void add_field(struct name_values *fields, const char *name, const char *value) {
    size_t name_bytes = strlen(name);
    if (name_bytes == strlen("Upgrade") && !strcasecmp(name, "Upgrade"))
        return; /* HTTP/2 forbids it */
    /* A value that never repeats would only push the others out of the compression table. */
    bool unique = name_bytes == strlen("Maroon-Tx-Id") && !strcmp(name, "Maroon-Tx-Id");
    fields->overflowed |= fields->count == RESPONSE_FIELDS_MAX;
    if (!fields->overflowed)
        fields->list[fields->count++] =
            (nghttp2_nv){(uint8_t *)(uintptr_t)name, (uint8_t *)(uintptr_t)value, name_bytes,
                         strlen(value), unique ? NGHTTP2_NV_FLAG_NO_INDEX : NGHTTP2_NV_FLAG_NONE};
}

static bool submit_trailers(const struct http2_stream *s) {
    struct name_values fields;
    fields.count = fields.overflowed = 0;
    for (struct response_header trailer = {0};
         response_next_trailer(&s->request->response, &trailer);)
        add_field(&fields, trailer.name, trailer.value);
    return !fields.overflowed &&
           !nghttp2_submit_trailer(s->connection->session, s->id, fields.list, fields.count);
}

static void take_body(struct http2_stream *s) {
    s->sent_bytes = 0;
    set_unsent(s, s->request->response.body_bytes);
    server_charge_response(s->request);
}

static void take_next_piece(struct http2_stream *s) {
    set_streaming(s, server_next_piece(s->request));
    take_body(s);
    s->wants_input = !s->unsent_bytes;
    if (s->duplex && s->wants_input && s->ungranted_bytes) {
        s->connection->owes_window = true;
        http2_schedule(s->connection);
    }
}

static ssize_t read_body(nghttp2_session *session, int32_t id, uint8_t *buffer, size_t length,
                         uint32_t *flags, nghttp2_data_source *source, void *user) {
    (void)session, (void)id;
    struct http2_connection *c = user;
    struct http2_stream *s = source->ptr;
    const struct response *response = &s->request->response;
    if (s->streaming && !s->unsent_bytes && !s->aborted)
        take_next_piece(s);
    if (response->no_memory)
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    if (s->aborted || (s->streaming && !s->unsent_bytes))
        return NGHTTP2_ERR_DEFERRED;
    length = length < s->unsent_bytes ? length : s->unsent_bytes;
    if (length)
        memcpy(buffer, response->body + s->sent_bytes, length);
    s->sent_bytes += length;
    set_unsent(s, s->unsent_bytes - length);
    c->active_ms = clock_now_ms();
    if (s->unsent_bytes || s->streaming)
        return (ssize_t)length;
    *flags |=
        NGHTTP2_DATA_FLAG_EOF | (response->has_trailers ? NGHTTP2_DATA_FLAG_NO_END_STREAM : 0);
    if (response->has_trailers && !submit_trailers(s))
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    return (ssize_t)length;
}

static bool submit_response(struct http2_stream *s) {
    const struct response *response = &s->request->response;
    bool bodiless = response_is_bodiless(response);
    bool open_ended = response->stream || response->has_trailers;
    char status[RESPONSE_NUMBER_BYTES], length[RESPONSE_NUMBER_BYTES];
    struct name_values fields;
    fields.count = fields.overflowed = 0;
    add_field(&fields, ":status", response_number(response->status, status));
    if (response->type)
        add_field(&fields, "content-type", response->type);
    if (!bodiless && !open_ended)
        add_field(&fields, "content-length", response_number(response->body_bytes, length));
    if (!open_ended)
        add_field(&fields, "date", response_date());
    for (struct response_header header = {0}; response_next_header(response, &header);)
        add_field(&fields, header.name, header.value);
    bool has_data =
        !bodiless && (response->body_bytes || open_ended) && strcmp(s->request->method, "HEAD");
    if (has_data) {
        set_streaming(s, response->stream != NULL);
        take_body(s);
    }
    const nghttp2_data_provider provider = {{.ptr = s}, read_body};
    return !fields.overflowed &&
           !nghttp2_submit_response(s->connection->session, s->id, fields.list, fields.count,
                                    has_data ? &provider : NULL);
}

static void advance(struct http2_stream *s) {
    struct request *r = s->request;
    if (server_advance(r))
        return;
    set_phase(s, PHASE_ANSWERING);
    s->connection->active_ms = clock_now_ms();
    if (!server_has_response(r) || !submit_response(s))
        reset(s->connection, s->id, NGHTTP2_INTERNAL_ERROR);
    if (!s->streaming)
        server_body_free(r);
}

bool http2_streams_can_start(const struct http2_connection *c) {
    return !TAILQ_EMPTY(&c->ready) && c->unsent_bytes <= buffers_connection_bytes();
}

bool http2_streams_start(struct http2_connection *c) {
    bool started = false;
    while (http2_streams_can_start(c)) {
        struct http2_stream *s = TAILQ_FIRST(&c->ready);
        started = true;
        c->started_count++;
        c->last_started_id = s->id > c->last_started_id ? s->id : c->last_started_id;
        s->request->slot = &c->connection;
        s->request->crowded =
            connections_move(&c->connection, CONNECTIONS_SERVING) == CONNECTIONS_CROWDED;
        set_phase(s, PHASE_SERVING);
        advance(s);
        loop_take_turns();
    }
    return started;
}

static void proceed(struct request *r) {
    struct http2_stream *s = r->connection;
    if (s->connection)
        http2_schedule(s->connection);
    if (s->abandoned) {
        TAILQ_REMOVE(&all.abandoned, s, queue_link);
        all.abandoned_count--;
        free_stream(s);
    } else if (s->phase == PHASE_SERVING)
        advance(s);
}

void http2_streams_poll(struct http2_connection *c) {
    struct http2_stream *s;
    TAILQ_FOREACH(s, &c->streams, link) {
        if (!s->is_watch)
            wake(s);
    }
    http2_schedule(c);
}

/* ---- receiving ---- */

static bool is_uploading(const struct http2_stream *s) {
    return s->phase == PHASE_RECEIVING && s->request && !s->abandoned;
}

/* The oldest request may exceed the connection's share, so that large requests finish in turn. */
void http2_streams_grant(struct http2_connection *c) {
    struct http2_stream *s, *oldest = NULL;
    size_t buffered_bytes = 0;
    TAILQ_FOREACH(s, &c->streams, link) {
        buffered_bytes += s->request ? s->request->body_room : 0;
        if (!oldest && is_uploading(s) && TAILQ_EMPTY(&c->ready))
            oldest = s;
    }
    c->owes_window = false;
    TAILQ_FOREACH(s, &c->streams, link) {
        if (!s->request || !s->ungranted_bytes ||
            !(is_uploading(s) || (s->duplex && s->wants_input)))
            continue;
        if (s != oldest && !s->duplex && buffered_bytes >= buffers_connection_bytes()) {
            c->owes_window = true;
            continue;
        }
        c->failed |= nghttp2_session_consume_stream(c->session, s->id, s->ungranted_bytes) != 0;
        if (s == oldest && !s->request->too_large)
            c->failed |= nghttp2_session_set_local_window_size(c->session, NGHTTP2_FLAG_NONE, s->id,
                                                               UPLOAD_WINDOW_BYTES) != 0;
        buffered_bytes += s->ungranted_bytes;
        s->ungranted_bytes = 0;
    }
}

static void refuse_stream(struct http2_connection *c, int32_t id) {
    connections_count_refusal(CONNECTIONS_STREAM_REFUSED);
    reset(c, id, NGHTTP2_REFUSED_STREAM);
}

static int on_begin_headers(nghttp2_session *session, const nghttp2_frame *frame, void *user) {
    struct http2_connection *c = user;
    c->opening = NULL;
    if (frame->headers.cat != NGHTTP2_HCAT_REQUEST)
        return 0; /* trailers are ignored */
    struct http2_stream *s = may_open(c) ? malloc(sizeof *s) : NULL;
    if (!s) {
        refuse_stream(c, frame->hd.stream_id);
        return 0;
    }
    memset(s, 0, offsetof(struct http2_stream, head));
    fields_init(&s->head);
    s->connection = c;
    s->address = c->address;
    s->id = frame->hd.stream_id;
    TAILQ_INSERT_TAIL(&c->streams, s, link);
    c->stream_count++;
    c->opening = s;
    c->active_ms = clock_now_ms();
    return nghttp2_session_set_stream_user_data(session, s->id, s) ? NGHTTP2_ERR_CALLBACK_FAILURE
                                                                   : 0;
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_bytes, const uint8_t *value, size_t value_bytes, uint8_t flags,
                     void *user) {
    (void)session, (void)frame, (void)flags;
    struct http2_connection *c = user;
    struct http2_stream *s = c->opening;
    c->header_bytes += name_bytes + value_bytes;
    if (c->header_bytes > DECODED_MAX_BYTES)
        return NGHTTP2_ERR_CALLBACK_FAILURE;
    if (!s)
        return 0;
    bool stored =
        fields_add(&s->head, (const char *)name, name_bytes, (const char *)value, value_bytes);
    count_memory(s);
    return stored ? 0 : NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
}

static void check_declared_length(struct http2_stream *s) {
    struct request *r = s->request;
    const char *length = r->head.values[HEAD_LENGTH], *expect = r->head.values[HEAD_EXPECT];
    s->expects = expect && !strcasecmp(expect, "100-continue");
    const bool too_large =
        length && !server_body_declare(r, strtoull(length, NULL, 10), s->expects);
    if (too_large || (s->expects && server_has_response(r))) {
        set_phase(s, PHASE_READY);
        return;
    }
    if (!s->expects)
        return;

    struct name_values fields = {.count = 0};
    add_field(&fields, ":status", "100");
    s->connection->failed |= nghttp2_submit_headers(s->connection->session, NGHTTP2_FLAG_NONE,
                                                    s->id, NULL, fields.list, 1, NULL) < 0;
}

static bool open_request(struct http2_stream *s, bool has_body) {
    struct fields *head = &s->head;
    if (fields_finish(head))
        s->request = server_request_new(all.server, &HTTP2, s, fields_text(head, head->method_at),
                                        fields_text(head, head->path_at));
    struct request *r = s->request;
    if (!r)
        return false;
    count_memory(s);
    r->http_2 = true;
    r->tls = s->connection->link.tls != NULL;
    fields_index(head, &r->head);
    if (head->too_large)
        server_refuse(r, MRN_CODE_UNKNOWN, 431, HEAD_TOO_LONG);
    s->duplex = server_is_duplex(r);
    if (s->duplex)
        set_phase(s, PHASE_READY);
    else if (has_body)
        check_declared_length(s);
    return true;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *bytes,
                   size_t length, void *user) {
    (void)flags;
    struct http2_connection *c = user;
    struct http2_stream *s = nghttp2_session_get_stream_user_data(session, id);
    if (nghttp2_session_consume_connection(session, length))
        return NGHTTP2_ERR_CALLBACK_FAILURE;
    if (!s || !s->request || !length)
        return 0;
    s->expects = false;
    if (nghttp2_session_get_stream_local_close(session, id))
        reset(c, id, NGHTTP2_NO_ERROR);
    if (s->phase != PHASE_RECEIVING && !s->duplex)
        return 0;
    c->active_ms = clock_now_ms();
    server_body_add(s->request, (const char *)bytes, length);
    s->ungranted_bytes += length;
    s->wants_input = false;
    /* A client that has not yet seen our SETTINGS starts with the default window. */
    c->owes_window |= s->ungranted_bytes >= NGHTTP2_INITIAL_WINDOW_SIZE / 4;
    if (s->phase == PHASE_RECEIVING &&
        (s->request->discarded_bytes >= TRANSPORT_DISCARD_MAX_BYTES ||
         server_is_hopeless(s->request)))
        set_phase(s, PHASE_READY);
    wake(s);
    return 0;
}

/* A client may cancel every request that it was served, because the stream limit bounds that work. A
 * flood of other resets ends the connection, without failing the calls in flight. */
static void count_reset(struct http2_connection *c) {
    if (++c->reset_count <= FREE_RESETS + RESETS_PER_REQUEST * c->started_count ||
        c->goaway == HTTP2_CLOSING)
        return;
    connections_count_refusal(CONNECTIONS_PROTOCOL_ERROR);
    http2_send_last_goaway(c);
}

static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *user) {
    struct http2_connection *c = user;
    c->greeted = true;
    if (frame->hd.type == NGHTTP2_RST_STREAM)
        count_reset(c);
    if (frame->hd.type == NGHTTP2_PING && frame->hd.flags & NGHTTP2_FLAG_ACK &&
        c->goaway == HTTP2_NOTIFIED)
        http2_send_last_goaway(c);
    if (frame->hd.type != NGHTTP2_HEADERS && frame->hd.type != NGHTTP2_DATA)
        return 0;
    struct http2_stream *s = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
    bool ended = frame->hd.flags & NGHTTP2_FLAG_END_STREAM;
    if (s && s == c->opening && frame->hd.type == NGHTTP2_HEADERS && !open_request(s, !ended))
        refuse_stream(c, s->id);
    c->opening = NULL;
    if (!s || !s->request || !ended)
        return 0;
    s->request->body_ended = true;
    if (s->phase == PHASE_RECEIVING)
        set_phase(s, PHASE_READY);
    wake(s);
    return 0;
}

static int on_close(nghttp2_session *session, int32_t id, uint32_t error, void *user) {
    (void)error, (void)user;
    struct http2_stream *s = nghttp2_session_get_stream_user_data(session, id);
    if (s)
        (void)close_stream(s);
    return 0;
}

/* Stops a request that has its whole response. A client that waits for 100 Continue is not sending, and some versions of curl
 * would drop the response if they got the reset with it. */
static void stop_request(struct http2_connection *c, int32_t id) {
    if (nghttp2_session_get_stream_remote_close(c->session, id))
        return;
    const struct http2_stream *s = nghttp2_session_get_stream_user_data(c->session, id);
    if (s && !s->expects)
        reset(c, id, NGHTTP2_NO_ERROR);
}

static int on_sent(nghttp2_session *session, const nghttp2_frame *frame, void *user) {
    struct http2_connection *c = user;
    uint8_t type = frame->hd.type;
    if ((type == NGHTTP2_HEADERS || type == NGHTTP2_DATA) &&
        frame->hd.flags & NGHTTP2_FLAG_END_STREAM)
        stop_request(c, frame->hd.stream_id);
    else if (type == NGHTTP2_GOAWAY && frame->goaway.error_code != NGHTTP2_NO_ERROR)
        connections_count_refusal(CONNECTIONS_PROTOCOL_ERROR);
    else if (type == NGHTTP2_GOAWAY && c->goaway == HTTP2_NOTIFIED)
        /* Only now, because a PING would overtake the GOAWAY in nghttp2's queue. */
        c->failed |= nghttp2_submit_ping(session, NGHTTP2_FLAG_NONE, NULL) != 0;
    return 0;
}

static int on_not_sent(nghttp2_session *session, const nghttp2_frame *frame, int error,
                       void *user) {
    (void)session;
    if (frame->hd.type == NGHTTP2_HEADERS && error == NGHTTP2_ERR_FRAME_SIZE_ERROR)
        reset(user, frame->hd.stream_id, NGHTTP2_INTERNAL_ERROR);
    return 0;
}

void http2_streams_init(struct server *server, nghttp2_session_callbacks *callbacks) {
    all.server = server;
    nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, on_begin_headers);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
    nghttp2_session_callbacks_set_on_frame_send_callback(callbacks, on_sent);
    nghttp2_session_callbacks_set_on_frame_not_send_callback(callbacks, on_not_sent);
}
