#include "ctl/bench/bench_load.h"

#include <assert.h>
#include <inttypes.h>
#include <sched.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>

#include "common/clock.h"
#include "ctl/ctl.h"
#include "ctl/ctl_progress.h"
#include "proto/minmax.h"

#define READY_MAX 64                /* requests that are generated ahead */
#define GENERATE_MAX_BYTES 8192     /* between two polls, unless one request is larger */
#define GENERATE_AHEAD_NS 100000000 /* enough for the largest request; $now is at most this old */
#define WAIT_MAX_NS 1000000         /* bounds the error of bench_pauses */
#define SPIN_NS 200000              /* A sleep may end this late, which would count as latency. */
#define GRACE_NS BENCH_SECOND_NS    /* for calls in flight, after an interrupt */

struct call {
    struct load *load;
    struct call *next_free;
    uint64_t due_ns;
};

struct load {
    struct bench_run *run;
    struct mrn_client *client;
    struct bench_schedule schedule;
    int status;

    struct buffer ready[READY_MAX]; /* a ring */
    uint32_t first_ready, ready_count;
    bool is_full; /* the connection has refused a call in this turn */

    struct call *calls, *free_calls;
    uint64_t in_flight;
    uint64_t give_up_ns; /* BENCH_NEVER until the load is stopped */
    uint64_t last_result_ns;
    uint64_t start_cpu_ns; /* 0 during the warm-up */

    struct percentiles recent_ns; /* since the last line of progress */
    uint64_t reported_ns;
};

static volatile sig_atomic_t is_signaled;

static void on_signal(int number) {
    (void)number;
    is_signaled = true;
}

static uint64_t read_clock_ns(void) {
    return clock_read_ns(CLOCK_MONOTONIC);
}

static void stop(struct load *load, int status) {
    const uint64_t now_ns = read_clock_ns();
    bench_schedule_stop(&load->schedule, now_ns);
    load->give_up_ns = min_of(load->give_up_ns, now_ns + GRACE_NS);
    if (load->status == 0)
        load->status = status;
}

/* ---- Results ---- */

static void record(struct load *load, const struct mrn_client_result *result, uint64_t due_ns,
                   uint64_t now_ns) {
    struct bench_run *run = load->run;
    const bool is_measured = due_ns >= load->schedule.measure_ns;
    assert(now_ns >= due_ns);
    bench_results_add(is_measured ? &run->measured : &run->warm_up, result, now_ns - due_ns);
    percentiles_add(&load->recent_ns, now_ns - due_ns);
    load->last_result_ns = now_ns;
}

static void on_result(void *user, const struct mrn_client_result *result) {
    struct call *call = user;
    struct load *load = call->load;
    record(load, result, call->due_ns, read_clock_ns());
    call->next_free = load->free_calls;
    load->free_calls = call;
    load->in_flight--;
}

/* Fails the unsent calls that were due before `before_ns`. */
static void fail_unsent(struct load *load, uint64_t before_ns, uint64_t now_ns, enum mrn_code code,
                        const char *message) {
    uint64_t due_ns = bench_schedule_next_ns(&load->schedule, now_ns);
    for (; due_ns < before_ns; due_ns = bench_schedule_next_ns(&load->schedule, now_ns)) {
        const struct mrn_client_result result = {
            .code = code, .effect = MRN_EFFECT_NONE, .message = message};
        bench_schedule_take(&load->schedule, due_ns);
        record(load, &result, due_ns, now_ns);
    }
}

static void show_progress(struct load *load, uint64_t now_ns) {
    const struct percentiles *recent = &load->recent_ns;
    const bool is_warm_up = load->reported_ns < load->schedule.measure_ns;
    const uint64_t seconds = (now_ns - load->schedule.start_ns) / BENCH_SECOND_NS;
    fprintf(stderr,
            "%4" PRIu64 " s %9.0f calls/s  p50 %8.1f us  p99 %8.1f us  %" PRIu64
            " in flight  %" PRIu64 " failed%s\n",
            seconds, (double)recent->count * 1e9 / (double)(now_ns - load->reported_ns),
            (double)percentiles_at(recent, 0.5) / 1e3, (double)percentiles_at(recent, 0.99) / 1e3,
            load->in_flight, load->run->warm_up.failed + load->run->measured.failed,
            is_warm_up ? "  (warm-up)" : "");
    percentiles_reset(&load->recent_ns);
    load->reported_ns = now_ns;
}

