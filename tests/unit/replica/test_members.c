/* Membership changes among real replicas in memory mode, on a network without delay or loss: the
 * leader's verdicts, the ring, and the transfer to the preferred zone. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "dataplane/replica/replica.h"

#define MS UINT64_C(1000000)
#define SECOND (1000 * MS)
#define TICK_NS (5 * MS)
#define NODES 5
#define FOUNDERS 3
#define QUEUE_MAX 1024

struct message {
    uint8_t to;
    struct replica_event event;
    uint8_t payload[WIRE_PACKET_MAX_BYTES];
};

struct cluster {
    struct replica *nodes[NODES];
    uint64_t delivered_seq[NODES], executed_seq[NODES];
    uint8_t paused, stalled, diverged; /* bit per node; stalled: it does not execute */
    bool handovers_lost;
    uint32_t handovers;
    uint64_t now_ns, revision, packets;
    uint8_t want_snapshot[NODES]; /* the nodes that have asked each one */
    struct replica_action verdict;
    struct replica_actions actions;
    struct message queue[QUEUE_MAX];
    uint32_t head, tail;
};

static struct replica_facts facts(const struct cluster *c, uint8_t node) {
    struct replica_facts f;
    replica_facts(c->nodes[node], &f);
    return f;
}

static struct message *post(struct cluster *c, uint8_t to, enum replica_event_kind kind) {
    assert_true(c->tail - c->head < QUEUE_MAX);
    struct message *m = &c->queue[c->tail++ % QUEUE_MAX];
    m->to = to;
    m->event = (struct replica_event){.kind = kind};
    return m;
}

static void send_frame(struct cluster *c, uint8_t from, const struct replica_action *a) {
    c->handovers += a->frame_kind == WIRE_HANDOVER;
    if (a->frame_kind == WIRE_HANDOVER && c->handovers_lost)
        return;
    struct message *m = post(c, a->peer, REPLICA_EVENT_FRAME);
    memcpy(m->payload, a->payload, a->inline_bytes);
    if (a->tail_bytes)
        memcpy(m->payload + a->inline_bytes, a->tail, a->tail_bytes);
    m->event.frame =
        (struct replica_event_frame){.peer = from,
                                     .kind = a->frame_kind,
                                     .flags = a->frame_flags,
                                     .length_bytes = (uint16_t)(a->inline_bytes + a->tail_bytes),
                                     .payload = m->payload,
                                     .incarnation = 1,
                                     .packet_number = ++c->packets,
                                     .stage = a->stage};
}

/* Every campaign wins. */
static void elect(struct cluster *c, uint8_t node) {
    struct replica_event *event = &post(c, node, REPLICA_EVENT_CAMPAIGN_RESULT)->event;
    event->campaign.revision = event->campaign.term = event->campaign.token = ++c->revision;
    event->campaign.won = true;
}

static void send_snapshot(struct cluster *c, uint8_t from, uint8_t to) {
    struct replica_facts f = facts(c, from);
    assert_int_equal(f.exec_seq, f.commit_seq);
    post(c, to, REPLICA_EVENT_RESTORED)->event.restored =
        (struct replica_event_restored){.seq = f.exec_seq,
                                        .term = f.exec_term,
                                        .logical_time_us = f.logical_time_us,
                                        .hash = f.exec_hash,
                                        .level = f.level,
                                        .due_us = UINT64_MAX,
                                        .members = f.committed_members};
    c->delivered_seq[to] = c->executed_seq[to] = f.exec_seq;
}

static void react(struct cluster *c, uint8_t node, const struct replica_action *a) {
    assert_int_not_equal(a->kind, REPLICA_ACTION_FAIL_STOP);
    if (a->kind == REPLICA_ACTION_SEND)
        send_frame(c, node, a);
    else if (a->kind == REPLICA_ACTION_CAMPAIGN)
        elect(c, node);
    else if (a->kind == REPLICA_ACTION_NEED_SNAPSHOT)
        c->want_snapshot[a->peer] |= wire_node_bit(node);
    else if (a->kind == REPLICA_ACTION_DELIVER)
        c->delivered_seq[node] = a->seq;
    else if (a->kind == REPLICA_ACTION_MEMBERS_VERDICT)
        c->verdict = *a;
}

