/* The fair queue and the pacer, alone and against a model of a node in virtual time. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "gateway/schedule/fair_queue.h"
#include "gateway/schedule/pacer.h"

#define CALLS_MAX 200000
#define WINDOW 4096
#define TURN_NS 500000 /* a node sends its results after this much execution */
#define MS UINT64_C(1000000)

enum { HEAVY, LIGHT, METHODS };

struct call {
    struct fair_item item; /* the first member */
    uint32_t caller, method;
    uint64_t arrived_ns, sent_ns, epoch_seq, result_ns;
};

static struct world {
    struct fair_queue queue;
    struct pacer pacer;
    struct call calls[CALLS_MAX], *sent[CALLS_MAX];
    uint32_t count, sent_count, committed_count, answered_count;
    uint64_t cost_ns[METHODS], commit_ns, poll_ns;
    uint64_t now_ns, busy_until_ns, epoch_seq;
    uint64_t slowest_light_ns;
    bool sends_at_once; /* the node has a thread for that */
} w;

static int start(void **state) {
    (void)state;
    memset(&w, 0, sizeof w);
    fair_queue_init(&w.queue);
    w.cost_ns[HEAVY] = 2 * MS;
    w.cost_ns[LIGHT] = 5000;
    w.commit_ns = MS;
    w.poll_ns = 200000;
    return 0;
}

static struct call *take(void) {
    struct fair_item *item = fair_queue_next(&w.queue);
    if (item) {
        fair_queue_charge(item);
        fair_queue_remove(item);
    }
    return (struct call *)item;
}

static int drain(void **state) {
    (void)state;
    while (take())
        continue;
    for (size_t i = 0; i < FAIR_BUCKETS; i++)
        assert_true(LIST_EMPTY(&w.queue.buckets[i]));
    return 0;
}

static void arrive(uint32_t caller, uint32_t method, uint32_t count) {
    while (count--) {
        assert_true(w.count < CALLS_MAX);
        struct call *call = &w.calls[w.count++];
        *call = (struct call){.item.cost_ns = &pacer_method(&w.pacer, method)->cost_ns,
                              .caller = caller,
                              .method = method,
                              .arrived_ns = w.now_ns};
        assert_true(fair_queue_add(&w.queue, &call->item, caller, method));
    }
}

/* ---- the queue ---- */

/* Caller 0 gains nothing from using two methods. Caller 2 shares a bucket with it. */
static void test_callers_and_then_methods_get_equal_time(void **state) {
    (void)state;
    uint64_t spent_ns[3][METHODS] = {0};
    pacer_method(&w.pacer, HEAVY)->cost_ns = 5 * MS;
    pacer_method(&w.pacer, LIGHT)->cost_ns = MS / 10;
    arrive(0, HEAVY, 1000);
    arrive(0, LIGHT, 20000);
    arrive(1, HEAVY, 1000);
    arrive(FAIR_BUCKETS, LIGHT, 20000);
    for (uint64_t total_ns = 0; total_ns < 3000 * MS;) {
        const struct call *call = take();
        spent_ns[call->caller < 2 ? call->caller : 2][call->method] += *call->item.cost_ns;
        total_ns += *call->item.cost_ns;
    }
    assert_in_range(spent_ns[0][HEAVY], 490 * MS, 510 * MS);
    assert_in_range(spent_ns[0][LIGHT], 490 * MS, 510 * MS);
    assert_in_range(spent_ns[1][HEAVY], 990 * MS, 1010 * MS);
    assert_in_range(spent_ns[2][LIGHT], 990 * MS, 1010 * MS);
}

static void test_urgent_calls_go_first_and_flows_keep_their_order(void **state) {
    (void)state;
    struct call urgent = {0};
    arrive(0, HEAVY, 3);
    arrive(1, HEAVY, 1);
    assert_ptr_equal(fair_queue_next(&w.queue), &w.calls[0]);
    fair_queue_add_urgent(&w.queue, &urgent.item);
    fair_queue_remove(&w.calls[1].item);
    fair_queue_remove(&w.calls[3].item);
    assert_ptr_equal(take(), &urgent);
    assert_ptr_equal(take(), &w.calls[0]);
    assert_ptr_equal(take(), &w.calls[2]);
    assert_null(take());
}