/* ---- Sending ---- */

/* Returns the number of results. */
static int poll_client(struct load *load, uint64_t wait_ns) {
    const int count = mrn_client_poll(load->client, wait_ns / 1000);
    if (count >= 0)
        return count;
    if (load->status == 0)
        (void)ctl_fail("the connection failed: %s", mrn_error_text(count));
    stop(load, 1);
    return 0;
}

static void poll_while_generating(void *context) {
    (void)poll_client(context, 0);
}

/* Generates the requests that can be sent now, and at least the next one. Submitting then takes no time,
 * so generating does not count as the latency of a call that is on schedule. */
static void generate(struct load *load, uint64_t now_ns) {
    const uint64_t room = load->run->plan.in_flight_max - load->in_flight;
    const uint64_t sendable = min_of(bench_schedule_backlog(&load->schedule, now_ns), room);
    const uint64_t wanted = sendable ? min_of(sendable, READY_MAX) : 1;
    const bool is_near =
        bench_schedule_next_ns(&load->schedule, now_ns) < now_ns + GENERATE_AHEAD_NS;
    if (load->ready_count >= wanted || !is_near || load->status != 0)
        return;

    const uint64_t wall_us = clock_read_us(CLOCK_REALTIME);
    for (size_t bytes = 0; load->ready_count < wanted && bytes < GENERATE_MAX_BYTES;) {
        struct buffer *request = &load->ready[(load->first_ready + load->ready_count) % READY_MAX];
        const char *error = bench_template_next(load->run->template, wall_us, request);
        if (error) {
            (void)ctl_fail("invalid template: %s", error);
            stop(load, 2);
            return;
        }
        bytes += request->length_bytes;
        load->ready_count++;
    }
}

/* Returns whether it has submitted the next call. */
static bool submit(struct load *load, uint64_t now_ns) {
    const uint64_t due_ns = bench_schedule_next_ns(&load->schedule, now_ns);
    struct call *call = load->free_calls;
    if (due_ns > now_ns || !call || load->ready_count == 0 || load->status != 0)
        return false;

    struct mrn_client_request request = load->run->request;
    request.bytes = load->ready[load->first_ready].bytes;
    request.length_bytes = load->ready[load->first_ready].length_bytes;
    const int error = mrn_client_submit(load->client, &request, on_result, call);
    load->is_full = error == MRN_ERR_FULL;
    if (error && !load->is_full) {
        (void)ctl_fail("cannot send a request of %zu bytes: %s", request.length_bytes,
                       mrn_error_text(error));
        stop(load, error == MRN_ERR_TOO_LARGE ? 2 : 1);
    }
    if (error)
        return false;

    call->due_ns = due_ns;
    load->free_calls = call->next_free;
    load->in_flight++;
    load->first_ready = (load->first_ready + 1) % READY_MAX;
    load->ready_count--;
    bench_schedule_take(&load->schedule, due_ns);
    return true;
}

/* Returns how long the thread may sleep if no result arrives. */
static uint64_t idle_ns(const struct load *load, uint64_t now_ns) {
    const uint64_t due_ns = bench_schedule_next_ns(&load->schedule, now_ns);
    const bool needs_result = load->is_full || !load->free_calls || load->status != 0;
    if (needs_result)
        return WAIT_MAX_NS;
    return due_ns > now_ns + SPIN_NS ? min_of(due_ns - now_ns - SPIN_NS, WAIT_MAX_NS) : 0;
}

/* Returns how long it has asked to sleep. */
static uint64_t take_turn(struct load *load) {
    generate(load, read_clock_ns());

    const uint64_t now_ns = read_clock_ns();
    const uint64_t timeout_ns = load->run->request.options.timeout_us * 1000;
    if (now_ns > timeout_ns)
        fail_unsent(load, now_ns - timeout_ns, now_ns, MRN_CODE_DEADLINE_EXCEEDED,
                    "not sent within the timeout, because the rate is too high or the cluster "
                    "stalled");
    bool has_submitted = false;
    load->is_full = false;
    while (submit(load, now_ns))
        has_submitted = true;

    const uint64_t wait_ns = has_submitted ? 0 : idle_ns(load, now_ns);
    const bool has_results = poll_client(load, wait_ns) > 0;
    /* A node on this machine may need the core. */
    if (!has_submitted && !has_results && wait_ns < 1000)
        (void)sched_yield();
    return wait_ns;
}

