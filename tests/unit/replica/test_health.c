/* What the simulator's health seeds do not reach: older levels, the preferred zone and pauses of the
 * process. Node 1 of three leads. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "follower.h"

#define TERM 101
#define STEP_NS (2 * MS)

static struct world {
    struct follower node;
    uint64_t appended;
    bool disk_hangs, etcd_away, peers_silent;
    uint8_t pong_flags[3];
    uint32_t handovers;
    uint8_t successor, own_pong_flags;
} w;

static void see(void *context, const struct replica_action *a) {
    (void)context;
    if (a->kind >= REPLICA_ACTION_APPEND_PROMISE && a->kind <= REPLICA_ACTION_APPEND_COMMIT)
        w.appended = a->position + 1;
    if (a->kind == REPLICA_ACTION_SEND && a->frame_kind == WIRE_PONG)
        w.own_pong_flags = a->frame_flags;
    if (a->kind == REPLICA_ACTION_SEND && a->frame_kind == WIRE_HANDOVER) {
        w.handovers++;
        w.successor = a->peer;
    }
}

static struct replica_facts facts(void) {
    struct replica_facts f;
    replica_facts(w.node.replica, &f);
    return f;
}

/* A peer that has stored and executed everything. */
static void respond(uint8_t peer) {
    struct replica_facts f = facts();
    struct wire_ack ack = {TERM, f.last_seq, f.commit_seq};
    struct wire_vector vector = {
        .commit_seq = f.commit_seq, .exec_seq = f.exec_seq, .acknowledged_seq = f.last_seq};
    struct wire_pong pong = {.sent_ns = w.node.now_ns, .term = TERM};
    follower_hear(&w.node, peer, WIRE_ACK, 0, &ack, sizeof ack);
    follower_hear(&w.node, peer, WIRE_VECTOR, 0, &vector, sizeof vector);
    follower_hear(&w.node, peer, WIRE_PONG, w.pong_flags[peer], &pong, sizeof pong);
}

static void sync_disk(void) {
    follower_step(&w.node, &(struct replica_event){.kind = REPLICA_EVENT_STABLE,
                                                   .stable.position = w.appended});
}

static void run_ms(uint64_t ms) {
    for (uint64_t passed_ns = 0; passed_ns < ms * MS; passed_ns += STEP_NS) {
        if (!w.disk_hangs)
            sync_disk();
        if (!w.etcd_away)
            follower_step(&w.node, &(struct replica_event){.kind = REPLICA_EVENT_ETCD_LATENCY});
        for (uint8_t peer = 0; peer <= 2 && !w.peers_silent; peer += 2)
            respond(peer);
        follower_run(&w.node, STEP_NS);
    }
}

static void lead_at_level(uint32_t level) {
    struct replica_config config = follower_config();
    config.durable = true;
    config.idle_epoch_ns = 100 * MS;
    config.pass_interval_ns = STEP_NS;
    w = (struct world){.node = {.now_ns = MS, .see = see}};
    follower_open(&w.node, &config, TERM - 1);
    follower_step(&w.node, &(struct replica_event){.kind = REPLICA_EVENT_REPLAY_END});
    follower_step(&w.node,
                  &(struct replica_event){
                      .kind = REPLICA_EVENT_CAMPAIGN_RESULT,
                      .campaign = {.revision = TERM, .term = TERM, .token = 9, .won = true}});
    sync_disk();
    follower_run(&w.node, US);
    struct wire_promise promise = {
        .term = TERM, .token = 9, .promised_term = TERM, .incarnations = {1, 1, 1}};
    follower_hear(&w.node, 2, WIRE_PROMISE, 0, &promise, sizeof promise);
    follower_step(&w.node,
                  &(struct replica_event){.kind = REPLICA_EVENT_LEVEL, .level.newest = level});
    run_ms(2000);
    assert_true(replica_leads(w.node.replica));
    assert_int_equal(facts().level, level);
}

static int close_world(void **state) {
    (void)state;
    follower_close(&w.node);
    return 0;
}

