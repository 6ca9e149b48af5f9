/* route_calls: sends the requests of route actions to workers, on the thread of external calls.
 *
 *   route_calls_submit --> queued --> sent, once --> done
 *                             '--> refused ----------^
 *
 * Nothing waits for room and nothing is retried, so a flood of one action delays no other call.
 *
 * Threads: any thread may submit, and read the counts. The rest, and `done`, run on the thread of outside.h.
 * Ownership: a call and its strings stay the submitter's, who must not touch them until `done`.
 * Errors: a call's `outcome`. */
#ifndef MAROON_OUTSIDE_ROUTE_CALLS_H
#define MAROON_OUTSIDE_ROUTE_CALLS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/loop.h"
#include "common/metrics.h"
#include <maroon/caller.h>

#define ROUTE_CALLS_KEY_BYTES 33

struct outside;
struct wire_trace_context;

enum route_outcome {
    ROUTE_DONE,        /* `body` is the response, unchecked */
    ROUTE_FAILED,      /* the action threw a Failure; `body` is the worker's JSON */
    ROUTE_THREW,       /* it has a bug; `body` is the worker's JSON */
    ROUTE_LIMITED,     /* not started: too many are in flight */
    ROUTE_UNAVAILABLE, /* not started for another reason */
    ROUTE_LOST,        /* it may have run */
    ROUTE_TIMED_OUT,   /* it may have run */
    ROUTE_OUTCOMES
};

struct route_call {
    const char *service, *method;
    uint32_t version;                        /* (maroon.version) of the application */
    uint32_t total_max;                      /* of all route calls in flight */
    const struct mrn_gateway_caller *caller; /* NULL: anonymous */
    const struct wire_trace_context *trace;  /* of the request's span; NULL: untraced */
    char key[ROUTE_CALLS_KEY_BYTES];
    void (*done)(void *context);
    void *context;

    char *body; /* malloc'ed: first the request, and then what `outcome` says, or NULL */
    size_t body_bytes;
    enum route_outcome outcome;

    TAILQ_ENTRY(route_call) link; /* private from here on */
    struct outside *of;
    uint32_t method_key;
    struct http_call *http;
    struct loop_timer timer;
};

/* Calls `done` exactly once, perhaps before it returns. */
void route_calls_submit(struct route_call *call);

/* Returns how many calls have been submitted, and are not done. */
uint32_t route_calls_count(void);
/* Writes how many have ended with each outcome. */
void route_calls_write_totals(struct metric metric);

/* Accepts calls from now on; a submission wakes the loop of `o`. */
void route_calls_open(struct outside *o);
/* Sends the calls that are queued. */
void route_calls_send(void);
/* Does so a last time, and refuses later calls. */
void route_calls_close(void);
bool route_calls_in_flight(void);
/* Ends the calls in flight. */
void route_calls_abort(void);

#endif
