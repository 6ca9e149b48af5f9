/* The checks that run once, when a seed has finished. */
#include "tests/sim/sim.h"

#include "tests/sim/sim_calls_app.h"

#define U(x) ((unsigned long long)(x))

/* A node's records of retired ranges must match what its runtime executed. */
static void retired_end(struct sim *sim, struct sim_node *node) {
    if (!node->up || node->seen.facts.exec_seq != node->runtime->exec_seq)
        return;
    for (uint32_t i = 0; i < node->runtime->range_count; i++) {
        const struct sim_runtime_range *state = &node->runtime->ranges[i];
        uint32_t end;
        if (state->for_good &&
            replica_range_end(node->replica, state->range, &end) != REPLICA_RANGE_OVER)
            sim_fail(sim, "10.5 ranges",
                     "n%u: range %llu is sealed permanently, but could be opened again",
                     node->index, U(state->range));
        if (!replica_range_retired(node->replica, state->range, &end))
            continue;
        SIM_COUNT(sim, retired);
        if (state->open || state->position != end)
            sim_fail(sim, "10.5 ranges", "n%u: range %llu retired at %u, its runtime %s at %u",
                     node->index, U(state->range), end, state->open ? "open" : "sealed",
                     state->position);
    }
}

void sim_check_end(struct sim *sim) {
    struct sim_check *c = &sim->checks;
    for (uint32_t i = 0; i < sim_nodes(sim); i++) {
        struct sim_node *node = &sim->nodes[i];
        if (!node->up) /* not a member */
            continue;
        const char *broken = replica_check(node->replica);
        if (broken)
            sim_fail(sim, "replica_check", "n%u: %s", node->index, broken);
        sim_check_executed(sim, node);
        struct replica_range_facts r;
        for (uint32_t place = 0; replica_range_next(node->replica, &place, &r);) {
            const struct sim_runtime_range *state = sim_runtime_range(node->runtime, r.range);
            if (r.executed != (state ? state->position : 0) && r.executed <= r.committed &&
                node->seen.facts.exec_seq == node->runtime->exec_seq)
                sim_fail(sim, "10.5 ranges", "n%u: range %llu executed %u, its runtime %u", i,
                         U(r.range), r.executed, state ? state->position : 0);
        }
    }
    for (uint32_t i = 0; i < sim_nodes(sim); i++)
        retired_end(sim, &sim->nodes[i]);
    if (c->reference->calls) {
        struct sim_calls_counts counts = sim_calls_counts(c->reference->calls);
        sim->tally[SIM_TALLY_call] += counts.ended;
        sim->tally[SIM_TALLY_call_undone] += counts.undone;
        sim->tally[SIM_TALLY_call_answer] += counts.answers;
        sim->tally[SIM_TALLY_call_held] += counts.held;
        sim->tally[SIM_TALLY_call_resolved] += counts.resolved;
        sim->tally[SIM_TALLY_row_expired] += counts.expired;
        sim->tally[SIM_TALLY_chunk_freed] += counts.chunks_freed;
        sim->tally[SIM_TALLY_caller_refused] += counts.refused;
        sim->tally[SIM_TALLY_activation] += counts.activations;
    }
    if (c->committed != c->reference->exec_seq && c->committed > c->reference->exec_seq + 64)
        sim_fail(sim, "10.3 execution", "committed %llu, executed %llu", U(c->committed),
                 U(c->reference->exec_seq));
}
