/* verifier: compares the reader's result hashes with those that the nodes report.
 *
 * A result hash covers all earlier epochs too, so one comparison a second finds any difference. A single
 * node may be the one that is wrong, so the reader has diverged only if more voters differ than agree.
 * Non-voters count only while no voter responds.
 *
 * Threads: the follower's. All zero is a verifier that has compared nothing. */
#ifndef MAROON_READER_VERIFIER_H
#define MAROON_READER_VERIFIER_H

#include "reader/executor.h"
#include "reader/nodes.h"

struct verifier {
    struct verifier_node {
        uint64_t epoch; /* of `hash`; 0: no comparison is pending */
        struct wire_hash hash;
        int verdict; /* of the last comparison: 1 equal, -1 different, 0 none */
    } nodes[NODES_SLOTS_MAX];
};

/* Returns whether the reader, now at `epoch`, has diverged. */
bool verifier_check(struct verifier *verifier, const struct executor *executor, uint64_t epoch,
                    const struct nodes_view *view);

#endif