static void deliver_all(struct cluster *c) {
    for (; c->head != c->tail; c->head++) {
        struct message *m = &c->queue[c->head % QUEUE_MAX];
        if (!c->nodes[m->to] || wire_nodes_have(c->paused, m->to))
            continue;
        m->event.now_ns = c->now_ns;
        m->event.wall_us = 1000000 + c->now_ns / 1000;
        c->actions.count = 0;
        replica_step(c->nodes[m->to], &m->event, &c->actions);
        for (uint32_t i = 0; i < c->actions.count; i++)
            react(c, m->to, &c->actions.items[i]);
    }
}

static void execute(struct cluster *c, uint8_t node) {
    while (!wire_nodes_have(c->stalled | c->paused, node) &&
           c->executed_seq[node] < c->delivered_seq[node]) {
        struct replica_event *event = &post(c, node, REPLICA_EVENT_EXECUTED)->event;
        event->executed.seq = ++c->executed_seq[node];
        event->executed.result_hash.bytes[0] = wire_nodes_have(c->diverged, node);
        event->executed.due_us = UINT64_MAX;
    }
}

static void run(struct cluster *c, uint64_t duration_ns) {
    for (uint64_t end_ns = c->now_ns + duration_ns; c->now_ns < end_ns;) {
        c->now_ns += TICK_NS;
        for (uint8_t i = 0; i < NODES; i++) {
            post(c, i, REPLICA_EVENT_ETCD_LATENCY);
            post(c, i, REPLICA_EVENT_TICK);
            deliver_all(c);
            execute(c, i);
            deliver_all(c);
            for (uint8_t to = 0; to < NODES; to++)
                if (wire_nodes_have(c->want_snapshot[i], to))
                    send_snapshot(c, i, to);
            c->want_snapshot[i] = 0;
            deliver_all(c);
        }
    }
}

static void start(struct cluster *c, uint8_t node) {
    const struct replica_config config = {.index = node,
                                          .node_count = FOUNDERS,
                                          .quorum = 2,
                                          .ring = {0, 2, 1},
                                          .amnesiac = node >= FOUNDERS,
                                          .incarnation = 1,
                                          .cluster_id = 9,
                                          .configuration_id = 5,
                                          .epochs_in_flight = 4,
                                          .epoch_cap = 16,
                                          .window = 64,
                                          .ranges_max = 16,
                                          .retired_max = 64,
                                          .log_epochs = 64,
                                          .body_slots = 256,
                                          .deliver_max = 8,
                                          .heartbeat_interval_ns = 2 * TICK_NS,
                                          .pass_interval_ns = TICK_NS,
                                          .timeout_floor_ns = 50 * MS,
                                          .timeout_max_ns = 200 * MS,
                                          .vector_interval_ns = MS,
                                          .vector_idle_ns = 20 * MS,
                                          .idle_epoch_ns = 200 * MS,
                                          .seal_after_ns = SECOND};
    void *memory = aligned_alloc(64, (replica_size(&config) + 63) & ~(size_t)63);
    assert_non_null(memory);
    c->nodes[node] = replica_init(memory, &config, c->now_ns);
    post(c, node, REPLICA_EVENT_LEADER_KEY)->event.leader_key.node = REPLICA_NODE_NONE;
    deliver_all(c);
}

static uint8_t leader(const struct cluster *c) {
    for (uint8_t i = 0; i < NODES; i++)
        if (c->nodes[i] && !wire_nodes_have(c->paused, i) && replica_leads(c->nodes[i]))
            return i;
    return REPLICA_NODE_NONE;
}

static void prefer(struct cluster *c, uint8_t nodes) {
    for (uint8_t i = 0; i < NODES; i++)
        post(c, i, REPLICA_EVENT_PREFERRED)->event.nodes = nodes;
    deliver_all(c);
}

static uint32_t send_request(struct cluster *c, uint8_t node, struct wire_members_change change) {
    struct replica_event *event = &post(c, node, REPLICA_EVENT_MEMBERS)->event;
    uint64_t nonce = event->members.nonce = ++c->packets;
    event->members.change = change;
    deliver_all(c);
    assert_int_equal(c->verdict.token, nonce);
    return c->verdict.outcome;
}

