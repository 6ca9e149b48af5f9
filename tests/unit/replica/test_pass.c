/* Bodies that come to the leader alone go on with its proposal, and a follower tells their results: node 1 of
 * three leads, or follows. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "follower.h"

#define TERM 100
#define RANGE 5
#define OWNER 77
#define SEEN_MAX 256
/* The state that it begins with, the epoch that opens the range, the first of its own, and those behind */
enum { RESTORED_SEQ = 1, OPEN_SEQ, LED_SEQ, NEXT_SEQ, LAST_SEQ };

struct seen { /* a frame to a node */
    uint8_t peer, kind, flags;
    uint64_t id, owner; /* BODY */
};

struct world {
    struct follower node;
    uint64_t seq; /* of the log's end, as the test knows it */
    struct wire_hash previous;
    struct seen seen[SEEN_MAX];
    uint32_t seen_count, fetches;
    uint64_t acknowledged;
    uint32_t answers; /* ACK frames */
    uint32_t offered; /* what its gateway was told last; 2: nothing */
    uint8_t vector_flags;
    uint32_t slot, urgent_bodies;
    uint64_t delivered; /* the last epoch, */
    uint8_t teller;     /* and who tells its results */
};

static void see(void *context, const struct replica_action *a) {
    struct world *w = context;
    if (a->kind == REPLICA_ACTION_RANGE_PROGRESS) {
        w->offered = a->outcome;
        w->vector_flags = a->frame_flags;
    }
    w->urgent_bodies += a->kind == REPLICA_ACTION_APPEND_BODY && a->outcome;
    w->fetches += a->kind == REPLICA_ACTION_SEND && a->frame_kind == WIRE_FETCH;
    if (a->kind == REPLICA_ACTION_SEND && a->frame_kind == WIRE_ACK) {
        w->acknowledged = ((const struct wire_ack *)(const void *)a->payload)->seq;
        w->answers++;
    }
    if (a->kind == REPLICA_ACTION_DELIVER) {
        w->delivered = a->seq;
        w->teller = a->peer;
    }
    bool body = a->kind == REPLICA_ACTION_SEND_BODY;
    if (!body && (a->kind != REPLICA_ACTION_SEND || a->frame_kind != WIRE_PROPOSE))
        return;
    assert_true(w->seen_count < SEEN_MAX);
    assert_int_equal(a->stage, WIRE_STAGE_GOSSIP); /* both by one port, so in one packet */
    w->seen[w->seen_count++] =
        (struct seen){a->peer, body ? WIRE_BODY : WIRE_PROPOSE, a->frame_flags, a->id, a->owner};
}

/* The next epoch of node 0: opens the range, or orders the body at `offset`. */
static void propose_with(struct world *w, bool open, uint32_t offset, uint8_t flags) {
    const struct follower_epoch epoch = {.term = TERM,
                                         .commit_seq = w->seq,
                                         .range = RANGE,
                                         .owner = open ? OWNER : 0,
                                         .id = wire_tx_id(RANGE, offset),
                                         .digest_low = 1000 + offset,
                                         .flags = flags};
    follower_propose(&w->node, &epoch, &w->seq, &w->previous);
}

static void propose(struct world *w, bool open, uint32_t offset) {
    propose_with(w, open, offset, 0);
}

static void body(struct world *w, uint32_t offset, uint8_t peer, uint64_t owner, bool alone) {
    struct replica_event event = {.kind = REPLICA_EVENT_BODY};
    event.body = (struct replica_event_body){.id = wire_tx_id(RANGE, offset),
                                             .digest = {1000 + offset, 0},
                                             .slot = w->slot++,
                                             .owner = owner,
                                             .peer = peer,
                                             .alone = alone};
    follower_step(&w->node, &event);
}

static void follow(struct world *w, uint32_t level) {
    struct replica_config config = follower_config();
    config.epoch_cap = 256;
    memset(w, 0, sizeof *w);
    w->node = (struct follower){.now_ns = MS, .see = see, .context = w};
    follower_open(&w->node, &config, TERM);
    struct replica_event restored = {.kind = REPLICA_EVENT_RESTORED};
    restored.restored.seq = w->seq = w->node.executed_seq = RESTORED_SEQ;
    restored.restored.level = level;
    follower_step(&w->node, &restored);
    propose(w, true, 0);
    follower_run(&w->node, US);
    assert_int_equal(w->acknowledged, OPEN_SEQ);
}

