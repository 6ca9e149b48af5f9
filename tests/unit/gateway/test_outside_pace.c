/* The adaptive limit against simulated services, and what a gateway reports after an attempt. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "gateway/outside/pace.h"
#include <maroon/error.h>

enum { POST = 1, INDEX };

static const struct policy policy = {.timeout_ms = 30000,
                                     .attempts = 1,
                                     .pause_ms = 500,
                                     .pause_max_ms = 60000,
                                     .retry_for_s = 100,
                                     .wait_for_s = 100};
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

/* Fills the limit with requests. */
static void run_round(uint32_t method, uint32_t admits, uint64_t takes_ms) {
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
}

struct response {
    struct outcome_reply reply;
    uint64_t takes_ms;
};

/* Keeps the limit full for `seconds`, as a backlog does. Returns the lowest limit that a cut has left,
 * or 0 without a cut. */
static uint32_t run_backlog(uint32_t seconds, struct response (*respond)(uint32_t number)) {
    static struct request {
        struct pace_attempt attempt;
        struct response response;
    } requests[PACE_CEILING];
    uint32_t number = 0, lowest = 0;
    for (uint32_t step = 1; step <= 10 * seconds; step++) {
        now_ms += 100;
        for (uint32_t i = pace.sending; i-- > 0;) {
            if (now_ms < requests[i].attempt.begun_ms + requests[i].response.takes_ms)
                continue;
            struct outcome_verdict v = verdict_of(requests[i].response.reply);
            const uint32_t before = pace.limit;
            pace_end(&pace, &requests[i].attempt, &policy, true, now_ms, &v);
            requests[i] = requests[pace.sending];
            if (pace.limit < before && (lowest == 0 || pace.limit < lowest))
                lowest = pace.limit;
        }
        while (pace.sending < pace.limit) {
            struct request *request = &requests[pace.sending];
            request->response = respond(number++);
            assert_true(pace_begin(&pace, POST, false, now_ms, &request->attempt));
        }
        if (step % 10 == 0)
            pace_tick(&pace, now_ms);
    }
    return lowest;
}

static uint32_t scatter(uint32_t number, uint32_t range) {
    return (uint32_t)((number * UINT64_C(0x9e3779b97f4a7c15)) >> 40) % range;
}

static struct response takes_an_hour(uint32_t number) {
    (void)number;
    return (struct response){{.status = 200}, 3600000};
}

static void test_slow_requests_do_not_wait_for_each_other(void **state) {
    (void)state;
    run_backlog(3, takes_an_hour);
    assert_int_equal(pace.limit, 4 * PACE_LEAST);
    run_backlog(120, takes_an_hour);
    assert_int_equal(pace.limit, PACE_CEILING);
}

static struct response fails_rarely(uint32_t number) {
    switch (scatter(number, 100)) {
    case 0: return (struct response){{.status = 503}, 0};
    case 1: return (struct response){{.error = MRN_ERR_TIMEOUT}, 30000};
    default: return (struct response){{.status = 200}, 3000}; /* 98 % */
    }
}

static void test_rare_errors_do_not_lower_the_limit(void **state) {
    (void)state;
    assert_int_equal(run_backlog(300, fails_rarely), 0);
    assert_int_equal(pace.limit, PACE_CEILING);
}

static struct response varies(uint32_t number) {
    return (struct response){{.status = 200}, 100 + scatter(number, 7000)};
}

static void test_varying_response_times_do_not_lower_the_limit(void **state) {
    (void)state;
    assert_int_equal(run_backlog(300, varies), 0);
    assert_int_equal(pace.limit, PACE_CEILING);
}

/* It serves 16 requests each second, and queues the others. */
static struct response queues(uint32_t number) {
    (void)number;
    const uint64_t takes_ms = 1000 + pace.sending * 1000 / 16;
    assert_true(takes_ms < policy.timeout_ms);
    return (struct response){{.status = 200}, takes_ms};
}

static void test_a_service_that_queues_gets_no_timeouts(void **state) {
    (void)state;
    assert_true(run_backlog(600, queues) > 0);
}

static struct response hangs(uint32_t number) {
    (void)number;
    return (struct response){{.error = MRN_ERR_TIMEOUT}, 5000};
}

static struct response takes_a_while(uint32_t number) {
    (void)number;
    return (struct response){{.status = 200}, 20000};
}

static void test_timeouts_stop_the_growth_until_they_end(void **state) {
    (void)state;
    const uint32_t lowest = run_backlog(300, hangs);
    assert_int_equal(pace.limit, lowest);
    run_backlog(120, takes_a_while);
    assert_int_equal(pace.limit, PACE_CEILING);
}

static void test_doubles_until_responses_near_their_timeout(void **state) {
    (void)state;
    for (uint32_t limit = PACE_LEAST; limit <= PACE_CEILING; limit *= 2) {
        assert_int_equal(pace.limit, limit);
        run_round(POST, UINT32_MAX, 500);
    }
    run_round(POST, UINT32_MAX, 1500);
    assert_int_equal(pace.limit, PACE_CEILING);
    run_round(POST, UINT32_MAX, 10000);
    assert_int_equal(pace.limit, PACE_CEILING / 2);
    run_round(POST, UINT32_MAX, 500);
    assert_int_equal(pace.limit, PACE_CEILING / 2 + 1);

    pace_set_bounds(&pace, 3, 3);
    run_round(POST, UINT32_MAX, 500);
    assert_int_equal(pace.limit, 3);
}

