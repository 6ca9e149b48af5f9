/* steps_cluster: a cluster of one that runs the application of script.proto. */
#ifndef MAROON_TESTS_RUNTIME_STEPS_CLUSTER_H
#define MAROON_TESTS_RUNTIME_STEPS_CLUSTER_H

#include "steps.h"

#define SECOND UINT64_C(1000000)

extern const char *cluster_schema; /* path of a descriptor set of script.proto */

struct cluster {
    struct version *versions[4]; /* the first is active, the second can be */
    struct feed *feed;
};

struct cluster cluster_begin(void);
struct cluster cluster_begin_with(struct runtime_config config);
/* One more runtime that has the same machine code, and no state yet. */
struct feed *cluster_feed(const struct cluster *c);
void cluster_end(struct cluster *c);

/* One more version, which ends with the cluster. */
void cluster_add(struct cluster *c, struct version *version);

/* An epoch so much later. */
void cluster_later(struct cluster *c, uint64_t time_us);
/* Begins a call that waits. Returns its id. */
uint64_t cluster_begun(struct cluster *c, const struct step *steps);
/* In the last epoch. */
const struct kept *cluster_ended(struct cluster *c, uint64_t id);
/* Of a response. */
uint64_t cluster_number(const struct kept *result, uint32_t field);
/* How often something was marked. */
uint64_t cluster_marks(struct cluster *c);

/* Gives the next call an idempotency key. */
static inline void cluster_set_key(struct cluster *c, uint8_t key, uint8_t request) {
    memset(c->feed->key, key, sizeof c->feed->key);
    memset(c->feed->request_hash, request, sizeof c->feed->request_hash);
}

#endif
