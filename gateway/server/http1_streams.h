/* Streamed responses over HTTP/1.1.
 *
 * libmicrohttpd walks all suspended connections whenever one is resumed, which thousands of streams cannot afford for each
 * event. So a connection stays suspended for the whole response, and this module writes to its socket. The connection
 * closes after the response.
 *
 * Threads: the loop's.
 * Ownership: the socket, the TLS session and the request remain libmicrohttpd's. A stream frees itself before it calls `done`.
 * Errors: a stream whose client has sent a FIN, or whose socket has failed, is done. */
#ifndef MAROON_SERVER_HTTP1_STREAMS_H
#define MAROON_SERVER_HTTP1_STREAMS_H

#include "gateway/server/connections.h"

struct http1_stream;
struct request;

/* Takes over r->response, and starts to send it in the next round. Returns NULL if there is no memory. */
struct http1_stream *http1_stream_open(struct request *r, const struct connection *connection,
                                       void (*done)(struct request *r));
/* Sends what the response has, as far as the socket takes it. It may call `done`. */
void http1_stream_wake(struct http1_stream *stream);
/* Ends all streams. */
void http1_streams_stop(void);

#endif