static uint32_t admitted, refused;

static struct response admits_32(uint32_t number) {
    (void)number;
    const bool admits = pace.sending < 32;
    admitted += admits;
    refused += !admits;
    return (struct response){{.status = admits ? 200 : 429}, admits ? 500 : 0};
}

static void test_finds_what_a_service_admits(void **state) {
    (void)state;
    run_backlog(100, admits_32);
    assert_true(admitted > 200 * 20 && refused < admitted / 20);
}

static void test_refusals_above_the_least_limit_are_excused(void **state) {
    (void)state;
    for (uint32_t round = 0; round < 50; round++)
        run_round(POST, 32, 500);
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

/* Returns the time until the next request that a claim brings may be sent. */
static uint64_t probe_after_ms(const char *retry_after) {
    struct pace_attempt attempt;
    struct pace_plan plan;
    while (!pace_outages(&pace, now_ms)) {
        struct outcome_verdict v =
            verdict_of((struct outcome_reply){.status = 429, .retry_after = retry_after});
        assert_true(pace_begin(&pace, POST, false, now_ms, &attempt));
        pace_end(&pace, &attempt, &policy, true, now_ms, &v);
    }

    const uint64_t began_ms = now_ms;
    for (uint64_t claimed_ms = now_ms;; now_ms += 100) {
        assert_true(now_ms - claimed_ms <= OUTCOME_OUTAGE_PAUSE_MAX_MS);
        pace_plan(&pace, 0, 0, now_ms, &plan);
        if (plan.limits[0].max == 0)
            continue;
        claimed_ms = now_ms;
        pace_claimed(&pace, &(struct pace_limit){.method = POST, .taken = 1}, now_ms);
        assert_true(pace_begin(&pace, POST, false, now_ms, &attempt));
        if (!pace_is_paused(&pace, &attempt, now_ms))
            return now_ms - began_ms;
        pace_abandon(&pace, &attempt);
    }
}

static void test_probes_wait_for_retry_after(void **state) {
    static const struct {
        const char *retry_after;
        uint64_t pause_ms;
    } rows[] = {{NULL, 500}, {"1", 1000}, {"50", 50000}, {"3600", 100000} /* wait-for-s */};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        reset(state);
        assert_int_equal(probe_after_ms(rows[i].retry_after), rows[i].pause_ms);
    }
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

static void test_reported_outcomes(void **state) {
    (void)state;
    static const struct {
        struct outcome_call call;
        struct outcome_reply reply;
        enum outcome_wire outcome;
    } rows[] = {
        {{.reads = true}, {.status = 500}, OUTCOME_WIRE_FAULT},
        {{.reads = true}, {.status = 404}, OUTCOME_WIRE_ANSWERED},
        {{.reads = true}, {.status = 429}, OUTCOME_WIRE_LEFT},
        {{.reads = true, .waited_s = 100}, {.status = 429}, OUTCOME_WIRE_ANSWERED},
        {{.waited_s = 100}, {.status = 429}, OUTCOME_WIRE_NOT_DONE},
        {{0}, {.error = MRN_ERR_UNKNOWN_OUTCOME}, OUTCOME_WIRE_UNKNOWN},
        {{0}, {.action = true, .error = MRN_ERR_UNKNOWN_OUTCOME}, OUTCOME_WIRE_CRASHED},
        {{0}, {.action = true, .status = 502}, OUTCOME_WIRE_CRASHED},
        {{0}, {.action = true, .error = MRN_ERR_TIMEOUT}, OUTCOME_WIRE_UNKNOWN},
        {{0}, {.action = true, .status = 500, .outcome = "unknown"}, OUTCOME_WIRE_UNKNOWN},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct outcome_call call = rows[i].call;
        const struct outcome_verdict v = verdict_of(rows[i].reply);
        call.attempts++;
        const enum outcome_action action = outcome_conclude(&call, &policy, &v).action;
        assert_int_equal(outcome_to_wire(&call, action, &v), rows[i].outcome);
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
        cmocka_unit_test_setup(test_slow_requests_do_not_wait_for_each_other, reset),
        cmocka_unit_test_setup(test_rare_errors_do_not_lower_the_limit, reset),
        cmocka_unit_test_setup(test_varying_response_times_do_not_lower_the_limit, reset),
        cmocka_unit_test_setup(test_a_service_that_queues_gets_no_timeouts, reset),
        cmocka_unit_test_setup(test_timeouts_stop_the_growth_until_they_end, reset),
        cmocka_unit_test_setup(test_doubles_until_responses_near_their_timeout, reset),
        cmocka_unit_test_setup(test_finds_what_a_service_admits, reset),
        cmocka_unit_test_setup(test_refusals_above_the_least_limit_are_excused, reset),
        cmocka_unit_test_setup(test_an_outage_slows_one_method, reset),
        cmocka_unit_test_setup(test_unrepeatable_requests_share_a_ceiling, reset),
        cmocka_unit_test_setup(test_a_throttled_key_is_no_outage, reset),
        cmocka_unit_test(test_probes_wait_for_retry_after),
        cmocka_unit_test(test_retries_spread_out),
        cmocka_unit_test(test_reported_outcomes),
        cmocka_unit_test(test_only_a_ready_worker_passes_the_probe),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
