#include "reader/verifier.h"

#include <string.h>

/* A reader that lags keeps a node's hash until it reaches that epoch. */
static void compare(struct verifier_node *ours, const struct node_state *node,
                    const struct executor *executor, uint64_t epoch) {
    if (!ours->epoch) {
        ours->epoch = node->executed_epoch;
        ours->hash = node->result_hash;
    }
    if (!ours->epoch || ours->epoch > epoch)
        return;
    const struct wire_hash *hash = executor_result_hash(executor, ours->epoch);
    if (hash)
        ours->verdict = memcmp(hash, &ours->hash, sizeof *hash) ? -1 : 1;
    ours->epoch = 0;
}

bool verifier_check(struct verifier *verifier, const struct executor *executor, uint64_t epoch,
                    const struct nodes_view *view) {
    int balance = 0, unknown = 0;
    bool has_voter = false;
    for (uint32_t i = 0; i < view->count; i++)
        has_voter |= nodes_view_is_usable(view, i) && view->slot[i].voter;
    for (uint32_t i = 0; i < view->count; i++) {
        struct verifier_node *ours = &verifier->nodes[i];
        if (!nodes_view_is_usable(view, i) || (has_voter && !view->slot[i].voter)) {
            *ours = (struct verifier_node){0};
            continue;
        }
        compare(ours, &view->node[i], executor, epoch);
        balance += ours->verdict;
        unknown += !ours->verdict;
    }
    return balance + unknown < 0;
}
