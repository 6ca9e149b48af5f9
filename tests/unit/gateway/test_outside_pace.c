/* The adaptive limit against simulated services, and what a gateway reports after an attempt. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "gateway/outside/pace.h"
#include <maroon/error.h>

enum { POST = 1, INDEX };

static const struct policy policy = {
    .attempts = 1, .pause_ms = 500, .pause_max_ms = 60000, .retry_for_s = 100, .wait_for_s = 100};
static struct pace pace;
static uint64_t now_ms;

static int reset(void **state) {
    (void)state;
    pace = (struct pace){0};
    pace_set_bounds(&pace, PACE_LEAST, PACE_CEILING);
    return 0;
}

static struct outcome_verdict verdict_of(struct outcome_reply reply) {
    struct outcome_verdict v;
    reply.body = reply.text = "";
    outcome_classify(&reply, &policy, &v);
    return v;
}

/* Fills the limit with requests. Returns how many of them the service has refused. */
static uint32_t run_round(uint32_t method, uint32_t admits, uint64_t takes_ms) {
    static struct pace_attempt attempts[PACE_CEILING];
    const uint32_t count = pace.limit;
    now_ms++;
    for (uint32_t i = 0; i < count; i++)
        assert_true(pace_begin(&pace, method, false, now_ms, &attempts[i]));
    for (uint32_t i = count; i-- > 0;) {
        struct outcome_verdict v =
            verdict_of((struct outcome_reply){.status = i < admits ? 200 : 429});
        pace_end(&pace, &attempts[i], &policy, true, now_ms + (i < admits ? takes_ms : 0), &v);
        assert_true(admits == 0 || (v.excused == (i >= admits) && !pace_outages(&pace, now_ms)));
    }
    now_ms += takes_ms;
    return count > admits ? count - admits : 0;
}

static void test_doubles_until_responses_slow_down(void **state) {
    (void)state;
    for (uint32_t limit = PACE_LEAST; limit <= PACE_CEILING; limit *= 2) {
        assert_int_equal(pace.limit, limit);
        run_round(POST, UINT32_MAX, 500);
    }
    assert_int_equal(pace.limit, PACE_CEILING);
    run_round(POST, UINT32_MAX, 1500);
    assert_int_equal(pace.limit, PACE_CEILING / 2);
    run_round(POST, UINT32_MAX, 500);
    assert_int_equal(pace.limit, PACE_CEILING / 2 + 1);

    pace_set_bounds(&pace, 3, 3);
    run_round(POST, UINT32_MAX, 500);
    assert_int_equal(pace.limit, 3);
}

static void test_finds_what_a_service_admits(void **state) {
    (void)state;
    uint32_t sent = 0, refused = 0;
    for (uint32_t round = 0; round < 50; round++) {
        sent += pace.limit;
        refused += run_round(POST, 32, 500);
    }
    assert_true(sent > 50 * 20 && refused < sent / 20);
}

static void test_an_outage_slows_one_method(void **state) {
    (void)state;
    struct pace_plan plan;
    for (uint32_t round = 0; round < 6; round++)
        run_round(round < 3 ? POST : INDEX, round < 3 ? UINT32_MAX : 0, 200);
    pace_plan(&pace, 0, 0, now_ms, &plan);
    assert_true(plan.max == 64 && plan.limit_count == 1);
    assert_true(plan.limits[0].method == INDEX && plan.limits[0].max == 0);

    now_ms += OUTCOME_OUTAGE_PAUSE_MAX_MS;
    pace_plan(&pace, 0, 0, now_ms, &plan);
    assert_int_equal(plan.limits[0].max, 1);
    pace_claimed(&pace, &(struct pace_limit){.method = INDEX, .taken = 1}, now_ms);
    pace_plan(&pace, 1, 1, now_ms, &plan);
    assert_int_equal(plan.limits[0].max, 0);
}

static void test_a_throttled_key_is_no_outage(void **state) {
    (void)state;
    struct outcome_reply replies[] = {{.status = 429},
                                      {.status = 403, .remaining = "0"},
                                      {.status = 503, .retry_after = "1"},
                                      {.error = MRN_ERR_UNAVAILABLE}};
    for (size_t i = 0; i < sizeof replies / sizeof replies[0]; i++) {
        replies[i].has_queue_key = true;
        for (uint32_t k = 0; k < 10; k++) {
            struct pace_attempt attempt;
            struct outcome_verdict v = verdict_of(replies[i]);
            assert_true(pace_begin(&pace, POST, false, now_ms, &attempt));
            pace_end(&pace, &attempt, &policy, true, now_ms, &v);
        }
        assert_int_equal(pace_outages(&pace, now_ms), replies[i].error != 0);
    }
}

