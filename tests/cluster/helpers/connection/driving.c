/* The ways to drive a connection, its order, and its limits. */
#include <dirent.h>
#include <pthread.h>
#include <sched.h>
#include <setjmp.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>
#include <unwind.h>

#include "tests/cluster/helpers/connection/harness.h"

static uint32_t count_entries(const char *folder) {
    uint32_t count = 0;
    DIR *directory = opendir(folder);
    CHECK(directory);
    while (readdir(directory))
        count++;
    closedir(directory);
    return count;
}

/* The scenario allows 16 ranges, and checks that none is left. */
static void many_connections(void) {
    enum { AT_ONCE = 8, TURNS = 40 };
    struct mrn_client *clients[AT_ONCE] = {0};
    const struct step step = {.id = new_counter()};
    mrn_client_close(open_ready(NULL));
    const uint32_t descriptors = count_entries("/proc/self/fd");
    for (uint32_t turn = 0; turn < TURNS; turn++) {
        struct mrn_client **client = &clients[turn * turn / 3 % AT_ONCE];
        mrn_client_close(*client);
        *client = open_with(NULL);
        if (turn % 3 == 0)
            CHECK(mrn_client_start_thread(*client) == 0);
        CHECK(reading_of(EXPECT(call(*client, "Add", step), OK, APPLIED)).value == turn + 1);
    }
    for (uint32_t i = 0; i < AT_ONCE; i++)
        mrn_client_close(clients[i]);
    mrn_client_close(open_with(NULL));
    CHECK(count_entries("/proc/self/fd") == descriptors);
}

static void pinned_range_taken(void) {
    struct mrn_client *holder = open_ready("key-range=77"), *second = open_with("key-range=77");
    CHECK(mrn_client_start_thread(holder) == 0);
    const struct step step = {.id = 1, .options.timeout_us = 200000};
    const uint64_t until_us = now_us() + PATIENCE_US / 4;
    while (!strstr(EXPECT(call(second, "Add", step), UNAVAILABLE, NONE).message, "key-range"))
        CHECK(now_us() < until_us);
    mrn_client_close(second);
    mrn_client_close(holder);
}

static void large_requests(void) {
    enum { COUNT = 8, BYTES = (1 << 20) - 64 };
    struct outcome outcomes[2 * COUNT] = {0};
    struct mrn_client *client = open_with(NULL);
    const uint64_t id = new_counter();
    for (uint32_t i = 0; i < 2 * COUNT; i++) {
        const struct step step = {.id = id, .sequence = i + 1, .padding_bytes = i % 2 ? 0 : BYTES};
        submit(client, "Add", step, &outcomes[i]);
    }
    for (uint32_t i = 0; i < 2 * COUNT; i++) {
        poll_until(client, &outcomes[i], 1);
        EXPECT(outcomes[i].result, OK, APPLIED);
        CHECK(outcomes[i].reading.value == i + 1);
        CHECK(outcomes[i].reading.padding_bytes == (i % 2 ? 0 : BYTES));
    }
    mrn_client_close(client);
}

static void segments(void) {
    large_requests();
    CHECK(segmented_count > 0);
}

static void no_segments(void) {
    large_requests();
    CHECK(segmented_count == 0);
}

static uint32_t submit_until_full(struct mrn_client *client, struct step step,
                                  struct outcome *outcome) {
    const struct mrn_client_request request = request_of("Add", step);
    for (uint32_t count = 0;; count++) {
        const int error = mrn_client_submit(client, &request, keep_outcome, outcome);
        if (error == MRN_ERR_FULL)
            return count;
        CHECK(error == 0);
    }
}

static void full_queue(void) {
    struct outcome outcome = {0};
    struct mrn_client *client = open_with(NULL);
    const struct step step = {.id = new_counter()};
    CHECK(submit_until_full(client, step, &outcome) == 65536);
    CHECK(counter_of(client, step.id).value == 65536);
    poll_until(client, &outcome, 65536);
    const uint32_t count =
        submit_until_full(client, (struct step){.padding_bytes = 1000000}, &outcome);
    CHECK(count >= 64 && count <= 128);
    mrn_client_close(client);
    CHECK(outcome.count == 65536 + count);
}