static void acknowledge(struct world *w, uint64_t seq) {
    struct wire_ack ack = {TERM + 1, seq, seq};
    follower_hear(&w->node, 2, WIRE_ACK, 0, &ack, sizeof ack);
    follower_run(&w->node, US);
}

/* Leads with an open range and an epoch of its own that is committed. */
static void lead(struct world *w, uint32_t level) {
    follow(w, level);
    follower_take_over(&w->node, TERM + 1, OPEN_SEQ, &w->previous, OPEN_SEQ);
    acknowledge(w, w->seq = LED_SEQ);
    w->seen_count = 0;
}

static uint32_t count(const struct world *w, uint8_t peer, uint8_t kind) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < w->seen_count; i++)
        count += w->seen[i].peer == peer && w->seen[i].kind == kind;
    return count;
}

static void a_body_that_came_alone_goes_in_front_of_its_epoch(void **state) {
    (void)state;
    static struct world w;
    lead(&w, 6);
    body(&w, 0, REPLICA_NODE_NONE, OWNER, true);
    follower_run(&w.node, US);
    assert_int_equal(w.seen_count, 4);
    for (uint32_t i = 0; i < 4; i += 2) {
        assert_int_equal(w.seen[i].kind, WIRE_BODY);
        assert_int_equal(w.seen[i].id, wire_tx_id(RANGE, 0));
        assert_int_equal(w.seen[i].owner,
                         OWNER); /* no epoch names it there: it counts on his word */
        assert_int_equal(w.seen[i + 1].kind, WIRE_PROPOSE);
        assert_int_equal(w.seen[i].peer, w.seen[i + 1].peer);
    }
    assert_int_not_equal(w.seen[0].peer, w.seen[2].peer);
    follower_close(&w.node);
}

static void what_everybody_gets_from_its_gateway_is_not_passed_on(void **state) {
    (void)state;
    static struct world w;
    lead(&w, 6);
    body(&w, 0, REPLICA_NODE_NONE, OWNER, false);
    body(&w, 1, REPLICA_NODE_NONE, OWNER, true);
    body(&w, 2, REPLICA_NODE_NONE, OWNER, false);
    follower_run(&w.node, US);
    assert_int_equal(w.seen_count, 4);
    assert_int_equal(w.seen[0].id, wire_tx_id(RANGE, 1));
    assert_int_equal(w.seen[2].id, wire_tx_id(RANGE, 1));
    follower_close(&w.node);
}

static void a_repeat_has_it_again_until_the_epoch_is_committed(void **state) {
    (void)state;
    static struct world w;
    lead(&w, 6);
    body(&w, 0, REPLICA_NODE_NONE, OWNER, true);
    follower_run(&w.node, US);
    w.seen_count = 0;
    follower_run(&w.node, MS);
    assert_int_equal(count(&w, 0, WIRE_BODY), 1);
    assert_int_equal(count(&w, 2, WIRE_BODY), 1);
    acknowledge(&w, NEXT_SEQ);
    w.seen_count = 0;
    for (int i = 0; i < 20; i++)
        follower_run(&w.node, MS);
    assert_true(count(&w, 0, WIRE_PROPOSE) > 0); /* it has not answered */
    assert_int_equal(count(&w, 0, WIRE_BODY), 0);
    follower_close(&w.node);
}

/* Its disk is slow, or what it lacks is asked for. */
static void who_has_answered_gets_no_body_again(void **state) {
    (void)state;
    static struct world w;
    lead(&w, 6);
    body(&w, 0, REPLICA_NODE_NONE, OWNER, true);
    follower_run(&w.node, US);
    follower_run(&w.node, US);
    acknowledge(&w, LED_SEQ); /* node 2, once more */
    w.seen_count = 0;
    for (int i = 0; i < 20; i++)
        follower_run(&w.node, MS);
    assert_true(count(&w, 2, WIRE_PROPOSE) > 0);
    assert_int_equal(count(&w, 2, WIRE_BODY), 0);
    assert_true(count(&w, 0, WIRE_BODY) > 0);
    follower_close(&w.node);
}

