/* The HTTP/1.1 transport, on libmicrohttpd. One daemon serves plain connections, and a second one TLS. Neither listens.
 *
 * Threads: the loop's; http1_start: main's, before the loop runs.
 * Ownership: a request belongs to its connection until libmicrohttpd has completed it. One that is held at that moment is freed
 * when it is resumed. */
#ifndef MAROON_SERVER_HTTP1_H
#define MAROON_SERVER_HTTP1_H

#include <stdbool.h>
#include <stdint.h>

#include "gateway/server/accept.h"

struct mrn_gateway;
struct server;

bool http1_start(struct server *server, uint32_t sockets_max);
/* Returns the descriptor that is readable when that daemon has work, or -1. */
int http1_descriptor(bool tls);
/* Takes the socket. */
void http1_add(const struct accepted *accepted);

void http1_run(void);
/* Work of which the descriptors do not tell. A held request counts as work. */
bool http1_has_work(void);
/* Enforces the deadline of handshakes; call it regularly. */
void http1_tick(void);
/* Makes the requests whose clients are gone time out now. */
void http1_time_out_abandoned(struct mrn_gateway *gateway);

/* Closes all connections, after all requests have been resumed. */
void http1_stop(void);

#endif