static void count_long_response(void *count, const struct mrn_client_result *result) {
    CHECK(EXPECT(*result, OK, APPLIED).length_bytes > 100000);
    ++*(uint32_t *)count;
}

/* Together, these responses are twice what the nodes keep. */
static void long_responses(void) {
    enum { CALLS = 1400 };
    struct mrn_client *client = open_ready(NULL);
    const struct step step = {
        .id = new_counter(), .sequence = 100000, .options.timeout_us = FOREVER_US};
    const struct mrn_client_request request = request_of("Export", step);
    uint32_t count = 0;
    for (uint32_t i = 0; i < CALLS; i++)
        CHECK(mrn_client_submit(client, &request, count_long_response, &count) == 0);
    while (count < CALLS)
        CHECK(mrn_client_poll(client, PATIENCE_US) > 0);
    mrn_client_close(client);
}

/* ---- pipelines ---- */

struct pipeline { /* each callback submits the next call */
    struct mrn_client *client;
    const struct mrn_gateway_caller *caller; /* of every third call */
    uint64_t id, submitted, total;
    _Atomic uint64_t done;
};

static void pipeline_next(void *user, const struct mrn_client_result *result) {
    struct pipeline *p = user;
    if (result)
        CHECK(reading_of(EXPECT(*result, OK, APPLIED)).inversions == 0);
    if (p->submitted < p->total) {
        p->submitted++;
        const struct step step = {.id = p->id,
                                  .sequence = p->submitted,
                                  .options.caller = p->submitted % 3 == 1 ? p->caller : NULL};
        const struct mrn_client_request request = request_of("Add", step);
        CHECK(mrn_client_submit(p->client, &request, pipeline_next, p) == 0);
    }
    if (result)
        p->done++;
}

static void pipeline_begin(struct pipeline *p, uint64_t count, uint32_t in_flight) {
    p->total += count;
    for (uint32_t i = 0; i < in_flight; i++)
        pipeline_next(p, NULL);
}

static void pipeline_poll(struct pipeline *p, uint64_t done) {
    while (p->done < done)
        CHECK(mrn_client_poll(p->client, PATIENCE_US) > 0);
}

static void order_across_failover(void) {
    struct mrn_gateway_caller caller;
    CHECK(mrn_gateway_caller_init(&caller, "ann") == 0);
    struct pipeline p = {.client = open_with(NULL), .caller = &caller, .id = new_counter()};
    pipeline_begin(&p, 60000, 6000);
    for (uint64_t round = 1; round <= 3; round++) {
        pipeline_poll(&p, round * 12000);
        ask("kill_leader");
        pipeline_poll(&p, round * 12000 + 8000);
        ask("restart_nodes");
    }
    pipeline_poll(&p, p.total);
    const struct reading counter = counter_of(p.client, p.id);
    CHECK(counter.value == p.total && counter.inversions == 0);
    mrn_client_close(p.client);
}

static void mixed_load(struct pipeline *p, uint32_t rounds) {
    char key[32];
    for (uint32_t i = 0; i < rounds; i++) {
        pipeline_begin(p, 1000, 100);
        pipeline_poll(p, p->total);
        const int key_bytes = snprintf(key, sizeof key, "%llu", (unsigned long long)new_counter());
        struct step step = {.id = 1, .options = {.key = key, .key_bytes = (size_t)key_bytes}};
        EXPECT(call(p->client, "Add", step), OK, APPLIED);
        EXPECT(call(p->client, "Slow", (struct step){.id = 1, .sleep_us = 1}), OK, APPLIED);
        step.options = (struct mrn_client_options){.kind = MRN_CLIENT_READ};
        EXPECT(call(p->client, "Get", step), OK, NONE);
    }
}

