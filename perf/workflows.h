/* perf_workflows: makes a perf_client follow the calls of perf/durable/workflow to their end. It stands
 * in for the gateway's HTTP client and the provider: it keeps an offer (proto/tasks.proto), and answers
 * each external call as soon as its lease arrives.
 *
 * Threads: the client's. Ownership: the struct is the caller's, and outlives the client's use.
 * Errors: a lost lease, a lapsed offer or a refused answer ends the process, so it needs virtual time. */
#ifndef MAROON_PERF_WORKFLOWS_H
#define MAROON_PERF_WORKFLOWS_H

#include "perf/client.h"

#define PERF_WORKFLOWS_MAX 64 /* in flight */

struct perf_workflows {
    struct perf_client *client;
    perf_client_done done; /* called when a workflow has ended */
    void *context;

    uint32_t next_lease, count; /* private from here on; starts zeroed */
    uint64_t sent_us;
    struct {
        uint64_t id;
        void *user;
    } calls[PERF_WORKFLOWS_MAX];
};

/* The first call makes the offer. Call it in each pass, before the submissions. */
void perf_workflows_poll(struct perf_workflows *workflows, uint64_t now_us);

/* Pass it each result of the client. Returns false for the final result of a workflow. */
bool perf_workflows_take(struct perf_workflows *workflows, const struct gateway_core_done *done);

#endif
