/* Properties that depend on the membership (protocol.md §15), checked from outside the replica.
 * "Held by k" is in sim_check.c. */
#include "tests/sim/sim.h"

#include <string.h>

#define U(x) ((unsigned long long)(x))

static void count_change(struct sim *sim, const struct wire_members *record) {
    if (!wire_members_joint(record))
        return;
    SIM_COUNT(sim, members_joint);
    sim->tally[SIM_TALLY_members_grown] += record->quorum == 1 && record->next_quorum > 1;
    sim->tally[SIM_TALLY_members_shrunk] += record->quorum > 1 && record->next_quorum == 1;
    sim->tally[SIM_TALLY_members_disjoint] += !(record->voters & record->next_voters);
    sim->tally[SIM_TALLY_members_above_majority] +=
        record->next_quorum > wire_nodes_majority(record->next_voters);
}

void sim_members_committed(struct sim *sim, uint64_t seq) {
    struct sim_members *m = &sim->members;
    struct sim_epoch *epoch = &sim->checks.epochs[seq];
    const struct wire_members *record = wire_epoch_members(epoch->bytes);
    if (record) {
        SIM_TRACE(sim, "--", "MEMBERS %llu: %#x, voters %#x k %u, next %#x k %u",
                  U(record->generation), record->members, record->voters, record->quorum,
                  record->next_voters, record->next_quorum);
        count_change(sim, record);
        for (uint8_t i = 0; i < WIRE_NODES_MAX; i++)
            if (!wire_nodes_have(record->members, i) && record->incarnations[i] > m->removed[i])
                m->removed[i] = record->incarnations[i];
        m->committed = *record;
        m->requested_count = 0;
    }
    epoch->members = m->committed;
}

/* The newest record of the log applies, committed or not. */
void sim_members_check_step(struct sim *sim, struct sim_node *node, const struct replica_facts *f) {
    const struct replica_facts *before = &node->seen.facts;
    if (!f->commit_seq || (f->last_seq == before->last_seq && f->last_term == before->last_term &&
                           f->base_seq == before->base_seq))
        return;
    const struct wire_members *newest = &sim->checks.epochs[f->commit_seq].members;
    bool right = !memcmp(newest, &f->committed_members, sizeof *newest);
    for (uint64_t seq = f->commit_seq + 1; seq <= f->last_seq; seq++) {
        struct wire_hash hash;
        uint32_t length_bytes;
        const struct wire_members *record =
            wire_epoch_members(replica_epoch(node->replica, seq, &length_bytes, &hash));
        newest = record ? record : newest;
    }
    if (!right || memcmp(newest, &f->members, sizeof *newest) != 0)
        sim_fail(sim, "membership", "n%u uses generations %llu and %llu, but its log has %llu",
                 node->index, U(f->committed_members.generation), U(f->members.generation),
                 U(newest->generation));
    sim->tally[SIM_TALLY_members_truncated] += f->members.generation < before->members.generation;
}

/* Unless a quorum of the adopted log's membership has promised, an earlier term can still commit. */
void sim_members_check_elected(struct sim *sim, const struct sim_node *node,
                               const struct replica_facts *f) {
    const uint64_t *sent = sim_map_get(&sim->checks.promisers, f->promised_term);
    uint8_t promised = (uint8_t)((sent ? *sent : 0) | wire_node_bit(node->index));
    if (!wire_members_is_quorum(&f->members, promised))
        sim_fail(sim, "elected by k", "n%u leads by the promises of %#x; voters %#x, next %#x",
                 node->index, promised, f->members.voters, f->members.next_voters);
    sim->tally[SIM_TALLY_members_elected_joint] += wire_members_joint(&f->members);
}

/* A node drops all frames from an incarnation that its last read of etcd showed as removed. */
void sim_members_check_event(struct sim *sim, struct sim_node *node,
                             const struct replica_event *event) {
    uint64_t *removed = node->seen.removed;
    for (uint8_t i = 0; event->kind == REPLICA_EVENT_INCARNATIONS && i < WIRE_NODES_MAX; i++)
        if (wire_nodes_have(event->incarnations.removed, i))
            removed[i] = event->incarnations.newest[i];
        else if (event->incarnations.newest[i] <= removed[i])
            removed[i] = 0;
    if (event->kind != REPLICA_EVENT_FRAME || event->frame.incarnation > removed[event->frame.peer])
        return;
    SIM_COUNT(sim, members_removed_frame);
    if (sim->actions->count != 1 || sim->actions->items[0].kind != REPLICA_ACTION_DROPPED)
        sim_fail(sim, "removed node", "n%u accepts %s from n%u, which was removed", node->index,
                 wire_kind_name(event->frame.kind), event->frame.peer);
}
