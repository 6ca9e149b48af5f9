/* results: caches results that arrive after their request was answered with only an id (202,
 * 504), so that the client can fetch them. Nodes discard a result soon after the gateway has
 * received it.
 *
 * The cache is bounded by size and age, and evicts the oldest first. It holds only executed
 * transactions, because the nodes remember the outcomes of the others.
 * `cluster` is mrn_gateway_cluster. A change empties the cache, because a restore may have undone its results.
 * Threads: any. */
#ifndef MAROON_SERVER_RESULTS_H
#define MAROON_SERVER_RESULTS_H

#include "gateway/gateway.h"

struct results_facts {
    uint64_t count, bytes;
};

/* Once per process. */
void results_start(uint64_t max_bytes, uint32_t keep_s);

/* Keeps a copy. `owner` is the id of its caller, or "". */
void results_put(uint64_t cluster, const struct mrn_gateway_answer *result, const char *owner);

/* Fills in *ret_answer, whose bytes the caller frees. An owner_mark of 0 matches any owner.
 * Returns false on a miss, or if out of memory. Withholds the result from another caller, as
 * mrn_gateway_query_as does. */
bool results_get(uint64_t cluster, uint64_t id, uint32_t owner_mark,
                 const struct mrn_gateway_caller *caller, struct mrn_gateway_answer *ret_answer);

/* Evicts expired results. Call it regularly. */
void results_expire(void);

void results_facts(struct results_facts *ret_facts);

#endif
