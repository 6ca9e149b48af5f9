/* The set of revoked names in one process. It only grows, and keeps the order of insertion.
 *
 * Threads: any. NULL stands for an empty set, except in revocations_add. */
#ifndef MAROON_SECURITY_REVOCATIONS_H
#define MAROON_SECURITY_REVOCATIONS_H

#include "proto/peer_identity.h"

#define REVOCATIONS_MAX 10000

struct revocations;

struct revocations *revocations_create(void); /* NULL without memory */
void revocations_destroy(struct revocations *revocations);

/* Returns 0, MRN_ERR_EXISTS, MRN_ERR_INVALID (not a name) or MRN_ERR_FULL. */
int revocations_add(struct revocations *revocations, const char *name);

/* The rest takes no lock. */
bool revocations_contain(const struct revocations *revocations, const char *name);
uint32_t revocations_count(const struct revocations *revocations);

/* `index` is below the count. The name lives as long as the set. */
const char *revocations_name(const struct revocations *revocations, uint32_t index);

/* A hash of the first `count` names that does not depend on their order. `count` is at most the set's. */
uint64_t revocations_digest(const struct revocations *revocations, uint32_t count);

#endif
