/* waits: long polling for a transaction's result (Prefer: wait=SECONDS). The request is
 * suspended until this gateway or the nodes have the result. On timeout, it gets the current
 * status.
 *
 * Threads: any.
 * Ownership: this module holds a request from waits_add until its next query or its response. */
#ifndef MAROON_SERVER_WAITS_H
#define MAROON_SERVER_WAITS_H

#include "gateway/server/server.h"

#define WAITS_MAX_S 60

/* Takes a request whose transaction is unfinished. Returns false if it has timed out. */
bool waits_add(struct request *r);

/* The result of `id` has arrived: repeats the queries of its waiting requests at once. */
void waits_wake(uint64_t id);

/* Call regularly on the main thread. With `last`, answers all requests and accepts no more. */
void waits_run(bool last);

#endif
