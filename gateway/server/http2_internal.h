/* What the files of the HTTP/2 transport share: http2.c (connections) and http2_streams.c (requests and responses).
 * Threads, ownership, errors: see http2.h. */
#ifndef MAROON_SERVER_HTTP2_INTERNAL_H
#define MAROON_SERVER_HTTP2_INTERNAL_H

#include <nghttp2/nghttp2.h>
#include <sys/queue.h>

#include "gateway/server/connections.h"
#include "gateway/server/fields.h"
#include "gateway/server/http2.h"
#include "gateway/server/link.h"
#include "gateway/server/loop.h"

#define HTTP2_STREAMS_MAX 256 /* beside watches */
#define HTTP2_STREAM_WINDOW_BYTES 131072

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
    struct link link;
    struct in6_addr address;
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
    uint64_t started_count,
        reset_count; /* requests that reached the routes; RST_STREAM frames received */
    uint64_t pinged_ms;
    int32_t last_started_id; /* the highest that has reached the routes */
    size_t unsent_bytes;     /* of response bodies */
    size_t header_bytes;     /* decoded from the current read */
    bool owes_window;        /* a stream may be waiting for WINDOW_UPDATE */
};

/* The connection is served in this round or the next. */
void http2_schedule(struct http2_connection *c);
/* Refuses new streams, and lets the open ones finish. */
void http2_send_last_goaway(struct http2_connection *c);

/* ---- http2_streams.c ---- */

void http2_streams_init(struct server *server, nghttp2_session_callbacks *callbacks);
/* Whether a request is ready, and the client has read enough of the earlier responses. */
bool http2_streams_can_start(const struct http2_connection *c);
/* Gives the ready requests to the routes. nghttp2 must have no frames queued. Returns whether there were any. */
bool http2_streams_start(struct http2_connection *c);
/* Opens the flow-control windows of the requests for which there is memory. */
void http2_streams_grant(struct http2_connection *c);
void http2_streams_poll(struct http2_connection *c);
/* The connection is closing. */
void http2_streams_detach(struct http2_connection *c);

#endif