/* ---- with a node ---- */

static void receive(void) {
    for (; w.committed_count < w.sent_count &&
           w.sent[w.committed_count]->sent_ns + w.commit_ns <= w.now_ns;
         w.committed_count++)
        pacer_committed(&w.pacer, w.commit_ns / 1000);
    for (; w.answered_count < w.sent_count && w.sent[w.answered_count]->result_ns <= w.now_ns;
         w.answered_count++) {
        const struct call *call = w.sent[w.answered_count];
        struct pacer_method *method = pacer_method(&w.pacer, call->method);
        pacer_remove(&w.pacer, method);
        pacer_result(&w.pacer, method, call->epoch_seq, (w.now_ns - call->sent_ns) / 1000);
        if (call->method == LIGHT && w.now_ns - call->arrived_ns > w.slowest_light_ns)
            w.slowest_light_ns = w.now_ns - call->arrived_ns;
    }
    pacer_end_burst(&w.pacer, w.now_ns / 1000);
}

/* The calls of one pass form an epoch. */
static void send(void) {
    uint32_t unflushed = w.sent_count;
    uint64_t committed_ns = w.now_ns + w.commit_ns;
    uint64_t turn_ns = w.busy_until_ns > committed_ns ? w.busy_until_ns : committed_ns;
    uint64_t end_ns = turn_ns;
    w.epoch_seq++;
    for (bool more = true; more;) {
        bool open = !w.pacer.draining && w.sent_count - w.answered_count < WINDOW;
        struct call *call = open ? take() : NULL;
        more = call != NULL;
        if (call) {
            pacer_add(&w.pacer, pacer_method(&w.pacer, call->method));
            call->sent_ns = w.now_ns;
            call->epoch_seq = w.epoch_seq;
            w.sent[w.sent_count++] = call;
            w.busy_until_ns = end_ns += w.cost_ns[call->method];
        }
        if (call && end_ns - turn_ns < TURN_NS && !w.sends_at_once)
            continue;
        for (turn_ns = end_ns; unflushed < w.sent_count; unflushed++)
            w.sent[unflushed]->result_ns = end_ns;
    }
}

/* Runs until the calls so far are answered, with a light call of the same caller after each `probe_ns`. Returns the duration. */
static uint64_t run(uint64_t probe_ns) {
    uint64_t began_ns = w.now_ns, next_probe_ns = w.now_ns;
    const struct call *last = &w.calls[w.count - 1];
    for (w.slowest_light_ns = 0; w.answered_count < w.count; w.now_ns += w.poll_ns) {
        if (probe_ns && last->item.flow && w.now_ns >= next_probe_ns) {
            arrive(0, LIGHT, 1);
            next_probe_ns += probe_ns;
        }
        receive();
        send();
    }
    assert_int_equal(w.pacer.work_ns, 0);
    return w.now_ns - began_ns;
}

/* The backlog arrives at a gateway that has measured nothing. */
static void test_a_backlog_does_not_delay_another_method(void **state) {
    static const struct {
        uint64_t heavy_ns, commit_ns, poll_ns, probe_ns;
    } cases[] = {{2 * MS, MS, MS / 5, 10 * MS}, {2 * MS, MS, MS / 5, MS / 4},
                 {2 * MS, MS, 5 * MS, 10 * MS}, {2 * MS, 40 * MS, MS, 10 * MS},
                 {MS / 5, MS, MS / 5, 10 * MS}, {4 * MS, MS, MS, 10 * MS}};
    for (size_t n = 0; n < 2 * sizeof cases / sizeof cases[0]; n++) {
        size_t i = n / 2;
        start(state);
        w.sends_at_once = n % 2;
        w.cost_ns[HEAVY] = cases[i].heavy_ns;
        w.commit_ns = cases[i].commit_ns;
        w.poll_ns = cases[i].poll_ns;
        arrive(0, HEAVY, 10000);
        uint64_t took_ns = run(cases[i].probe_ns);
        uint64_t work_ns = 10000 * w.cost_ns[HEAVY] + (w.count - 10000) * w.cost_ns[LIGHT];
        assert_in_range(w.slowest_light_ns, 1, 150 * MS);
        assert_in_range(took_ns, work_ns, work_ns / 100 * 103);
    }
}

