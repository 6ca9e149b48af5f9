/* Faults that are aimed at the records of a membership change. A change takes two rounds, so faults
 * at random times rarely meet one. */
#include "tests/sim/sim.h"

#define POLL_NS (SIM_MS / 4)

static void cut(struct sim *sim, uint8_t a, uint8_t b, uint64_t until_ns) {
    sim->network.cut_until_ns[a][b] = sim->network.cut_until_ns[b][a] = until_ns;
}

/* ---- a crash or a partition at a record ---- */

/* Replaces all earlier partitions between nodes. Gateways reach both sides. */
static void split_apply(struct sim *sim) {
    const struct sim_split *split = &sim->members.split;
    SIM_TRACE(sim, "--", "SPLIT leader n%u, side %#x until %.3f ms", split->leader, split->side,
              (double)split->until_ns / 1e6);
    for (uint8_t a = 0; a < sim_nodes(sim); a++)
        for (uint8_t b = 0; b < a; b++)
            cut(sim, a, b,
                wire_nodes_have(split->side, a) != wire_nodes_have(split->side, b) ? split->until_ns
                                                                                   : 0);
}

static void split_begin(struct sim *sim, const struct sim_node *leader, uint8_t side) {
    struct sim_random *random = &sim->random[SIM_FAULT_SPLIT];
    struct sim_split *split = &sim->members.split;
    SIM_COUNT(sim, members_split);
    split->leader = leader->index;
    split->side = side | wire_node_bit(leader->index);
    split->until_ns =
        sim->now_ns + sim_random_between(random, 3, 12) * leader->seen.facts.election_timeout_ns;
    split->stalls = sim_random_chance(random, 500000);
    split->empty = REPLICA_NODE_NONE;
    split->may_empty = (uint8_t)~wire_node_bit(leader->index);
    split_apply(sim);
}

/* The sides on which a wrong quorum rule would let both go on. */
static uint8_t draw_side(struct sim *sim, struct sim_random *random) {
    const struct wire_members *committed = &sim->members.committed;
    uint8_t next = committed->next_voters, any = (uint8_t)sim_random_next(random);
    if (!next && sim->members.requested_count)
        next = sim->members.requested[sim->members.requested_count - 1].voters;
    uint8_t non_voters = any & (uint8_t)~(committed->voters | next);
    switch (sim_random_below(random, 4)) {
    case 0: return next | non_voters;
    case 1: return (committed->voters & (uint8_t)~next) | non_voters;
    case 2: return non_voters;
    default: return any;
    }
}

/* The final record stays with its leader, a voter of both sets. The next leader has only the joint
 * record, and keeps the old voters and one new voter. The other new voter can elect the first leader
 * again, lose its state, and return to the second leader. */
static void overlap_proposed(struct sim *sim, const struct sim_node *node,
                             const struct replica_facts *f, bool is_record) {
    struct sim_split *split = &sim->members.split;
    if (is_record && wire_members_joint(&f->committed_members)) {
        split_begin(sim, node, 0);
        split->stalls = false;
    } else if (!is_record) {
        uint8_t leaving = f->members.voters & (uint8_t)~f->members.next_voters;
        uint8_t joining = f->members.next_voters & (uint8_t)~f->members.voters;
        if (!joining)
            return;
        uint8_t kept = wire_nodes_have(joining, node->index)
                           ? node->index
                           : sim_members_pick(&sim->random[SIM_FAULT_SPLIT], joining);
        split_begin(sim, node, leaving | wire_node_bit(kept));
        split->stalls = true;
        split->may_empty = joining & (uint8_t)~split->side;
    }
}

/* Looks at each record, and at the first epoch of a term that begins with a joint membership. */
void sim_split_sent(struct sim *sim, struct sim_node *node, const struct replica_action *action) {
    struct sim_random *random = &sim->random[SIM_FAULT_SPLIT];
    struct sim_split *split = &sim->members.split;
    const struct wire_epoch_head *head = (const void *)action->tail;
    if (action->frame_kind != WIRE_PROPOSE || head->term < split->term ||
        (head->term == split->term && head->seq <= split->seq))
        return;
    struct replica_facts f;
    bool is_record = wire_epoch_members(head), is_first = head->term > split->term;
    split->term = head->term;
    split->seq = head->seq;
    replica_facts(node->replica, &f);
    if (!is_record && !(is_first && wire_members_joint(&f.members)))
        return;
    uint64_t chance = sim_random_below(random, 100);
    if (sim->config.members.plan == SIM_MEMBERS_OVERLAP) {
        if (chance < 80)
            overlap_proposed(sim, node, &f, is_record);
    } else if (chance < 12) {
        SIM_COUNT(sim, members_crash);
        node->crash_in_steps = sim_random_u32(random, 1, 6);
    } else if (chance < 40) {
        split_begin(sim, node, draw_side(sim, random));
    }
}

/* Empties a node and moves it to the deposed leader's side. */
static void split_empty_node(struct sim *sim, struct sim_random *random) {
    struct sim_split *split = &sim->members.split;
    uint8_t candidates = 0;
    for (uint8_t i = 0; i < sim_nodes(sim); i++)
        if (wire_nodes_have(split->may_empty, i) && sim->nodes[i].up &&
            sim_loss_allowed(sim, &sim->nodes[i]))
            candidates |= wire_node_bit(i);
    if (!candidates) {
        split->stalls = false;
        return;
    }
    SIM_COUNT(sim, members_deposed_asked);
    split->empty = sim_members_pick(random, candidates);
    split->side |= wire_node_bit(split->empty);
    split->until_ns = sim->now_ns + 4 * sim->config.replica.timeout_max_ns;
    sim_node_crash(sim, &sim->nodes[split->empty], sim->config.replica.durable);
    split_apply(sim);
}

