/* The state has something to do by itself at a logical time (durable calls): the leader proposes an
 * epoch then, and not more often than needed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "follower.h"
#include "proto/wire_orders.h"

#define NOW_US UINT64_C(1800000000000000)
#define HOUR_US UINT64_C(3600000000)

static void see(void *context, const struct replica_action *action) {
    (void)context, (void)action;
}

static uint64_t time_us(const struct follower *f) {
    struct replica_facts facts;
    replica_facts(f->replica, &facts);
    return facts.logical_time_us;
}

/* A cluster of this node alone, with a state of that level whose next work is at `due_us`. */
static void lead(struct follower *f, uint32_t level, uint64_t restored_us, uint64_t due_us) {
    struct replica_config config = follower_config();
    config.index = 0;
    config.node_count = config.quorum = 1;
    config.idle_epoch_ns = 0;
    *f = (struct follower){.now_ns = MS, .see = see, .wall_ahead_us = NOW_US};
    follower_open(f, &config, 0);
    struct replica_event restored = {.kind = REPLICA_EVENT_RESTORED};
    restored.restored.seq = f->executed_seq = 7;
    restored.restored.logical_time_us = restored_us;
    restored.restored.level = level;
    restored.restored.keys_held = f->keys_held = true;
    restored.restored.due_us = f->due_us = due_us;
    follower_step(f, &restored);
    struct replica_event won = {.kind = REPLICA_EVENT_CAMPAIGN_RESULT};
    won.campaign.revision = won.campaign.term = 3;
    won.campaign.token = 9;
    won.campaign.won = true;
    follower_step(f, &won);
    follower_run(f, US);
    assert_true(replica_leads(f->replica));
    assert_int_equal(f->executed_seq, 8); /* the first of its term */
}

/* Passes as often as the replica wants them, as the shell does. */
static void run_until(struct follower *f, uint64_t end_us) {
    while (f->now_ns / 1000 + f->wall_ahead_us < end_us) {
        uint64_t at_ns = replica_due_ns(f->replica), most_ns = f->now_ns + 5 * MS;
        assert_true(at_ns > f->now_ns);
        follower_run(f, (at_ns < most_ns ? at_ns : most_ns) - f->now_ns);
    }
}

static void an_epoch_comes_when_it_is_due(void **state) {
    (void)state;
    static struct follower f;
    uint64_t due_us = NOW_US + 3000000;
    lead(&f, level_of(FEATURE_DURABLE_CALLS), NOW_US, due_us);
    run_until(&f, due_us - 10000);
    assert_int_equal(f.executed_seq, 8);
    f.due_us = UINT64_MAX; /* that epoch does it */
    run_until(&f, due_us + 10000);
    assert_int_equal(f.executed_seq, 9);
    assert_in_range(time_us(&f), due_us, due_us + 1000);
    run_until(&f, due_us + 5000000);
    assert_int_equal(f.executed_seq, 9);
    follower_close(&f);
}

static void what_one_epoch_does_not_end_the_next_ones_do(void **state) {
    (void)state;
    static struct follower f;
    lead(&f, level_of(FEATURE_DURABLE_CALLS), NOW_US, NOW_US + 1);
    for (uint32_t i = 0; i < 20; i++) {
        uint64_t before = f.executed_seq;
        follower_run(&f, US);
        assert_true(f.executed_seq > before);
    }
    follower_close(&f);
}

static void one_epoch_on_its_way_is_enough(void **state) {
    (void)state;
    static struct follower f;
    lead(&f, level_of(FEATURE_DURABLE_CALLS), NOW_US, NOW_US + 1);
    follower_tick(&f, US); /* proposed, and not executed yet */
    struct replica_facts facts;
    replica_facts(f.replica, &facts);
    uint64_t last_seq = facts.last_seq;
    assert_true(last_seq > f.executed_seq);
    for (uint32_t i = 0; i < 20; i++)
        follower_tick(&f, MS);
    replica_facts(f.replica, &facts);
    assert_int_equal(facts.last_seq, last_seq);
    follower_close(&f);
}

static void older_levels_have_no_such_epochs(void **state) {
    (void)state;
    static struct follower f;
    lead(&f, level_of(FEATURE_DURABLE_CALLS) - 1, NOW_US, NOW_US + 1);
    run_until(&f, NOW_US + 5000000);
    assert_int_equal(f.executed_seq, 8);
    follower_close(&f);
}

/* The state knows how much of its time the cluster was off. */
static void after_an_outage_time_is_right_at_once(void **state) {
    (void)state;
    static struct follower f;
    lead(&f, level_of(FEATURE_DURABLE_CALLS), NOW_US - HOUR_US, NOW_US - HOUR_US / 2);
    assert_in_range(time_us(&f), NOW_US - 1000, NOW_US + 1000000);
    follower_close(&f);
    lead(&f, level_of(FEATURE_DURABLE_CALLS) - 1, NOW_US - HOUR_US, UINT64_MAX);
    assert_in_range(time_us(&f), NOW_US - HOUR_US, NOW_US - HOUR_US + 1000000);
    follower_close(&f);
}

/* Longer gaps the state takes for an outage, in which limits of waits stand still. */
static void while_something_waits_epochs_go_on(void **state) {
    (void)state;
    static struct follower f;
    lead(&f, level_of(FEATURE_DURABLE_CALLS), NOW_US, NOW_US + HOUR_US);
    run_until(&f, NOW_US + 65000000);
    assert_in_range(f.executed_seq, 8 + 6, 8 + 7);
    follower_close(&f);
}

static void order_secret(struct follower *f) {
    const struct wire_order_secret order = {.head = {.kind = WIRE_ORDER_SECRET}, .key = {1}};
    struct replica_event event = {.kind = REPLICA_EVENT_ORDER};
    event.order.bytes = (const uint8_t *)&order;
    event.order.length_bytes = sizeof order;
    follower_step(f, &event);
    follower_run(f, US);
}

static void a_leader_wants_a_secret_at_once_and_hourly(void **state) {
    (void)state;
    static struct follower f;
    lead(&f, level_of(FEATURE_SECURE_RANDOM) - 1, NOW_US, UINT64_MAX);
    assert_false(replica_wants_secret(f.replica));
    order_secret(&f);
    assert_int_equal(f.executed_seq, 8);
    follower_close(&f);

    lead(&f, level_of(FEATURE_SECURE_RANDOM), NOW_US, UINT64_MAX);
    for (uint64_t seq = 9; seq < 12; seq++) {
        assert_true(replica_wants_secret(f.replica));
        order_secret(&f);
        assert_int_equal(f.executed_seq, seq);
        follower_run(&f, HOUR_US * US - MS);
        assert_false(replica_wants_secret(f.replica));
        follower_run(&f, MS);
    }
    follower_close(&f);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_epoch_comes_when_it_is_due),
        cmocka_unit_test(a_leader_wants_a_secret_at_once_and_hourly),
        cmocka_unit_test(what_one_epoch_does_not_end_the_next_ones_do),
        cmocka_unit_test(one_epoch_on_its_way_is_enough),
        cmocka_unit_test(older_levels_have_no_such_epochs),
        cmocka_unit_test(after_an_outage_time_is_right_at_once),
        cmocka_unit_test(while_something_waits_epochs_go_on),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