static void steady_state(void) {
    cpu_set_t cpus_before, cpus_after;
    sigset_t signals;
    CHECK(sched_getaffinity(0, sizeof cpus_before, &cpus_before) == 0);
    const int slack_ns = prctl(PR_GET_TIMERSLACK);
    struct mrn_gateway_caller caller;
    CHECK(mrn_gateway_caller_init(&caller, "ann") == 0);
    struct pipeline p = {.client = open_with("cpus=0"), .caller = &caller, .id = new_counter()};

    /* The pool reaches its size, with more calls in flight than later. */
    pipeline_begin(&p, 1000, 400);
    pipeline_poll(&p, p.total);
    mixed_load(&p, 1);
    allocation_count = lock_count = 0;
    mixed_load(&p, 10);
    CHECK(allocation_count == 0);
    CHECK(lock_count == 0);

    CHECK(sched_getaffinity(0, sizeof cpus_after, &cpus_after) == 0);
    CHECK(CPU_EQUAL(&cpus_before, &cpus_after) && prctl(PR_GET_TIMERSLACK) == slack_ns);
    CHECK(pthread_sigmask(SIG_BLOCK, NULL, &signals) == 0 && !sigismember(&signals, SIGTERM));
    mrn_client_close(p.client);
}

/* Edge-triggered, so it also fails if a poll leaves packets behind without a deadline of 0. */
static void event_loop(void) {
    struct pipeline p = {.client = open_with(NULL), .id = new_counter()};
    struct epoll_event event = {.events = EPOLLIN | EPOLLET};
    const int loop = epoll_create1(0);
    CHECK(epoll_ctl(loop, EPOLL_CTL_ADD, mrn_client_fd(p.client), &event) == 0);
    uint32_t wakes = 0;
    for (uint32_t in_flight = 1; in_flight <= 4096; in_flight *= 64) {
        pipeline_begin(&p, 200 + 2 * in_flight, in_flight);
        CHECK(mrn_client_deadline_us(p.client) == 0);
        while (p.done < p.total) {
            const uint64_t deadline_us = mrn_client_deadline_us(p.client);
            CHECK(deadline_us <= 1000000);
            wakes += epoll_wait(loop, &event, 1, (int)((deadline_us + 999) / 1000)) == 1;
            CHECK(mrn_client_poll(p.client, 0) >= 0);
        }
    }
    CHECK(wakes > 0);

    /* An idle connection lets the loop sleep. */
    const uint64_t until_us = now_us() + PATIENCE_US;
    while (mrn_client_deadline_us(p.client) < 20000 || epoll_wait(loop, &event, 1, 0) != 0)
        CHECK(mrn_client_poll(p.client, 0) == 0 && now_us() < until_us);
    close(loop);
    mrn_client_close(p.client);
}

/* The results arrive during the pause, which outlasts their timeout and the key range. */
static void survive(const char *pause) {
    enum { COUNT = 48 }; /* a packet each, and so more than one burst */
    struct outcome outcomes[COUNT] = {0}, queued = {0};
    struct mrn_client *client = open_ready(NULL);
    const struct step step = {
        .id = new_counter(), .padding_bytes = 1000, .options.timeout_us = 500000};
    for (uint32_t i = 0; i < COUNT; i++)
        submit(client, "Add", step, &outcomes[i]);
    CHECK(mrn_client_poll(client, 0) >= 0);
    submit(client, "Add", (struct step){.id = step.id}, &queued);
    ask(pause);

    poll_until(client, &queued, 1);
    for (uint32_t i = 0; i < COUNT; i++)
        EXPECT(outcomes[i].result, OK, APPLIED);
    EXPECT(queued.result, OK, APPLIED);
    const struct step read = {.id = step.id, .options.kind = MRN_CLIENT_READ};
    CHECK(reading_of(EXPECT(call(client, "Get", read), OK, NONE)).value == COUNT + 1);
    mrn_client_close(client);
}