/* Asks the leader, with its current generation. */
static uint32_t request(struct cluster *c, uint8_t members, uint8_t voters, uint8_t quorum) {
    uint64_t generation = facts(c, leader(c)).members.generation;
    return send_request(c, leader(c),
                        (struct wire_members_change){generation, members, voters, quorum});
}

static void change(struct cluster *c, uint8_t members, uint8_t voters, uint8_t quorum) {
    assert_int_equal(request(c, members, voters, quorum), WIRE_MEMBERS_ACCEPTED);
    run(c, 300 * MS);
    struct wire_members committed = facts(c, leader(c)).committed_members;
    assert_int_equal(committed.members, members);
    assert_int_equal(committed.voters, voters);
    assert_int_equal(committed.quorum, quorum);
    assert_false(wire_members_joint(&committed));
}

static void add_two(struct cluster *c) {
    change(c, 0x1f, 0x07, 2);
    start(c, 3);
    start(c, 4);
    run(c, SECOND);
}

/* Three voters at the first level, of which node 0 leads. */
static int found(void **state) {
    struct cluster *c = *state = calloc(1, sizeof *c);
    assert_non_null(c);
    c->now_ns = SECOND;
    for (uint8_t i = 0; i < FOUNDERS; i++)
        start(c, i);
    run(c, 300 * MS);
    assert_int_equal(leader(c), 0);
    return 0;
}

static int found_newest(void **state) {
    found(state);
    post(*state, 0, REPLICA_EVENT_LEVEL)->event.level.newest = wire_level_newest;
    run(*state, 300 * MS);
    return 0;
}

static int destroy(void **state) {
    struct cluster *c = *state;
    for (uint8_t i = 0; i < NODES; i++) {
        assert_true(!c->nodes[i] || !replica_check(c->nodes[i]));
        free(c->nodes[i]);
    }
    free(c);
    return 0;
}

/* ---- verdicts ---- */

static void an_older_level_refuses_changes(void **state) {
    assert_int_equal(request(*state, 0x0f, 0x07, 2), WIRE_MEMBERS_LEVEL);
}

static void only_the_leader_accepts_and_only_its_generation(void **state) {
    struct cluster *c = *state;
    const struct wire_members_change add = {0, 0x0f, 0x07, 2}, remove = {0, 0x07, 0x07, 2};
    assert_int_equal(send_request(c, 1, add), WIRE_MEMBERS_NOT_LEADER);
    assert_int_equal(send_request(c, 0, add), WIRE_MEMBERS_ACCEPTED);
    run(c, 100 * MS);
    assert_int_equal(send_request(c, 0, remove), WIRE_MEMBERS_CONFLICT);
    assert_int_equal(facts(c, 1).committed_members.generation, 1);
}

static void one_change_runs_at_a_time(void **state) {
    struct cluster *c = *state;
    c->paused = 0x06;
    assert_int_equal(request(c, 0x0f, 0x07, 2), WIRE_MEMBERS_ACCEPTED);
    assert_int_equal(request(c, 0x17, 0x07, 2), WIRE_MEMBERS_BUSY); /* not proposed yet */
    run(c, 2 * TICK_NS);
    assert_int_equal(facts(c, 0).members.generation, 1);
    assert_int_equal(request(c, 0x1f, 0x07, 2), WIRE_MEMBERS_BUSY); /* not committed yet */
    c->paused = 0;
    run(c, 100 * MS);
    change(c, 0x1f, 0x07, 2);
}

static void invalid_changes_are_refused(void **state) {
    static const uint8_t invalid[][3] = {
        {0x07, 0x07, 2}, /* nothing changes */
        {0x0f, 0x0f, 3}, /* members and voters at once */
        {0x03, 0x07, 2}, /* removes a voter */
        {0x07, 0x0b, 2}, /* promotes a node that is no member */
        {0x07, 0x07, 1}, /* no majority */
        {0x07, 0x03, 3}, /* more than the voters */
        {0x07, 0x00, 0}, /* no voters */
        {0x0f, 0x00, 0}, /* the same, while adding a member */
        {0x87, 0x07, 2}, /* an eighth index */
    };
    for (size_t i = 0; i < sizeof invalid / sizeof *invalid; i++)
        assert_int_equal(request(*state, invalid[i][0], invalid[i][1], invalid[i][2]),
                         WIRE_MEMBERS_INVALID);
}