static uint8_t own_pong_flags(void) {
    struct wire_ping ping = {0};
    follower_hear(&w.node, 0, WIRE_PING, 0, &ping, sizeof ping);
    return w.own_pong_flags;
}

static void a_handover_is_repeated_but_counted_once(void **state) {
    (void)state;
    lead_at_level(8);
    w.disk_hangs = true;
    run_ms(400);
    assert_int_equal(w.handovers, 0);
    run_ms(1600);
    assert_in_range(w.handovers, 2, 4);
    assert_int_equal(facts().handovers[HANDOVER_DISK], 1);
    assert_in_range(facts().journal_wait_ns, 1800 * MS, 2000 * MS);
    w.disk_hangs = false;
    run_ms(200);
    assert_int_equal(facts().journal_wait_ns, 0);
}

static void a_pause_of_the_process_is_not_blamed_on_the_disk(void **state) {
    (void)state;
    lead_at_level(9);
    w.disk_hangs = true;
    run_ms(200);
    follower_run(&w.node, 60000 * MS);
    assert_in_range(facts().journal_wait_ns, 1, 500 * MS);
    w.disk_hangs = false;
    run_ms(2000);
    assert_int_equal(w.handovers, 0);
}

static void below_level_9_nothing_is_said_or_believed_about_etcd(void **state) {
    (void)state;
    lead_at_level(8);
    w.etcd_away = true;
    run_ms(10000);
    assert_int_equal(w.handovers, 0);
    assert_false(own_pong_flags() & WIRE_PONG_NO_ETCD);
}

static void without_etcd_the_successor_is_a_node_that_has_it(void **state) {
    (void)state;
    lead_at_level(9);
    w.etcd_away = true;
    w.pong_flags[0] = WIRE_PONG_NO_ETCD;
    run_ms(6400);
    assert_int_equal(w.handovers, 1);
    assert_int_equal(w.successor, 2);
    assert_true(own_pong_flags() & WIRE_PONG_NO_ETCD);
}

static void the_preferred_zone_waits_for_a_fit_node(void **state) {
    (void)state;
    lead_at_level(9);
    follower_step(&w.node, &(struct replica_event){.kind = REPLICA_EVENT_PREFERRED, .nodes = 1});
    w.pong_flags[0] = WIRE_PONG_NO_ETCD;
    run_ms(12000);
    assert_int_equal(w.handovers, 0);
    follower_step(&w.node, &(struct replica_event){.kind = REPLICA_EVENT_HANDOVER});
    assert_int_equal(w.successor, 2);
    w.pong_flags[0] = 0;
    run_ms(11000);
    assert_int_equal(w.successor, 0);
}

static void lose_contact(void) {
    w.peers_silent = true;
    run_ms(4000);
    assert_false(replica_leads(w.node.replica));
    assert_true(facts().leader_wait_ns >= REPLICA_STALLED_NS);
    w.peers_silent = false;
}

static void a_term_is_resumed_only_without_etcd(void **state) {
    (void)state;
    lead_at_level(9);
    lose_contact();
    run_ms(1000);
    assert_false(replica_leads(w.node.replica));
    w.etcd_away = true;
    uint64_t commit_seq = facts().commit_seq;
    run_ms(4000);
    assert_true(replica_leads(w.node.replica));
    assert_int_equal(facts().promised_term, TERM);
    assert_true(facts().commit_seq > commit_seq);
    assert_int_equal(facts().leader_wait_ns, 0);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(a_handover_is_repeated_but_counted_once, close_world),
        cmocka_unit_test_teardown(a_pause_of_the_process_is_not_blamed_on_the_disk, close_world),
        cmocka_unit_test_teardown(below_level_9_nothing_is_said_or_believed_about_etcd,
                                  close_world),
        cmocka_unit_test_teardown(without_etcd_the_successor_is_a_node_that_has_it, close_world),
        cmocka_unit_test_teardown(the_preferred_zone_waits_for_a_fit_node, close_world),
        cmocka_unit_test_teardown(a_term_is_resumed_only_without_etcd, close_world),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