static void pause_in_polling(void) {
    survive("wait_for_no_ranges");
}

static void long_pause(void) {
    survive("outlast_session");
}

/* The window has room again after the pause, but the calls behind it have timed out by then. */
static void timeout_during_pause(void) {
    enum { WINDOW = 4096, TIMEOUT_US = 500000 };
    struct outcome ahead = {0}, behind = {0};
    struct mrn_client *client = open_ready(NULL);
    for (uint32_t i = 0; i < WINDOW; i++)
        submit(client, "Add", (struct step){.id = 1}, &ahead);
    const struct step step = {.id = new_counter(), .options.timeout_us = TIMEOUT_US};
    submit(client, "Add", step, &behind);
    CHECK(mrn_client_poll(client, 0) >= 0);
    usleep(2 * TIMEOUT_US);

    poll_until(client, &behind, 1);
    CHECK(behind.result.effect == MRN_EFFECT_NONE && behind.result.is_retryable);
    CHECK(counter_of(client, step.id).value == 0);
    mrn_client_close(client);
}

/* The result arrives between the timeout and the await. Under load, the nodes would have dropped it
 * before a query came, so the await must do without one. */
static void result_before_await(void) {
    struct mrn_client *client = open_ready(NULL), *other = open_ready(NULL);
    const struct step step = {.id = new_counter(), .options.timeout_us = 100000};
    ask("pause_node");
    const struct mrn_client_result timeout = call(client, "Add", step);
    ask("resume_node");
    CHECK(timeout.effect == MRN_EFFECT_UNKNOWN);
    while (counter_of(other, step.id).value == 0)
        continue;
    (void)counter_of(other, step.id); /* the result of an earlier epoch has been sent */

    drops_sends = true;
    CHECK(reading_of(EXPECT(await(client, timeout.id, 1000000), OK, APPLIED)).value == 1);
    drops_sends = false;
    mrn_client_close(client);
    mrn_client_close(other);
}

/* ---- child processes ---- */

static void expect_exit(pid_t child, int expected) {
    int status;
    CHECK(waitpid(child, &status, 0) == child);
    CHECK(WIFEXITED(status) && WEXITSTATUS(status) == expected);
}

static void use_in_child(struct mrn_client *inherited, struct mrn_client_watch *watch,
                         struct step step) {
    struct outcome outcome = {0};
    struct mrn_client_watch *refused;
    CHECK(strstr(EXPECT(call(inherited, "Add", step), FAILED_PRECONDITION, NONE).message, "fork"));
    const struct mrn_client_request request = request_of("Get", step);
    CHECK(mrn_client_submit(inherited, &request, keep_outcome, &outcome) == MRN_ERR_CLOSED);
    CHECK(mrn_client_watch(inherited, &request, keep_outcome, &outcome, &refused) ==
          MRN_ERR_CLOSED);
    CHECK(mrn_client_is_inherited(inherited) && mrn_client_fd(inherited) == -1);
    EXPECT(mrn_client_refusal(inherited, NULL, MRN_ERR_CLOSED), FAILED_PRECONDITION, NONE);
    CHECK(mrn_client_poll(inherited, 0) == MRN_ERR_CLOSED);
    CHECK(mrn_client_start_thread(inherited) == MRN_ERR_CLOSED);
    mrn_client_unwatch(inherited, watch);
    mrn_client_close(inherited);

    struct mrn_client *own = open_with(NULL);
    EXPECT(call(own, "Add", step), OK, APPLIED);
    mrn_client_close(own);
}

