/* results: what came after its request had been answered with an id (202, 504), for whoever asks
 * for it by that id. Nodes forget a result soon after the gateway has it.
 *
 * Bounded by bytes and by age; the oldest go first. Only executed ones are kept: what became of
 * others the nodes remember.
 * Threads: any. */
#ifndef MAROON_SERVER_RESULTS_H
#define MAROON_SERVER_RESULTS_H

#include <maroon/gateway.h>

struct results_facts {
    uint64_t count, bytes;
};

/* Once per process. */
void results_start(uint64_t max_bytes, uint32_t keep_s);

/* Keeps a copy. `owner` is the id of its caller, or "". */
void results_put(const struct mrn_gateway_answer *result, const char *owner);

/* owner_mark 0: whoever's. Fills *ret_answer, its bytes malloc'ed for the caller; false: not kept,
 * or no memory. Withholds the result from another caller, as mrn_gateway_query_as does. */
bool results_get(uint64_t id, uint32_t owner_mark, const struct mrn_gateway_caller *caller,
                 struct mrn_gateway_answer *ret_answer);

/* Forgets what is too old; now and then. */
void results_expire(void);

void results_facts(struct results_facts *ret_facts);

#endif