/* A paused leader does not notice that it has lost its quorum. It resumes when the other side has
 * committed in a later term, and an empty node on its own side is starting to recover. */
void sim_fault_split(struct sim *sim, struct sim_random *random) {
    struct sim_split *split = &sim->members.split;
    struct sim_node *leader = &sim->nodes[split->leader];
    const struct sim_check *c = &sim->checks;
    sim_at(sim, sim->now_ns + POLL_NS, SIM_EVENT_FAULT, 0, 0, SIM_FAULT_SPLIT, NULL);
    split->stalls &= sim->now_ns < split->until_ns && leader->up &&
                     (split->empty == REPLICA_NODE_NONE || !sim->nodes[split->empty].up);
    if (!split->stalls)
        return;
    if (leader->paused_until_ns < sim->now_ns + 2 * POLL_NS) {
        leader->paused_until_ns = sim->now_ns + 2 * POLL_NS;
        leader->control_paused = false;
    }
    if (split->empty == REPLICA_NODE_NONE && c->committed &&
        c->epochs[c->committed].term > leader->seen.facts.promised_term)
        split_empty_node(sim, random);
}

/* ---- a promise that outlives its process and the membership ----
 *
 * A winner is heard only by the giver, a non-voter, which promises and then loses its state. Its
 * successor follows the old leader and becomes a voter, together with a late node that has never
 * heard from it. When the late node promises, only the record can tell the winner that the giver's
 * promise is void. */

static void stale_begin(struct sim *sim, struct sim_random *random, uint8_t leader) {
    struct sim_stale_promise *s = &sim->members.stale;
    const struct wire_members *now = &sim->members.committed;
    uint8_t non_voters = now->members & (uint8_t)~now->voters;
    s->leader = leader;
    s->winner = sim_members_pick(random, now->voters & (uint8_t)~wire_node_bit(leader));
    s->giver = sim_members_pick(random, non_voters);
    s->late = sim_members_pick(random, non_voters & (uint8_t)~wire_node_bit(s->giver));
    s->until_ns = sim->now_ns + 3 * sim->config.replica.timeout_max_ns;
    s->next_ns = 0;
    SIM_TRACE(sim, "--", "STALE leader n%u winner n%u giver n%u late n%u", leader, s->winner,
              s->giver, s->late);
    for (uint8_t i = 0; i < sim_nodes(sim); i++)
        if (i != s->giver)
            sim->network.cut_until_ns[s->winner][i] = s->until_ns;
    sim->network.cut_until_ns[s->giver][leader] = s->until_ns;
    cut(sim, s->giver, s->late, s->until_ns);
    sim->nodes[s->late].control.cut_until_ns = s->until_ns;
    struct replica_event event = {.kind = REPLICA_EVENT_HANDOVER,
                                  .nodes = wire_node_bit(s->winner)};
    sim_node_push(sim, &sim->nodes[leader], SIM_ITEM_EVENT, NULL, &event);
    s->step = SIM_STALE_PREPARES;
}

static void stale_prepares(struct sim *sim) {
    struct sim_stale_promise *s = &sim->members.stale;
    struct sim_node *winner = &sim->nodes[s->winner], *giver = &sim->nodes[s->giver];
    if (winner->seen.facts.role != REPLICA_ROLE_PREPARING ||
        giver->visible_term != winner->seen.facts.promised_term)
        return;
    if (!s->next_ns) /* the promise is still in flight */
        s->next_ns = sim->now_ns + sim->config.hop_ns + sim->config.hop_spread_ns;
    if (sim->now_ns <= s->next_ns || !sim_loss_allowed(sim, giver))
        return;
    cut(sim, s->winner, s->giver, s->until_ns);
    winner->control.cut_until_ns = s->until_ns;
    sim_node_crash(sim, giver, sim->config.replica.durable);
    s->step = SIM_STALE_FORGOTTEN;
}

void sim_fault_stale_promise(struct sim *sim, struct sim_random *random) {
    struct sim_stale_promise *s = &sim->members.stale;
    const struct wire_members *now = &sim->members.committed;
    uint8_t leader = sim_newest_leader(sim);
    uint8_t voters = wire_node_bit(s->leader) | wire_node_bit(s->giver) | wire_node_bit(s->late);
    switch (s->step) {
    case SIM_STALE_NONE:
        if (sim->now_ns >= s->until_ns && sim_members_steer(sim, now->voters) &&
            wire_nodes_have(now->voters, leader) && !sim_forgetful_nodes(sim))
            stale_begin(sim, random, leader);
        break;
    case SIM_STALE_PREPARES: stale_prepares(sim); break;
    case SIM_STALE_FORGOTTEN:
        if (sim->nodes[s->giver].up) {
            sim->network.cut_until_ns[s->giver][s->leader] = 0;
            s->step = SIM_STALE_CHANGES;
        }
        break;
    case SIM_STALE_CHANGES:
        if (sim_members_steer(sim, voters) &&
            sim->nodes[s->late].seen.facts.committed_members.generation == now->generation) {
            cut(sim, s->leader, s->late, s->until_ns);
            s->next_ns = sim->now_ns + sim_random_between(random, 1, 4) * SIM_MS;
            s->step = SIM_STALE_COMMITS;
        }
        break;
    case SIM_STALE_COMMITS:
        if (sim->now_ns >= s->next_ns) {
            SIM_COUNT(sim, members_stale_promise);
            cut(sim, s->winner, s->late, 0);
            s->step = SIM_STALE_NONE;
        }
        break;
    }
    if (sim->now_ns >= s->until_ns)
        s->step = SIM_STALE_NONE;
    sim_at(sim, sim->now_ns + POLL_NS, SIM_EVENT_FAULT, 0, 0, SIM_FAULT_MEMBERS, NULL);
}