/* A child that sent calls would use its parent's ids, and the parent would get their results. */
static void forked_child(void) {
    for (uint32_t has_thread = 0; has_thread <= 1; has_thread++) {
        struct mrn_client *client = open_ready(NULL);
        struct outcome queued = {0}, seen = {0};
        struct mrn_client_watch *watch;
        const struct step step = {.id = new_counter()};
        const struct mrn_client_request request = request_of("Get", step);
        CHECK(mrn_client_watch(client, &request, keep_outcome, &seen, &watch) == 0);
        submit(client, "Add", step, &queued);
        if (has_thread) {
            CHECK(mrn_client_start_thread(client) == 0);
            (void)counter_of(client, step.id);
        }

        const pid_t child = fork();
        if (child == 0) {
            use_in_child(client, watch, step);
            CHECK(queued.count == has_thread);
            _exit(0);
        }
        expect_exit(child, 0);
        CHECK(reading_of(EXPECT(call(client, "Add", step), OK, APPLIED)).value == 3);
        mrn_client_close(client);
        EXPECT(queued.result, OK, APPLIED);
    }
}

static void fork_now(void *user, const struct mrn_client_result *result) {
    (void)result;
    _Atomic pid_t *child = user;
    *child = fork();
}

/* The child returns from the callback into the library. */
static void fork_in_callback(void) {
    for (uint32_t has_thread = 0; has_thread <= 1; has_thread++) {
        struct mrn_client *client = open_ready(NULL);
        const struct step step = {.id = new_counter()};
        const struct mrn_client_request request = request_of("Add", step);
        _Atomic pid_t child = -1;
        CHECK(!has_thread || mrn_client_start_thread(client) == 0);
        CHECK(mrn_client_submit(client, &request, fork_now, &child) == 0);
        const struct mrn_client_result result =
            call(client, "Slow", (struct step){.id = step.id, .sleep_us = 100000});
        if (child == 0) {
            CHECK(strstr(EXPECT(result, FAILED_PRECONDITION, UNKNOWN).message, "fork"));
            _exit(0);
        }
        EXPECT(result, OK, APPLIED);
        mrn_client_close(client);
        expect_exit(child, 0);
    }
}

/* ---- callbacks that close, exit or jump ---- */

static struct mrn_client *global_client;

static void close_global(void) {
    mrn_client_close(global_client);
}

static void close_at_first_result(void *user, const struct mrn_client_result *result) {
    struct outcome *outcome = user;
    const uint32_t count = outcome->count;
    if (count == 0)
        close_global();
    const struct mrn_client_request request = request_of("Add", (struct step){.id = 1});
    CHECK(mrn_client_submit(global_client, &request, keep_outcome, user) == MRN_ERR_CLOSED);
    CHECK(outcome->count == count);
    keep_outcome(outcome, result);
}

static void close_in_callback(void) {
    enum { COUNT = 100 };
    enum { POLLED, BLOCKING, THREADED };
    mrn_client_close(open_ready(NULL));
    const uint32_t descriptors = count_entries("/proc/self/fd");
    for (uint32_t mode = POLLED; mode <= THREADED; mode++) {
        struct outcome outcome = {0}, seen = {0};
        struct mrn_client_watch *watch;
        global_client = open_ready(NULL);
        struct mrn_client_request request = request_of("Get", (struct step){.id = new_counter()});
        CHECK(mrn_client_watch(global_client, &request, keep_outcome, &seen, &watch) == 0);
        poll_until(global_client, &seen, 1);
        request = request_of("Add", (struct step){.id = 1});
        for (uint32_t i = 0; i < COUNT; i++)
            CHECK(mrn_client_submit(global_client, &request, close_at_first_result, &outcome) == 0);

        const struct step endless = {.id = 1, .sleep_us = FOREVER_US};
        if (mode == POLLED)
            CHECK(mrn_client_poll(global_client, PATIENCE_US) == MRN_ERR_CLOSED);
        else if (mode == BLOCKING)
            CHECK(call(global_client, "Slow", endless).is_retryable);
        else
            CHECK(mrn_client_start_thread(global_client) == 0);
        const uint64_t until_us = now_us() + (mode == THREADED ? PATIENCE_US : 0);
        while (seen.count < 2 || count_entries("/proc/self/fd") != descriptors)
            CHECK(now_us() < until_us && usleep(1000) == 0);
        CHECK(outcome.count == COUNT && !EXPECT(seen.result, CANCELED, NONE).is_running);
    }
}

