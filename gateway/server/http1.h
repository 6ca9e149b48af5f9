/* The HTTP/1.1 transport. A connection serves one request at a time; pipelined requests wait for their turn.
 *
 *   RECEIVING -> READY -> SERVING -> ANSWERING -> RECEIVING...
 *                                        '-> UPGRADED (a WebSocket)
 *
 * An ordinary call takes one recv and one send, and leaves the epoll set unchanged.
 *
 * Threads: the loop's; http1_start: main's, before the loop runs.
 * Ownership: a request belongs to its connection, which stays open while the request waits, even if the client has gone.
 * Errors: a malformed request gets an error response, after which the connection closes. */
#ifndef MAROON_SERVER_HTTP1_H
#define MAROON_SERVER_HTTP1_H

#include "gateway/server/accept.h"

struct mrn_gateway;
struct server;

void http1_start(struct server *server);
/* Takes the socket. */
void http1_add(const struct accepted *accepted);

/* Enforces timeouts, and probes clients that may have gone; call it regularly. */
void http1_tick(void);
/* Makes the requests whose clients are gone time out now. */
void http1_time_out_abandoned(struct mrn_gateway *gateway);

/* Closes all connections. No request may be resumed afterwards. */
void http1_stop(void);

#endif