/* Else the more there is to pass on the slower it gets. */
static void who_commits_slowly_wants_bodies_sent_to_all(void **state) {
    (void)state;
    static struct world w;
    struct replica_config config = follower_config();
    lead(&w, 6);
    for (uint32_t offset = 0; offset < config.epochs_in_flight; offset++) {
        w.offered = 2;
        for (int i = 0; i < 12; i++)
            acknowledge(&w, LED_SEQ), follower_run(&w.node, MS); /* and nothing later */
        if (offset > 0)
            assert_int_equal(w.offered, 2 * offset <= config.epochs_in_flight);
        body(&w, offset, REPLICA_NODE_NONE, OWNER, true);
        follower_run(&w.node, US);
    }
    assert_int_equal(w.offered, 0);
    follower_close(&w.node);
}

static void who_leads_under_load_wants_bodies_sent_to_all(void **state) {
    (void)state;
    static struct world w;
    lead(&w, 6);
    w.offered = 2;
    body(&w, 0, REPLICA_NODE_NONE, OWNER, true);
    for (int i = 0; i < 15; i++)
        acknowledge(&w, NEXT_SEQ), follower_run(&w.node, MS);
    assert_int_equal(w.offered, 1);
    w.seen_count = 0;
    for (uint32_t offset = 1; offset < 161; offset++)
        body(&w, offset, REPLICA_NODE_NONE, OWNER, true);
    follower_run(&w.node, US);
    assert_int_equal(count(&w, 0, WIRE_PROPOSE), 1);
    assert_int_equal(count(&w, 0, WIRE_BODY), 0); /* they are asked for */
    w.offered = 2;
    for (int i = 0; i < 8; i++)
        acknowledge(&w, LAST_SEQ), follower_run(&w.node, MS);
    assert_int_equal(w.offered, 0);
    for (int i = 0; i < 100; i++)
        acknowledge(&w, LAST_SEQ), follower_run(&w.node, MS);
    assert_int_equal(w.offered, 1);
    follower_close(&w.node);
}

static void nothing_is_offered_below_level_6(void **state) {
    (void)state;
    static struct world w;
    lead(&w, 5);
    w.offered = 2;
    body(&w, 0, REPLICA_NODE_NONE, OWNER, false);
    for (int i = 0; i < 15; i++)
        acknowledge(&w, NEXT_SEQ), follower_run(&w.node, MS);
    assert_int_equal(w.offered, 0);
    follower_close(&w.node);
}

static void gateways_may_fold_from_level_7_on(void **state) {
    (void)state;
    static struct world w;
    for (uint32_t level = 6; level <= 7; level++) {
        lead(&w, level);
        w.vector_flags = UINT8_MAX;
        body(&w, 0, REPLICA_NODE_NONE, OWNER, false);
        for (int i = 0; i < 15; i++)
            acknowledge(&w, NEXT_SEQ), follower_run(&w.node, MS);
        assert_int_equal(w.vector_flags & WIRE_VECTOR_FOLDS, level == 7 ? WIRE_VECTOR_FOLDS : 0);
        follower_close(&w.node);
    }
}

/* As the first release does, too. */
static void a_follower_acknowledges_what_came_in_one_packet(void **state) {
    (void)state;
    static struct world w;
    follow(&w, 6);
    body(&w, 0, 0, OWNER, false);
    propose(&w, false, 0);
    follower_run(&w.node, 0);
    assert_int_equal(w.acknowledged, LED_SEQ);
    for (int i = 0; i < 5; i++)
        follower_run(&w.node, MS);
    assert_int_equal(w.fetches, 0);
    follower_close(&w.node);
}

static void a_follower_asks_for_what_did_not_come(void **state) {
    (void)state;
    static struct world w;
    follow(&w, 6);
    propose(&w, false, 0);
    follower_run(&w.node, 0);
    assert_int_equal(w.acknowledged, OPEN_SEQ);
    for (int i = 0; i < 5 && !w.fetches; i++)
        follower_run(&w.node, MS);
    assert_int_equal(w.fetches, 1);
    body(&w, 0, 0, 0, false);
    follower_run(&w.node, US);
    assert_int_equal(w.acknowledged, LED_SEQ);
    follower_close(&w.node);
}

static void end_the_sync(struct world *w) {
    struct replica_facts facts;
    replica_facts(w->node.replica, &facts);
    struct replica_event stable = {.kind = REPLICA_EVENT_STABLE};
    stable.stable.position = facts.append_position;
    follower_step(&w->node, &stable);
    follower_run(&w->node, US);
}