static void exit_now(void *user, const struct mrn_client_result *result) {
    (void)user;
    static int status = 7;
    EXPECT(*result, OK, APPLIED);
    exit(status++);
}

static void exit_on_signal(int number) {
    (void)number;
    exit(7); /* NOLINT(bugprone-signal-handler): programs do it */
}

/* The connection is closed at exit, as by the destructor of a global. */
static void exit_in_callback(void) {
    enum { POLLED, THREADED, HANDLER };
    for (uint32_t mode = POLLED; mode <= HANDLER; mode++) {
        const pid_t child = fork();
        if (child != 0) {
            expect_exit(child, 7);
            continue;
        }
        global_client = open_ready(NULL);
        CHECK(atexit(close_global) == 0);
        const struct mrn_client_request request = request_of("Add", (struct step){.id = 1});
        for (uint32_t i = 0; i < 2 && mode != HANDLER; i++)
            CHECK(mrn_client_submit(global_client, &request, exit_now, NULL) == 0);
        if (mode == HANDLER)
            CHECK(signal(SIGALRM, exit_on_signal) != SIG_ERR && ualarm(50000, 0) == 0);
        if (mode == THREADED)
            CHECK(mrn_client_start_thread(global_client) == 0 && pause() == 0);
        for (;;)
            CHECK(mrn_client_poll(global_client, FOREVER_US) >= 0);
    }
}

static jmp_buf landing;
static bool unwinds;

static _Unwind_Reason_Code land(int version, _Unwind_Action actions, _Unwind_Exception_Class class,
                                struct _Unwind_Exception *exception,
                                struct _Unwind_Context *context, void *frame) {
    (void)version, (void)class, (void)exception;
    CHECK(!(actions & _UA_END_OF_STACK));
    if (_Unwind_GetCFA(context) > (uintptr_t)frame)
        longjmp(landing, 1);
    return _URC_NO_REASON;
}

static void *catching_frame;

/* An exception unwinds each frame of the library, and a longjmp skips them. */
static void jump_out(void *outcome, const struct mrn_client_result *result) {
    static struct _Unwind_Exception exception;
    CHECK(mrn_client_poll(global_client, 0) == MRN_ERR_INVALID);
    keep_outcome(outcome, result);
    if (unwinds)
        CHECK(_Unwind_ForcedUnwind(&exception, land, catching_frame) == _URC_NO_REASON);
    longjmp(landing, 1);
}

/* Runs `action` below `depth` further frames, and requires that a callback jumps out of it. */
[[gnu::noinline]] static void expect_jump(void (*action)(void), uint32_t depth) {
    volatile char ballast[4096] = {0};
    catching_frame = __builtin_frame_address(0);
    if (depth > 0) {
        expect_jump(action, depth - 1);
    } else if (setjmp(landing) == 0) {
        action();
        CHECK(false);
    }
    CHECK(ballast[0] == 0);
}

static void poll_global(void) {
    while (mrn_client_poll(global_client, PATIENCE_US) > 0)
        continue;
}

static void call_global(void) {
    (void)call(global_client, "Slow", (struct step){.id = 1, .sleep_us = 200000});
}