static bool is_over(const struct load *load, uint64_t now_ns) {
    const bool has_calls_left =
        load->status == 0 && bench_schedule_next_ns(&load->schedule, now_ns) != BENCH_NEVER;
    return now_ns >= load->give_up_ns || (!has_calls_left && load->in_flight == 0);
}

static void run_turns(struct load *load) {
    struct bench_run *run = load->run;
    uint64_t now_ns = read_clock_ns();
    bench_schedule_start(&load->schedule, &run->plan, now_ns);
    load->reported_ns = now_ns;
    for (uint64_t wait_ns = 0;; wait_ns = take_turn(load)) {
        now_ns = read_clock_ns();
        if (now_ns >= load->schedule.measure_ns) {
            if (load->start_cpu_ns == 0)
                load->start_cpu_ns = clock_read_ns(CLOCK_THREAD_CPUTIME_ID);
            bench_pauses_end_turn(&run->pauses, now_ns, wait_ns);
        }
        if (is_over(load, now_ns))
            return;
        if (now_ns - load->reported_ns >= BENCH_SECOND_NS)
            show_progress(load, now_ns);
        if (is_signaled && !run->is_interrupted) {
            run->is_interrupted = true;
            stop(load, 0);
        }
    }
}

static void finish(struct load *load) {
    struct bench_run *run = load->run;
    const struct bench_schedule *schedule = &load->schedule;
    const uint64_t now_ns = read_clock_ns();
    if (load->start_cpu_ns)
        run->cpu_ns = clock_read_ns(CLOCK_THREAD_CPUTIME_ID) - load->start_cpu_ns;
    /* Without a rate, the next call is always due now, and none is overdue. */
    if (run->plan.rate && schedule->taken > 0)
        fail_unsent(load, now_ns, now_ns, MRN_CODE_CANCELED, "not sent before the run was stopped");
    mrn_client_close(load->client);
    assert(load->in_flight == 0);

    /* At a low rate, the last call ends well before its interval does. */
    uint64_t end_ns = load->last_result_ns;
    if (run->plan.rate) {
        const double intervals_ns = (double)schedule->measured * 1e9 / (double)run->plan.rate;
        const uint64_t planned_ns = schedule->measure_ns + (uint64_t)intervals_ns;
        end_ns = end_ns > planned_ns ? end_ns : planned_ns;
    }
    run->elapsed_ns = schedule->measured ? end_ns - schedule->measure_ns : 0;
}

int bench_load_run(struct bench_run *run, struct mrn_client *client) {
    struct load *load = ctl_must(calloc(1, sizeof *load));
    load->run = run;
    load->client = client;
    load->give_up_ns = BENCH_NEVER;
    load->calls = ctl_must(calloc(run->plan.in_flight_max, sizeof *load->calls));
    for (uint64_t i = 0; i < run->plan.in_flight_max; i++) {
        load->calls[i] = (struct call){.load = load, .next_free = load->free_calls};
        load->free_calls = &load->calls[i];
    }
    bench_template_set_poll(run->template, poll_while_generating, load);

    /* A second signal ends the process at once. */
    const struct sigaction action = {.sa_handler = on_signal, .sa_flags = (int)SA_RESETHAND};
    (void)sigaction(SIGINT, &action, NULL);
    (void)sigaction(SIGTERM, &action, NULL);
    (void)prctl(PR_SET_TIMERSLACK, 1);

    /* The first request is ready before the schedule starts, like every later one. */
    bench_schedule_start(&load->schedule, &run->plan, read_clock_ns());
    generate(load, load->schedule.start_ns);
    if (load->status == 0)
        run_turns(load);
    finish(load);

    const int status = load->status;
    bench_template_set_poll(run->template, NULL, NULL);
    for (uint32_t i = 0; i < READY_MAX; i++)
        buffer_free(&load->ready[i]);
    free(load->calls);
    free(load);
    return status;
}
