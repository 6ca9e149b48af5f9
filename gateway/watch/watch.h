/* Watches over HTTP: read methods as server-sent events, and declared streams in Connect, gRPC and gRPC-Web
 * (docs/reference/http-api.md). gateway/client_watch.h decides when a read is repeated.
 *
 *   watch_choose -> watch_read_headers -> watch_open -> the request waits for its first response
 *                                                       -> watch_respond -> a streamed response, or an error
 *
 * The library's callbacks only mark watches as due. watch_run then resumes or wakes their transports.
 *
 * Threads: start and stop: main's, while the loop does not run; the rest: the loop's.
 * Ownership: a watch belongs to its request, and counts against watches-max until that is freed.
 * Errors: before the first response, as for any call. Later, an error is the end of the stream. */
#ifndef MAROON_WATCH_WATCH_H
#define MAROON_WATCH_WATCH_H

#include "gateway/server/server.h"
#include "gateway/watch/query.h"

/* ---- request.c ---- */

/* Returns whether the request asks for a watch, and sets r->enveloped. It never responds. */
bool watch_choose(struct request *r, const struct target *target);
/* Whether a method that writes must be refused, because the client accepts only events. */
bool watch_is_demanded(const struct request *r);
/* Checks the headers of a watch. Returns false after it has made an error response. */
bool watch_read_headers(struct request *r, const struct target *target,
                        struct query_cursor ret_cursors[QUERY_CURSORS]);

/* ---- watch.c ---- */

/* Returns false if there is no memory. */
bool watch_start(struct server *server);
void watch_stop(void);

/* `call` has the request message and the deadline. Returns true if the request waits, and otherwise has responded. */
bool watch_open(struct request *r, const struct target *target,
                const struct mrn_gateway_request *call,
                const struct query_cursor cursors[QUERY_CURSORS]);
/* Makes the response of a watch that was resumed. */
void watch_respond(struct request *r);
void watch_free(struct watch *watch);

/* Passes news to the transports. Call it in every round, outside the transports. */
void watch_run(void);
bool watch_has_work(void);
/* Enforces deadlines and credentials, notices deployments, and schedules keep-alives; call it regularly. */
void watch_tick(void);

struct watch_facts {
    uint32_t open, max, queries;
    uint64_t responses;
};
struct watch_facts watch_facts(void);

#endif