/* The pacer costs a few round trips after a start, and nothing later, however slow the commits are. */
static void test_cheap_calls_fill_the_window(void **state) {
    for (uint64_t commit_ns = MS / 10; commit_ns <= 1000 * MS; commit_ns *= 10) {
        start(state);
        w.commit_ns = commit_ns;
        uint64_t windows_ns = 20 * (WINDOW * w.cost_ns[LIGHT] + commit_ns + 2 * w.poll_ns);
        arrive(0, LIGHT, 20 * WINDOW);
        assert_in_range(run(0), 1, windows_ns + 3 * commit_ns);
        arrive(0, LIGHT, 20 * WINDOW);
        send();
        assert_int_equal(w.sent_count - w.answered_count, WINDOW);
        assert_in_range(run(0), 1, windows_ns);
    }
}

static void test_estimates_follow_a_change(void **state) {
    (void)state;
    const struct pacer_method *heavy = pacer_method(&w.pacer, HEAVY);
    for (int round = 0; round < 4; round++) {
        w.cost_ns[HEAVY] = round % 2 ? 10 * MS : 10000;
        arrive(0, HEAVY, 5000);
        (void)run(0);
        assert_in_range(heavy->cost_ns, w.cost_ns[HEAVY] / 2, w.cost_ns[HEAVY] * 2);
    }
}

/* Single calls show only an upper bound. A failover between epochs, or a stall within one, does not close the window. */
static void test_waiting_is_not_work(void **state) {
    (void)state;
    struct pacer_method *light = pacer_method(&w.pacer, LIGHT);
    w.commit_ns = 30 * MS;
    for (int i = 0; i < 100; i++) {
        arrive(0, LIGHT, 1);
        (void)run(0);
    }
    assert_int_equal(light->cost_ns, PACER_UNMEASURED_NS);
    arrive(0, LIGHT, 5000);
    (void)run(0);
    uint32_t before_ns = light->cost_ns;
    pacer_result(&w.pacer, light, ++w.epoch_seq, 5000000);
    pacer_end_burst(&w.pacer, w.now_ns / 1000 + 5000000);
    assert_int_equal(light->cost_ns, before_ns);
    pacer_result(&w.pacer, light, w.epoch_seq, 10000000);
    pacer_end_burst(&w.pacer, w.now_ns / 1000 + 10000000);
    assert_in_range(light->cost_ns, before_ns, PACER_WORK_US * 1000 / 500);
}

static void test_a_crowded_table_shares_entries(void **state) {
    (void)state;
    struct pacer_method *first = pacer_method(&w.pacer, 7);
    assert_ptr_not_equal(pacer_method(&w.pacer, 7 + PACER_METHODS), first);
    for (uint32_t key = 0; key < 3 * PACER_METHODS; key++)
        assert_int_equal(pacer_method(&w.pacer, key)->cost_ns, PACER_UNMEASURED_NS);
    assert_ptr_equal(pacer_method(&w.pacer, 7), first);
}

/* A gateway that was not scheduled for a while reads an epoch's first results together. */
static void test_late_results_keep_the_estimate(void **state) {
    static struct pacer pacer;
    struct pacer_method *method = pacer_method(&pacer, 1);
    (void)state;
    for (uint32_t i = 0; i < 10; i++)
        pacer_result(&pacer, method, 1, 20000);
    pacer_end_burst(&pacer, 1000000);
    assert_int_equal(method->cost_ns, PACER_UNMEASURED_NS);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_callers_and_then_methods_get_equal_time, start, drain),
        cmocka_unit_test_setup_teardown(test_urgent_calls_go_first_and_flows_keep_their_order,
                                        start, drain),
        cmocka_unit_test(test_late_results_keep_the_estimate),
        cmocka_unit_test(test_a_backlog_does_not_delay_another_method),
        cmocka_unit_test(test_cheap_calls_fill_the_window),
        cmocka_unit_test_setup(test_estimates_follow_a_change, start),
        cmocka_unit_test_setup(test_waiting_is_not_work, start),
        cmocka_unit_test_setup(test_a_crowded_table_shares_entries, start)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