static void a_follower_on_disk_answers_after_its_sync_or_a_repeat(void **state) {
    (void)state;
    static struct world w;
    struct replica_config config = follower_config();
    config.durable = true;
    w.node = (struct follower){.now_ns = MS, .see = see, .context = &w};
    follower_open(&w.node, &config, TERM);
    propose(&w, true, 0);
    follower_run(&w.node, US);
    end_the_sync(&w);
    assert_int_equal(w.acknowledged, 1);

    struct wire_hash previous = w.previous;
    w.answers = 0;
    body(&w, 0, 0, OWNER, false);
    propose(&w, false, 0);
    follower_run(&w.node, US);
    assert_int_equal(w.answers, 0);
    w.seq--;
    w.previous = previous;
    propose(&w, false, 0);
    follower_run(&w.node, US);
    assert_int_equal(w.answers, 1);
    assert_int_equal(w.acknowledged, 1);
    end_the_sync(&w);
    assert_int_equal(w.acknowledged, 2);

    /* Only a body that arrives after its epoch must start a sync by itself. */
    assert_int_equal(w.urgent_bodies, 0);
    propose(&w, false, 1);
    follower_run(&w.node, US);
    body(&w, 1, REPLICA_NODE_NONE, OWNER, false);
    assert_int_equal(w.urgent_bodies, 1);
    follower_close(&w.node);
}

/* Of the proposals seen last: the only one who is to tell the results; REPLICA_NODE_NONE: nobody. */
static uint8_t told_to_tell(struct world *w) {
    uint8_t found = REPLICA_NODE_NONE;
    for (uint32_t i = 0; i < w->seen_count; i++)
        if (w->seen[i].kind == WIRE_PROPOSE && w->seen[i].flags & WIRE_PROPOSE_TELL) {
            assert_int_equal(found, REPLICA_NODE_NONE);
            found = w->seen[i].peer;
        }
    w->seen_count = 0;
    return found;
}

static void who_answers_the_leader_tells_the_result_of_what_came_alone(void **state) {
    (void)state;
    static struct world w;
    for (uint32_t level = 6; level <= 7; level++) {
        lead(&w, level);
        body(&w, 0, REPLICA_NODE_NONE, OWNER, true);
        follower_run(&w.node, US);
        assert_int_equal(told_to_tell(&w), level == 7 ? 2 : REPLICA_NODE_NONE);
        acknowledge(&w, NEXT_SEQ);
        assert_int_equal(w.delivered, NEXT_SEQ);
        assert_int_equal(w.teller, level == 7 ? 2 : REPLICA_NODE_NONE);
        body(&w, 1, REPLICA_NODE_NONE, OWNER, false);
        follower_run(&w.node, US);
        assert_int_equal(told_to_tell(&w), REPLICA_NODE_NONE);
        acknowledge(&w, LAST_SEQ);
        assert_int_equal(w.teller, REPLICA_NODE_NONE);
        follower_close(&w.node);
    }
}

/* One transaction that node 2 tells and acknowledges. */
static void transact_with_node_2(struct world *w, uint32_t offset) {
    body(w, offset, REPLICA_NODE_NONE, OWNER, true);
    follower_run(&w->node, US);
    acknowledge(w, NEXT_SEQ + offset);
    assert_int_equal(w->delivered, NEXT_SEQ + offset);
}

static void the_other_follower_gets_some_epochs_at_once_and_their_bodies(void **state) {
    (void)state;
    static struct world w;
    lead(&w, 7);
    uint64_t began_ns = w.node.now_ns;
    for (uint32_t offset = 0; offset < 3; offset++)
        transact_with_node_2(&w, offset);
    assert_int_equal(count(&w, 2, WIRE_PROPOSE), 3);
    assert_int_equal(count(&w, 0, WIRE_PROPOSE), 0);
    assert_true(replica_next_deadline_ns(w.node.replica) <= began_ns + 151 * US);
    follower_run(&w.node, 150 * US);
    assert_int_equal(count(&w, 0, WIRE_PROPOSE), 3);
    assert_int_equal(count(&w, 0, WIRE_BODY), 3); /* though they are committed */
    follower_close(&w.node);
}

static void an_epoch_that_nobody_tells_ends_the_wait(void **state) {
    (void)state;
    static struct world w;
    lead(&w, 7);
    transact_with_node_2(&w, 0);
    assert_int_equal(count(&w, 0, WIRE_PROPOSE), 0);
    body(&w, 1, REPLICA_NODE_NONE, OWNER, false);
    follower_run(&w.node, US);
    assert_int_equal(count(&w, 0, WIRE_PROPOSE), 2);
    follower_close(&w.node);
}