static void test_retries_spread_out(void **state) {
    (void)state;
    const struct outcome_verdict v = verdict_of((struct outcome_reply){.status = 429});
    uint32_t per_second[8] = {0};
    for (uint64_t id = 1; id <= 80; id++) {
        struct outcome_call call = {.id = id, .attempts = 6};
        const uint64_t pause_s = outcome_conclude(&call, &policy, &v).retry_after_ms / 1000;
        assert_in_range(pause_s, 16, 23);
        assert_true(++per_second[pause_s - 16] <= 15);

        call.attempts = 20;
        assert_int_equal(outcome_conclude(&call, &policy, &v).retry_after_ms, policy.pause_max_ms);
    }
}

static void test_unrepeatable_requests_share_a_ceiling(void **state) {
    (void)state;
    struct pace_attempt attempt;
    struct pace_plan plan;
    for (uint32_t i = 0; i <= PACE_LEAST; i++)
        assert_int_equal(pace_begin(&pace, i % 2, true, now_ms, &attempt), i < PACE_LEAST);
    pace_plan(&pace, PACE_LEAST, 0, now_ms, &plan);
    assert_true(plan.starved && plan.max > 0 && plan.limit_count == 2);
    assert_true(plan.limits[0].max == 0 && plan.limits[1].max == 0);
    assert_true(pace_is_at_ceiling(&pace, PACE_LEAST));
}

static void test_outcomes_by_level(void **state) {
    (void)state;
#define OUTCOMES(old, new) \
    { OUTCOME_WIRE_##old, OUTCOME_WIRE_##new }
    static const struct {
        struct outcome_call call;
        struct outcome_reply reply;
        enum outcome_wire outcomes[2]; /* at levels 9 and 10 */
    } rows[] = {
        {{.reads = true}, {.status = 500}, OUTCOMES(ANSWERED, FAULT)},
        {{.reads = true}, {.status = 404}, OUTCOMES(ANSWERED, ANSWERED)},
        {{.reads = true}, {.status = 429}, OUTCOMES(LEFT, LEFT)},
        {{.reads = true, .waited_s = 100}, {.status = 429}, OUTCOMES(ANSWERED, ANSWERED)},
        {{.waited_s = 100}, {.status = 429}, OUTCOMES(NOT_DONE, NOT_DONE)},
        {{0}, {.error = MRN_ERR_UNKNOWN_OUTCOME}, OUTCOMES(UNKNOWN, UNKNOWN)},
        {{0}, {.action = true, .error = MRN_ERR_UNKNOWN_OUTCOME}, OUTCOMES(UNKNOWN, CRASHED)},
        {{0}, {.action = true, .status = 502}, OUTCOMES(UNKNOWN, CRASHED)},
        {{0}, {.action = true, .error = MRN_ERR_TIMEOUT}, OUTCOMES(UNKNOWN, UNKNOWN)},
        {{0}, {.action = true, .status = 500, .outcome = "unknown"}, OUTCOMES(UNKNOWN, UNKNOWN)},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct outcome_call call = rows[i].call;
        const struct outcome_verdict v = verdict_of(rows[i].reply);
        call.attempts++;
        const enum outcome_action action = outcome_conclude(&call, &policy, &v).action;
        for (uint32_t k = 0; k < 2; k++)
            assert_int_equal(outcome_to_wire(&call, action, &v, 9 + k), rows[i].outcomes[k]);
    }
}

static void test_only_a_ready_worker_passes_the_probe(void **state) {
    (void)state;
    struct outcome_verdict v;
    assert_true(outcome_needs_probe(&(struct outcome_call){.action = true, .keyless = true}));
    assert_true(outcome_needs_probe(&(struct outcome_call){.action = true}));
    assert_true(outcome_needs_probe(&(struct outcome_call){.action = true, .reads = true}));
    assert_false(outcome_needs_probe(&(struct outcome_call){.keyless = true}));
    assert_true(
        outcome_classify_probe(&(struct outcome_reply){.status = 501, .outcome = "outdated"}, &v));
    assert_false(outcome_classify_probe(
        &(struct outcome_reply){.status = 503, .outcome = "not-started", .body = ""}, &v));
    assert_false(outcome_classify_probe(&(struct outcome_reply){.status = 502, .body = ""}, &v));
    assert_int_equal(v.class, OUTCOME_NOT_STARTED);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_doubles_until_responses_slow_down, reset),
        cmocka_unit_test_setup(test_finds_what_a_service_admits, reset),
        cmocka_unit_test_setup(test_an_outage_slows_one_method, reset),
        cmocka_unit_test_setup(test_unrepeatable_requests_share_a_ceiling, reset),
        cmocka_unit_test_setup(test_a_throttled_key_is_no_outage, reset),
        cmocka_unit_test(test_retries_spread_out),
        cmocka_unit_test(test_outcomes_by_level),
        cmocka_unit_test(test_only_a_ready_worker_passes_the_probe),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
