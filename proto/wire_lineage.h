/* Whether a cluster succeeds another, so that running gateways and readers may move to it
 * (protocol.md §15). This guards against a reused address, not against an attacker.
 *
 * A node sends its lineage in the two `ranges` of its HELLO, which earlier releases check against
 * WIRE_RANGE_COUNT and then ignore.
 *
 * Purity: no state and no I/O.
 * Threads: any. */
#ifndef MAROON_WIRE_LINEAGE_H
#define MAROON_WIRE_LINEAGE_H

#include "proto/wire.h"

/* Flag of a node's HELLO to a gateway: its cluster has a leader that commits. Earlier releases never set it. */
#define WIRE_HELLO_HAS_LEADER 32

/* Two hashes from 1 to WIRE_RANGE_COUNT - 1. Both are 0 for a node of an earlier release. */
struct wire_lineage {
    uint64_t origin;   /* of the state; a restore keeps it */
    uint64_t founding; /* of the cluster's name and its number of founding nodes */
};

struct wire_lineage wire_lineage_make(const struct wire_hash *origin, const char *name,
                                      size_t name_bytes, uint8_t founders);

static inline struct wire_lineage wire_lineage_of_hello(const struct wire_hello *hello) {
    return hello->ranges[0] == WIRE_RANGE_NONE
               ? (struct wire_lineage){0}
               : (struct wire_lineage){hello->ranges[0], hello->ranges[1]};
}

/* Whether `next` was restored from the same data as `previous`, or was created again in its place.
 * `at_member`: it responds at an address where `previous` last had a member. */
static inline bool wire_lineage_succeeds(struct wire_lineage previous, struct wire_lineage next,
                                         bool at_member) {
    if (!previous.origin || !next.origin)
        return at_member;
    return next.origin == previous.origin || (at_member && next.founding == previous.founding);
}

#endif
