/* The HTTP/2 transport, on nghttp2 and GnuTLS.
 *
 * Clients resend a call that gets REFUSED_STREAM, or whose stream id is above a GOAWAY's. Neither ever happens to a request that
 * has reached the routes.
 *
 * Threads: the loop's; http2_start: main's, before the loop runs.
 * Ownership: a request belongs to its stream. A stream whose request waits outlives its reset and its connection.
 * Errors: a connection that fails, or for which there is no memory, is closed. */
#ifndef MAROON_SERVER_HTTP2_H
#define MAROON_SERVER_HTTP2_H

#include <stdbool.h>

#include "gateway/server/accept.h"

struct mrn_gateway;
struct server;

bool http2_start(struct server *server);
/* Takes the socket. */
void http2_add(const struct accepted *accepted);

/* Continues the requests that were resumed, starts those that have arrived, and writes once to each connection. */
void http2_run(void);
bool http2_has_work(void);
/* Enforces timeouts, and polls streamed responses; call it regularly. */
void http2_tick(void);
/* Makes the requests whose clients are gone time out now. */
void http2_time_out_abandoned(struct mrn_gateway *gateway);

/* Asks all clients to leave. Their connections close when their streams have finished. */
void http2_drain(void);
/* Closes what is left, after all requests have been resumed. */
void http2_stop(void);

#endif
