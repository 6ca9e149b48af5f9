#include "gateway/server/http1_streams.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/queue.h>
#include <sys/socket.h>

#include "gateway/grpc/protobuf.h"
#include "gateway/server/loop.h"
#include "gateway/server/server.h"

struct http1_stream {
    struct loop_watcher watcher;
    LIST_ENTRY(http1_stream) link;
    struct request *request;
    void (*done)(struct request *r);
    int socket;
    gnutls_session_t tls;
    struct buffer output; /* the head, or one piece */
    size_t written_bytes;
    bool blocked; /* it waits for EPOLLOUT */
    bool ended;   /* `output` is the last of the response */
};

static LIST_HEAD(, http1_stream) streams;

static void finish(struct http1_stream *s) {
    struct request *r = s->request;
    void (*done)(struct request *) = s->done;
    loop_unwatch(s->socket);
    buffers_release(&r->response_charge);
    LIST_REMOVE(s, link);
    free(s->output.bytes);
    free(s);
    done(r);
}

/* An HTTP/1.0 client knows no chunks, and reads until the connection closes. */
static void take_piece(struct http1_stream *s) {
    struct request *r = s->request;
    struct response *response = &r->response;
    char size[24];
    s->ended = !response->stream->next(r);
    bool is_chunk = r->http_1_1 && response->body_bytes;
    if (is_chunk) {
        snprintf(size, sizeof size, "%zx\r\n", response->body_bytes);
        buffer_add_text(&s->output, size);
    }
    if (response->body_bytes)
        buffer_add(&s->output, pb_bytes(response->body, response->body_bytes));
    if (is_chunk)
        buffer_add_text(&s->output, "\r\n");
    if (s->ended && r->http_1_1)
        buffer_add_text(&s->output, "0\r\n\r\n");
    s->output.failed |= response->no_memory;
    free(response->body);
    response->body = NULL;
    response->body_bytes = 0;
}

enum progress { PROGRESS_WRITTEN, PROGRESS_BLOCKED, PROGRESS_FAILED };

/* After GNUTLS_E_AGAIN, GnuTLS must be given the same bytes again. */
static enum progress write_output(struct http1_stream *s) {
    while (s->written_bytes < s->output.length_bytes) {
        const uint8_t *bytes = s->output.bytes + s->written_bytes;
        size_t length = s->output.length_bytes - s->written_bytes;
        ssize_t count = s->tls ? gnutls_record_send(s->tls, bytes, length)
                               : send(s->socket, bytes, length, MSG_DONTWAIT | MSG_NOSIGNAL);
        if (count <= 0) {
            bool again = s->tls ? count == GNUTLS_E_AGAIN || count == GNUTLS_E_INTERRUPTED
                                : errno == EAGAIN || errno == EINTR;
            return again ? PROGRESS_BLOCKED : PROGRESS_FAILED;
        }
        s->written_bytes += (size_t)count;
    }
    free(s->output.bytes);
    s->output = (struct buffer){0};
    s->written_bytes = 0;
    return PROGRESS_WRITTEN;
}

static void pump(struct http1_stream *s) {
    enum progress progress = PROGRESS_WRITTEN;
    while (progress == PROGRESS_WRITTEN) {
        if (!s->output.length_bytes && !s->ended)
            take_piece(s);
        if (!s->output.length_bytes && !s->output.failed)
            break;
        progress = s->output.failed ? PROGRESS_FAILED : write_output(s);
    }
    bool blocked = progress == PROGRESS_BLOCKED;
    if (progress == PROGRESS_FAILED || (s->ended && !blocked)) {
        finish(s);
        return;
    }
    buffers_force(&s->request->response_charge, s->output.length_bytes);
    if (blocked != s->blocked)
        loop_rewatch(s->socket, &s->watcher, EPOLLRDHUP | (blocked ? EPOLLOUT : 0));
    s->blocked = blocked;
}

static void on_ready(struct loop_watcher *watcher, uint32_t events) {
    struct http1_stream *s = (struct http1_stream *)watcher;
    if (events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR))
        finish(s);
    else
        pump(s);
}

void http1_stream_wake(struct http1_stream *s) {
    if (!s->blocked)
        pump(s);
}

static void add_header(struct buffer *out, const char *name, const char *value) {
    if (strpbrk(value, "\r\n"))
        return;
    buffer_add_text(out, name);
    buffer_add_text(out, ": ");
    buffer_add_text(out, value);
    buffer_add_text(out, "\r\n");
}

static void write_head(struct buffer *out, const struct request *r) {
    buffer_add_text(out, "HTTP/1.1 200 OK\r\nConnection: close\r\n");
    if (r->http_1_1)
        add_header(out, "Transfer-Encoding", "chunked");
    add_header(out, "Content-Type", r->response.type);
    for (struct response_header header = {0}; response_next_header(&r->response, &header);)
        add_header(out, header.name, header.value);
    buffer_add_text(out, "\r\n");
}

struct http1_stream *http1_stream_open(struct request *r, const struct connection *connection,
                                       void (*done)(struct request *r)) {
    struct http1_stream *s = malloc(sizeof *s);
    if (!s)
        return NULL;
    /* It starts as if it were blocked, so that it first writes outside libmicrohttpd. */
    *s = (struct http1_stream){.watcher = {on_ready},
                               .request = r,
                               .done = done,
                               .socket = connection->socket,
                               .tls = connection->tls,
                               .blocked = true};
    if (!loop_watch(s->socket, &s->watcher, EPOLLRDHUP | EPOLLOUT)) {
        free(s);
        return NULL;
    }
    (void)setsockopt(s->socket, IPPROTO_TCP, TCP_CORK, &(int){0}, sizeof(int));
    (void)setsockopt(s->socket, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    write_head(&s->output, r);
    LIST_INSERT_HEAD(&streams, s, link);
    return s;
}

void http1_streams_stop(void) {
    for (struct http1_stream *s = LIST_FIRST(&streams), *next; s; s = next) {
        next = LIST_NEXT(s, link);
        finish(s);
    }
}