static void jump_from_callback(void) {
    enum { COUNT = 50 };
    for (uint32_t round = 0; round < 2; round++) {
        static struct outcome outcomes[2][COUNT + 2];
        struct outcome *outcome = outcomes[round];
        unwinds = round == 1;
        global_client = open_ready(NULL);
        const struct step step = {.id = new_counter()};
        struct mrn_client_request request = request_of("Add", step);
        for (uint32_t i = 0; i < COUNT; i++)
            CHECK(mrn_client_submit(global_client, &request, jump_out, &outcome[i]) == 0);
        for (uint32_t i = 0; i < COUNT; i++)
            expect_jump(poll_global, i % 3);

        /* The next blocking call must not get the result of the one that was left. */
        CHECK(mrn_client_submit(global_client, &request, jump_out, &outcome[COUNT]) == 0);
        expect_jump(call_global, 0);
        const struct step slower = {.id = step.id, .sleep_us = 400000};
        CHECK(reading_of(EXPECT(call(global_client, "Slow", slower), OK, APPLIED)).value ==
              COUNT + 2);

        request = request_of("Add", step);
        CHECK(mrn_client_submit(global_client, &request, jump_out, &outcome[COUNT + 1]) == 0);
        expect_jump(close_global, 0);
        close_global();
        for (uint32_t i = 0; i < COUNT + 2; i++)
            CHECK(outcome[i].count == 1 && (i > COUNT || outcome[i].reading.value == i + 1));
    }
}

/* ---- signals ---- */

static volatile sig_atomic_t signal_count;

static void count_signal(int number) {
    (void)number;
    signal_count++;
}

/* A poll that missed all signals would last for an hour. */
static void signals(void) {
    const char *const modes[] = {"poll=adaptive", "poll=busy"};
    const struct sigaction action = {.sa_handler = count_signal, .sa_flags = SA_RESTART};
    CHECK(sigaction(SIGALRM, &action, NULL) == 0);
    for (size_t i = 0; i < 2; i++) {
        struct mrn_client *client = open_ready(modes[i]);
        (void)ualarm(20000, 20000);
        for (uint32_t round = 0; round < 3; round++) {
            const sig_atomic_t before = signal_count;
            CHECK(mrn_client_poll(client, FOREVER_US) == 0 && signal_count != before);
        }
        EXPECT(call(client, "Slow", (struct step){.id = 1, .sleep_us = 100000}), OK, APPLIED);
        (void)ualarm(0, 0);
        sigset_t blocked;
        CHECK(pthread_sigmask(SIG_BLOCK, NULL, &blocked) == 0 && !sigismember(&blocked, SIGALRM));
        mrn_client_close(client);
    }
}

/* ---- watches ---- */

static void watches(void) {
    struct mrn_client *client = open_with("watch-interval-ms=10");
    struct mrn_client_watch *watch, *ended, *refused;
    struct outcome seen = {0}, unwatched = {0}, refusal = {0};
    const struct step step = {.id = new_counter()};
    struct mrn_client_request request = request_of("Get", step);
    CHECK(mrn_client_watch(client, &request, keep_outcome, &seen, &watch) == 0);
    CHECK(mrn_client_watch(client, &request, keep_outcome, &unwatched, &ended) == 0);
    request = request_of("Add", step);
    CHECK(mrn_client_watch(client, &request, keep_outcome, &refusal, &refused) == 0);
    poll_until(client, &seen, 1);
    poll_until(client, &unwatched, 1);
    poll_until(client, &refusal, 1);
    CHECK(EXPECT(seen.result, OK, NONE).is_running && seen.reading.value == 0);
    CHECK(!EXPECT(refusal.result, FAILED_PRECONDITION, NONE).is_running);
    mrn_client_unwatch(client, ended);

    for (uint32_t value = 1; value <= 3; value++) {
        EXPECT(call(client, "Add", step), OK, APPLIED);
        poll_until(client, &seen, value + 1);
        CHECK(seen.reading.value == value);
        /* The row is written, but the response stays the same. */
        EXPECT(call(client, "Touch", step), OK, APPLIED);
        CHECK(mrn_client_poll(client, 100000) == 0 && seen.count == value + 1);
    }
    mrn_client_close(client);
    CHECK(!EXPECT(seen.result, CANCELED, NONE).is_running);
    CHECK(seen.count == 5 && unwatched.count == 1 && refusal.count == 1);
}

/* ---- threads ---- */