static void a_new_voter_must_have_recovered(void **state) {
    struct cluster *c = *state;
    change(c, 0x1f, 0x07, 2);
    start(c, 3);
    run(c, SECOND);
    assert_int_equal(request(c, 0x1f, 0x1f, 3), WIRE_MEMBERS_UNRECOVERED);
    assert_int_equal(c->verdict.peer, 0x10);
    start(c, 4);
    run(c, SECOND);
    change(c, 0x1f, 0x1f, 3);
    assert_int_equal(facts(c, 4).committed_members.generation, 3); /* add, joint, final */
}

static void register_node_3(struct cluster *c, bool is_marked) {
    struct replica_event *event = &post(c, 0, REPLICA_EVENT_INCARNATIONS)->event;
    event->incarnations.newest[3] = 1;
    event->incarnations.removed = is_marked ? 0x08 : 0;
    deliver_all(c);
}

static void a_removed_node_does_not_vouch_for_its_index(void **state) {
    struct cluster *c = *state;
    add_two(c);
    change(c, 0x17, 0x07, 2);
    c->paused = 0x08;
    register_node_3(c, true);
    change(c, 0x1f, 0x07, 2);
    assert_int_equal(request(c, 0x1f, 0x1f, 3), WIRE_MEMBERS_UNRECOVERED);
    assert_int_equal(c->verdict.peer, 0x08);
}

static void a_member_whose_mark_etcd_has_lost_is_accepted(void **state) {
    struct cluster *c = *state;
    add_two(c);
    change(c, 0x17, 0x07, 2);
    register_node_3(c, true);
    register_node_3(c, false);
    const uint64_t heard_ns = facts(c, 0).peer_heard_ns[3];
    run(c, 300 * MS);
    assert_int_equal(facts(c, 0).peer_heard_ns[3], heard_ns);

    change(c, 0x1f, 0x07, 2);
    run(c, SECOND);
    change(c, 0x1f, 0x1f, 3);
}

static void a_new_voter_must_respond(void **state) {
    struct cluster *c = *state;
    add_two(c);
    c->paused = 0x08;
    run(c, 1500 * MS);
    assert_int_equal(request(c, 0x1f, 0x1f, 3), WIRE_MEMBERS_UNRECOVERED);
    assert_int_equal(c->verdict.peer, 0x08);
}

static void a_new_voter_must_keep_up(void **state) {
    struct cluster *c = *state;
    add_two(c);
    c->stalled = 0x08;
    run(c, 1500 * MS);
    assert_int_equal(request(c, 0x1f, 0x1f, 3), WIRE_MEMBERS_LAGS);
    assert_int_equal(c->verdict.peer, 0x08);
    assert_in_range(facts(c, 0).peer_lag_ns[3], SECOND, 1600 * MS);
    c->stalled = 0;
    run(c, 100 * MS);
    change(c, 0x1f, 0x1f, 3);
}

static void a_new_voter_must_not_have_diverged(void **state) {
    struct cluster *c = *state;
    add_two(c);
    c->diverged = 0x10;
    run(c, 500 * MS);
    assert_int_equal(facts(c, 4).role, REPLICA_ROLE_QUARANTINED);
    assert_int_equal(request(c, 0x1f, 0x1f, 3), WIRE_MEMBERS_DIVERGED);
    assert_int_equal(c->verdict.peer, 0x10);
}

static void non_voters_quarantine_no_voter(void **state) {
    struct cluster *c = *state;
    add_two(c);
    c->diverged = 0x18;
    run(c, 500 * MS);
    assert_int_equal(facts(c, 0).differing, 0x18);
    assert_int_equal(facts(c, 0).role, REPLICA_ROLE_LEADER);
}

static void a_quorum_of_the_new_voters_must_respond(void **state) {
    struct cluster *c = *state;
    c->paused = 0x04;
    run(c, 300 * MS);
    assert_int_equal(request(c, 0x07, 0x07, 3), WIRE_MEMBERS_SILENT);
    assert_int_equal(c->verdict.peer, 0x04);
    change(c, 0x07, 0x03, 2);
}