/* In quarantine, for example. */
static void who_does_not_execute_tells_no_results(void **state) {
    (void)state;
    static struct world w;
    lead(&w, 7);
    for (int i = 0; i < 3; i++) {
        for (int ms = 0; ms < 120; ms++)
            acknowledge(&w, LED_SEQ + (uint64_t)i), follower_run(&w.node, MS);
        w.seen_count = 0;
        body(&w, (uint32_t)i, REPLICA_NODE_NONE, OWNER, true);
        follower_run(&w.node, US);
        acknowledge(&w, NEXT_SEQ + (uint64_t)i);
        assert_int_equal(told_to_tell(&w), i < 1 ? 2 : REPLICA_NODE_NONE);
    }
    struct wire_vector vector = {.commit_seq = LAST_SEQ + 1, .exec_seq = LAST_SEQ + 1};
    follower_hear(&w.node, 2, WIRE_VECTOR, 0, &vector, sizeof vector);
    body(&w, 3, REPLICA_NODE_NONE, OWNER, true);
    follower_run(&w.node, US);
    assert_int_equal(told_to_tell(&w), 2);
    follower_close(&w.node);
}

static void who_is_to_tell_knows_that_it_is_committed(void **state) {
    (void)state;
    static struct world w;
    follow(&w, 7);
    body(&w, 0, 0, OWNER, false);
    propose(&w, false, 0);
    follower_run(&w.node, 0);
    assert_int_equal(w.delivered, OPEN_SEQ); /* of this one it was told nothing */
    propose_with(&w, false, 1, WIRE_PROPOSE_TELL);
    follower_run(&w.node, 0);
    assert_int_equal(w.delivered, LED_SEQ); /* but does not hold it */
    body(&w, 1, 0, OWNER, false);
    follower_run(&w.node, 0);
    assert_int_equal(w.delivered, NEXT_SEQ);
    assert_int_equal(w.teller, 1);
    follower_close(&w.node);
}

static void a_restarted_leader_no_longer_counts_as_holding_an_epoch(void **state) {
    (void)state;
    static struct world w;
    follow(&w, 7);
    propose_with(&w, false, 0, WIRE_PROPOSE_TELL);
    follower_run(&w.node, 0);
    const uint64_t newest[WIRE_NODES_MAX] = {2, 1, 1};
    struct replica_event restarted = {.kind = REPLICA_EVENT_INCARNATIONS};
    memcpy(restarted.incarnations.newest, newest, sizeof newest);
    follower_step(&w.node, &restarted);
    body(&w, 0, 2, OWNER, false);
    follower_run(&w.node, 0);
    assert_int_equal(w.acknowledged, LED_SEQ);
    assert_int_equal(w.delivered, OPEN_SEQ);
    follower_close(&w.node);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_body_that_came_alone_goes_in_front_of_its_epoch),
        cmocka_unit_test(what_everybody_gets_from_its_gateway_is_not_passed_on),
        cmocka_unit_test(a_repeat_has_it_again_until_the_epoch_is_committed),
        cmocka_unit_test(who_has_answered_gets_no_body_again),
        cmocka_unit_test(who_commits_slowly_wants_bodies_sent_to_all),
        cmocka_unit_test(who_leads_under_load_wants_bodies_sent_to_all),
        cmocka_unit_test(nothing_is_offered_below_level_6),
        cmocka_unit_test(gateways_may_fold_from_level_7_on),
        cmocka_unit_test(a_follower_acknowledges_what_came_in_one_packet),
        cmocka_unit_test(a_follower_asks_for_what_did_not_come),
        cmocka_unit_test(a_follower_on_disk_answers_after_its_sync_or_a_repeat),
        cmocka_unit_test(who_answers_the_leader_tells_the_result_of_what_came_alone),
        cmocka_unit_test(the_other_follower_gets_some_epochs_at_once_and_their_bodies),
        cmocka_unit_test(an_epoch_that_nobody_tells_ends_the_wait),
        cmocka_unit_test(who_does_not_execute_tells_no_results),
        cmocka_unit_test(who_is_to_tell_knows_that_it_is_committed),
        cmocka_unit_test(a_restarted_leader_no_longer_counts_as_holding_an_epoch),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
