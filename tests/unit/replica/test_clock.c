/* Logical time of a leader whose wall clock jumps, whose process stands still, or whose cluster was
 * off: no idempotency key is forgotten for it, and the time is right again once there is none. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "follower.h"

#define SECOND (1000 * MS)
#define DAYS_US (UINT64_C(3) * 86400 * 1000000)
#define NOW_US UINT64_C(1800000000000000)

static void see(void *context, const struct replica_action *action) {
    (void)context, (void)action;
}

static uint64_t time_us(const struct follower *f) {
    struct replica_facts facts;
    replica_facts(f->replica, &facts);
    return facts.logical_time_us;
}

static uint64_t wall_us(const struct follower *f) {
    return f->now_ns / 1000 + f->wall_ahead_us;
}

static void assert_near(uint64_t us, uint64_t expected_us) {
    assert_in_range(us, expected_us - 1500000, expected_us + 1500000);
}

/* An epoch each 100 ms. */
static void go_on(struct follower *f, uint64_t seconds) {
    for (uint64_t i = 0; i < seconds * 10; i++)
        follower_run(f, 100 * MS);
}

/* A cluster of this node alone; `restored_us`: its log's last logical time, 0: it is new. */
static void lead_idle(struct follower *f, uint64_t restored_us, bool keys_held, uint64_t idle_ns) {
    struct replica_config config = follower_config();
    config.index = 0;
    config.node_count = config.quorum = 1;
    config.idle_epoch_ns = idle_ns;
    *f = (struct follower){.now_ns = MS, .see = see, .wall_ahead_us = NOW_US};
    f->keys_held = keys_held;
    follower_open(f, &config, 0);
    if (restored_us) {
        struct replica_event event = {.kind = REPLICA_EVENT_RESTORED};
        event.restored.seq = f->executed_seq = 7;
        event.restored.logical_time_us = restored_us;
        event.restored.keys_held = keys_held;
        follower_step(f, &event);
    }
    struct replica_event won = {.kind = REPLICA_EVENT_CAMPAIGN_RESULT};
    won.campaign.revision = won.campaign.term = 3;
    won.campaign.token = 9;
    won.campaign.won = true;
    follower_step(f, &won);
    follower_run(f, US);
    assert_true(replica_leads(f->replica));
    go_on(f, 1);
}

static void lead(struct follower *f, uint64_t restored_us, bool keys_held) {
    lead_idle(f, restored_us, keys_held, 50 * MS);
}

static void a_new_cluster_begins_with_the_wall_clock(void **state) {
    (void)state;
    static struct follower f;
    lead(&f, 0, false);
    assert_near(time_us(&f), wall_us(&f));
    follower_close(&f);
}

static void after_days_off_keys_are_as_old_as_before(void **state) {
    (void)state;
    static struct follower f;
    lead(&f, NOW_US - DAYS_US, true);
    assert_near(time_us(&f), NOW_US - DAYS_US + SECOND / 1000);
    go_on(&f, 100);
    assert_near(time_us(&f), NOW_US - DAYS_US + 101 * SECOND / 1000);
    f.keys_held = false; /* the last one's span has ended */
    go_on(&f, 1);
    assert_near(time_us(&f), wall_us(&f));
    follower_close(&f);
}

static void after_days_off_time_is_right_at_once_without_keys(void **state) {
    (void)state;
    static struct follower f;
    lead(&f, NOW_US - DAYS_US, false);
    assert_near(time_us(&f), wall_us(&f));
    follower_close(&f);
}

static void a_jump_of_the_clock_forgets_no_key(void **state) {
    (void)state;
    static struct follower f;
    lead(&f, 0, true);
    uint64_t before_us = time_us(&f);
    f.wall_ahead_us += DAYS_US;
    go_on(&f, 100);
    assert_near(time_us(&f), before_us + 100 * SECOND / 1000);
    f.wall_ahead_us -= 2 * DAYS_US;
    go_on(&f, 100);
    assert_near(time_us(&f), before_us + 200 * SECOND / 1000);
    follower_close(&f);
}

/* It leaps when the clock's jump has lasted, not for one that is taken back. */
static void a_single_node_follows_a_clock_that_was_set(void **state) {
    (void)state;
    static struct follower f;
    lead(&f, 0, false);
    uint64_t before_us = time_us(&f);
    f.wall_ahead_us += DAYS_US;
    go_on(&f, 30);
    f.wall_ahead_us -= DAYS_US;
    go_on(&f, 100);
    assert_near(time_us(&f), before_us + 130 * SECOND / 1000);
    f.wall_ahead_us += DAYS_US;
    go_on(&f, 70);
    assert_near(time_us(&f), wall_us(&f));
    follower_close(&f);
}

/* The monotonic clock goes on while a process is stopped. */
static void a_process_that_stood_still_forgets_no_key(void **state) {
    (void)state;
    static struct follower f;
    lead(&f, 0, true);
    uint64_t before_us = time_us(&f);
    follower_run(&f, DAYS_US * 1000);
    go_on(&f, 10);
    assert_in_range(time_us(&f), before_us, before_us + 30 * SECOND / 1000);
    f.keys_held = false;
    go_on(&f, 1);
    assert_near(time_us(&f), wall_us(&f));
    follower_close(&f);
}

static struct time_facts time_facts(const struct follower *f) {
    struct replica_facts facts;
    replica_facts(f->replica, &facts);
    return facts.time;
}

static void open_at_level_9(struct follower *f) {
    struct replica_event level = {.kind = REPLICA_EVENT_LEVEL, .level.newest = 9};
    lead_idle(f, 0, false, 0);
    follower_step(f, &level);
    go_on(f, 2);
}

/* Its last epoch is older than the longest jump. */
static void an_idle_cluster_does_not_lag(void **state) {
    (void)state;
    static struct follower f;
    open_at_level_9(&f);
    uint64_t before_us = time_us(&f);
    while (wall_us(&f) < before_us + 3 * DAYS_US) {
        follower_run(&f, 5 * SECOND);
        assert_false(time_facts(&f).wrong || time_facts(&f).jump_waits);
    }
    assert_int_equal(time_us(&f), before_us);
    follower_close(&f);
}

static void a_jump_that_is_withdrawn_leaves_no_credit(void **state) {
    (void)state;
    static struct follower f;
    open_at_level_9(&f);
    f.wall_ahead_us += 3 * DAYS_US;
    go_on(&f, 100);
    assert_true(time_facts(&f).jump_waits);
    assert_in_range(time_facts(&f).logical_offset_us + (int64_t)(3 * DAYS_US) + 10, 0, 20);
    f.wall_ahead_us -= 3 * DAYS_US;
    go_on(&f, 1);
    assert_false(time_facts(&f).wrong || time_facts(&f).jump_waits);
    f.wall_ahead_us += DAYS_US;
    go_on(&f, 50);
    assert_true(time_facts(&f).wrong);
    go_on(&f, 15);
    assert_false(time_facts(&f).wrong);
    follower_close(&f);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_new_cluster_begins_with_the_wall_clock),
        cmocka_unit_test(after_days_off_keys_are_as_old_as_before),
        cmocka_unit_test(after_days_off_time_is_right_at_once_without_keys),
        cmocka_unit_test(a_jump_of_the_clock_forgets_no_key),
        cmocka_unit_test(a_single_node_follows_a_clock_that_was_set),
        cmocka_unit_test(a_process_that_stood_still_forgets_no_key),
        cmocka_unit_test(an_idle_cluster_does_not_lag),
        cmocka_unit_test(a_jump_that_is_withdrawn_leaves_no_credit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
