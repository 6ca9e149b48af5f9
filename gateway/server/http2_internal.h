/* What the files of the HTTP/2 transport share: http2.c (connections), http2_link.c (sockets and TLS), http2_streams.c (requests
 * and responses) and http2_head.c (request headers). Threads, ownership, errors: see http2.h. */
#ifndef MAROON_SERVER_HTTP2_INTERNAL_H
#define MAROON_SERVER_HTTP2_INTERNAL_H

#include <nghttp2/nghttp2.h>
#include <sys/queue.h>

#include "gateway/server/connections.h"
#include "gateway/server/http2.h"
#include "gateway/server/loop.h"
#include "gateway/server/tls.h"
#include "gateway/server/transport.h"

#define HTTP2_STREAMS_MAX 256 /* beside watches */
#define HTTP2_STREAM_WINDOW_BYTES 131072

/* ---- http2_link.c: a byte stream, with or without TLS ---- */

struct http2_link {
    int socket;
    gnutls_session_t tls; /* NULL: plain */
    struct certificate *certificate;
    bool established; /* the handshake is complete, or there is none */
    uint8_t *output;  /* as it goes to the socket */
    size_t output_bytes, output_capacity_bytes, written_bytes;
};

typedef bool (*http2_link_consumer)(void *user, const uint8_t *bytes, size_t length);

/* These return false if the connection has ended or failed. */
bool http2_link_open(struct http2_link *link, const struct accepted *accepted);
/* Reads from the socket once, and passes on all of it. */
bool http2_link_read(struct http2_link *link, http2_link_consumer consume, void *user);
/* Buffers bytes. Call http2_link_seal before any other link is used. */
bool http2_link_append(struct http2_link *link, const uint8_t *bytes, size_t length);
bool http2_link_seal(struct http2_link *link);
/* Writes to the socket once. output_bytes is 0 afterwards if nothing is left. */
bool http2_link_write(struct http2_link *link);
/* Sends what the socket takes at once, and frees the link. The caller closes the socket. */
void http2_link_close(struct http2_link *link);

/* ---- http2_head.c: a request's method, path, query and headers ---- */

#define HTTP2_HEAD_INLINE_BYTES 448

struct http2_head {
    char
        *fields; /* each is a kind, a name and a value; they don't move once the head is finished */
    char *cookie; /* HTTP/2 may split it */
    uint32_t field_bytes, capacity_bytes, cookie_bytes;
    uint32_t method_at, path_at; /* offsets in `fields`; 0: absent */
    uint32_t count, received_bytes;
    bool too_large; /* fields were dropped */
    char inline_fields[HTTP2_HEAD_INLINE_BYTES];
};

struct head;

void http2_head_init(struct http2_head *head);
/* These two return false if there is no memory. */
bool http2_head_add(struct http2_head *head, const char *name, size_t name_bytes, const char *value,
                    size_t value_bytes);
bool http2_head_finish(struct http2_head *head);
void http2_head_index(const struct http2_head *head, struct head *ret_index);
void http2_head_each(const struct http2_head *head, enum transport_field kind,
                     transport_visitor visit, void *user);
void http2_head_free(struct http2_head *head);

static inline const char *http2_head_text(const struct http2_head *head, uint32_t at) {
    return at ? head->fields + at : "";
}

/* ---- http2.c ---- */

struct http2_stream;
TAILQ_HEAD(http2_streams, http2_stream);

enum http2_goaway {
    HTTP2_OPEN = 0,
    HTTP2_NOTIFIED, /* the first GOAWAY, which refuses no stream, and a PING are on their way */
    HTTP2_CLOSING
};

struct http2_connection {
    struct loop_watcher watcher;
    struct connection connection;
    struct http2_link link;
    struct sockaddr_in address;
    nghttp2_session *session;
    LIST_ENTRY(http2_connection) all_link;
    TAILQ_ENTRY(http2_connection) due_link;
    bool due, failed, greeted; /* greeted: its first frame has arrived */
    uint32_t events;           /* that epoll watches */
    enum http2_goaway goaway;
    uint64_t deadline_ms; /* of the greeting, or of the PING after the first GOAWAY */
    uint64_t active_ms;   /* when a request or response last made progress */

    struct http2_streams streams; /* oldest first; includes those that were reset and still wait */
    struct http2_streams ready;   /* have arrived, and have not reached the routes */
    struct http2_stream *opening; /* whose headers are arriving */
    uint32_t stream_count, serving_count, answering_count, streaming_count;
    uint32_t watch_count;   /* among stream_count, but not among the other three */
    uint32_t watch_streams; /* that SETTINGS allows beyond HTTP2_STREAMS_MAX */
    uint64_t pinged_ms;
    int32_t last_started_id; /* the highest that has reached the routes */
    size_t unsent_bytes;     /* of response bodies */
    size_t header_bytes;     /* decoded from the current read */
    bool owes_window;        /* a stream may be waiting for WINDOW_UPDATE */
};

/* The connection is served in this round or the next. */
void http2_schedule(struct http2_connection *c);
/* The client has answered the PING after the first GOAWAY. */
void http2_send_last_goaway(struct http2_connection *c);

/* ---- http2_streams.c ---- */

void http2_streams_init(struct server *server, nghttp2_session_callbacks *callbacks);
/* Whether a request is ready, and the client has read enough of the earlier responses. */
bool http2_streams_can_start(const struct http2_connection *c);
/* Gives the ready requests to the routes. nghttp2 must have no frames queued. Returns whether there were any. */
bool http2_streams_start(struct http2_connection *c);
/* Continues the requests that were resumed, on all connections. */
void http2_streams_continue(void);
bool http2_streams_were_resumed(void);
/* Opens the flow-control windows of the requests for which there is memory. */
void http2_streams_grant(struct http2_connection *c);
void http2_streams_poll(struct http2_connection *c);
/* The connection is closing. */
void http2_streams_detach(struct http2_connection *c);

#endif