static void the_leader_is_removed_only_after_it_has_handed_over(void **state) {
    struct cluster *c = *state;
    add_two(c);
    c->handovers_lost = true;
    change(c, 0x1f, 0x18, 2);
    assert_int_equal(request(c, 0x18, 0x18, 2), WIRE_MEMBERS_IS_LEADER);
    assert_int_equal(c->verdict.peer, 0x01);
    c->handovers_lost = false;
    run(c, 300 * MS);
    assert_in_range(leader(c), 3, 4);
    change(c, 0x18, 0x18, 2);
}

/* ---- the ring, which is 0, 2, 1 and then 3, 4 ---- */

static void assert_distances(const struct cluster *c, const uint8_t expected[NODES]) {
    for (uint8_t i = 0; i < NODES; i++)
        if (expected[i])
            assert_int_equal(facts(c, i).ring_distance, expected[i]);
}

static void the_ring_has_only_voters_and_the_preferred_zone_first(void **state) {
    struct cluster *c = *state;
    add_two(c);
    prefer(c, 0x18);
    assert_distances(c, (uint8_t[]){3, 2, 1, 0, 0});
    change(c, 0x1f, 0x1f, 3);
    assert_distances(c, (uint8_t[]){5, 4, 3, 1, 2});
    prefer(c, 0);
    assert_distances(c, (uint8_t[]){5, 2, 1, 3, 4});
    prefer(c, 0x13); /* the last leader comes last, even if it is preferred */
    assert_distances(c, (uint8_t[]){5, 1, 3, 4, 2});
    c->paused = 0x01;
    run(c, 500 * MS);
    assert_int_equal(leader(c), 1);
}

/* ---- the preferred zone ---- */

static void leadership_moves_once_the_zone_has_kept_up_for_10_s(void **state) {
    struct cluster *c = *state;
    prefer(c, 0x02);
    run(c, 5 * SECOND);
    c->stalled = 0x02; /* the 10 s start again */
    run(c, 2 * SECOND);
    c->stalled = 0;
    run(c, 9500 * MS);
    assert_int_equal(c->handovers, 0);
    run(c, SECOND);
    assert_int_equal(leader(c), 1);
    assert_int_equal(c->handovers, 1);
}

static void leadership_stays_in_the_zone_and_ignores_non_voters(void **state) {
    struct cluster *c = *state;
    add_two(c);
    prefer(c, 0x03);
    run(c, 12 * SECOND);
    prefer(c, 0x08);
    run(c, 12 * SECOND);
    assert_int_equal(c->handovers, 0);
}

static void a_failed_transfer_is_retried_once_a_minute(void **state) {
    struct cluster *c = *state;
    c->handovers_lost = true;
    prefer(c, 0x04);
    run(c, 69 * SECOND);
    assert_int_equal(c->handovers, 1);
    c->handovers_lost = false;
    run(c, 2 * SECOND);
    assert_int_equal(c->handovers, 2);
    assert_int_equal(leader(c), 2);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, found_newest, destroy)

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(an_older_level_refuses_changes, found, destroy),
        TEST(only_the_leader_accepts_and_only_its_generation),
        TEST(one_change_runs_at_a_time),
        TEST(invalid_changes_are_refused),
        TEST(a_new_voter_must_have_recovered),
        TEST(a_removed_node_does_not_vouch_for_its_index),
        TEST(a_member_whose_mark_etcd_has_lost_is_accepted),
        TEST(a_new_voter_must_respond),
        TEST(a_new_voter_must_keep_up),
        TEST(a_new_voter_must_not_have_diverged),
        TEST(non_voters_quarantine_no_voter),
        TEST(a_quorum_of_the_new_voters_must_respond),
        TEST(the_leader_is_removed_only_after_it_has_handed_over),
        TEST(the_ring_has_only_voters_and_the_preferred_zone_first),
        TEST(leadership_moves_once_the_zone_has_kept_up_for_10_s),
        TEST(leadership_stays_in_the_zone_and_ignores_non_voters),
        TEST(a_failed_transfer_is_retried_once_a_minute),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