static void inspect_thread(void *user, const struct mrn_client_result *result) {
    struct pipeline *p = user;
    cpu_set_t cpus;
    sigset_t signals;
    EXPECT(*result, OK, APPLIED);
    CHECK(sched_getaffinity(0, sizeof cpus, &cpus) == 0 && CPU_COUNT(&cpus) == 1);
    CHECK(pthread_sigmask(SIG_BLOCK, NULL, &signals) == 0 && sigismember(&signals, SIGTERM));
    EXPECT(call(p->client, "Add", (struct step){.id = p->id}), FAILED_PRECONDITION, NONE);
    pipeline_begin(p, 2000, 10);
}

static void *call_and_watch(void *client) {
    const struct step step = {.id = new_counter()};
    for (uint64_t i = 1; i <= 100; i++) {
        struct outcome seen = {0};
        struct mrn_client_watch *watch;
        const struct mrn_client_request request = request_of("Get", step);
        CHECK(mrn_client_watch(client, &request, keep_outcome, &seen, &watch) == 0);
        CHECK(reading_of(EXPECT(call(client, "Add", step), OK, APPLIED)).value == i);
        while (i % 10 == 0 && seen.count == 0)
            usleep(100);
        mrn_client_unwatch(client, watch);
        const uint32_t count = seen.count;
        CHECK(counter_of(client, step.id).value == i && seen.count == count);
    }
    return NULL;
}

static void *poll_on_thread(void *client) {
    (void)counter_of(client, 1);
    return NULL;
}

static void threads(void) {
    enum { COUNT = 4 };
    pthread_t others[COUNT];
    char cpus[32];
    snprintf(cpus, sizeof cpus, "cpus=%d", sched_getcpu());
    struct pipeline p = {.client = open_with(cpus), .id = new_counter()};

    /* A polled connection may move between threads. */
    for (uint32_t i = 0; i < 2; i++) {
        CHECK(pthread_create(&others[0], NULL, poll_on_thread, p.client) == 0);
        CHECK(pthread_join(others[0], NULL) == 0);
    }

    const struct mrn_client_request request = request_of("Add", (struct step){.id = 1});
    CHECK(mrn_client_submit(p.client, &request, inspect_thread, &p) == 0);
    CHECK(mrn_client_start_thread(p.client) == 0);
    CHECK(mrn_client_start_thread(p.client) == MRN_ERR_INVALID);
    CHECK(mrn_client_poll(p.client, 0) == MRN_ERR_INVALID);
    for (uint32_t i = 0; i < COUNT; i++)
        CHECK(pthread_create(&others[i], NULL, call_and_watch, p.client) == 0);
    for (uint32_t i = 0; i < COUNT; i++)
        CHECK(pthread_join(others[i], NULL) == 0);
    while (p.done < 2000)
        usleep(1000);
    CHECK(counter_of(p.client, p.id).value == 2000);
    mrn_client_close(p.client);
}

const struct test_case DRIVING_CASES[] = {{"many_connections", many_connections},
                                          {"pinned_range_taken", pinned_range_taken},
                                          {"segments", segments},
                                          {"no_segments", no_segments},
                                          {"full_queue", full_queue},
                                          {"order_across_failover", order_across_failover},
                                          {"steady_state", steady_state},
                                          {"event_loop", event_loop},
                                          {"pause_in_polling", pause_in_polling},
                                          {"long_pause", long_pause},
                                          {"long_responses", long_responses},
                                          {"timeout_during_pause", timeout_during_pause},
                                          {"result_before_await", result_before_await},
                                          {"forked_child", forked_child},
                                          {"fork_in_callback", fork_in_callback},
                                          {"close_in_callback", close_in_callback},
                                          {"exit_in_callback", exit_in_callback},
                                          {"jump_from_callback", jump_from_callback},
                                          {"signals", signals},
                                          {"watches", watches},
                                          {"threads", threads},
                                          {NULL, NULL}};
