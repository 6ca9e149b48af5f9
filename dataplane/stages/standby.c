#include "dataplane/stages/standby.h"

#include <assert.h>
#include <errno.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "common/clock.h"
#include "dataplane/net/net.h"
#include <maroon/error.h>

#define SECOND_NS UINT64_C(1000000000)
#define PUSH_NS UINT64_C(1000000) /* the timer moves in such steps: each is a system call */
#define SOON_NS UINT64_C(1500000)
#define HELD_WAIT_US 200

static void set_timer(const struct standby *b, uint64_t at_ns) {
    const struct itimerspec when = {
        .it_value = {(time_t)(at_ns / SECOND_NS), (long)(at_ns % SECOND_NS)}};
    (void)timerfd_settime(b->timer_fd, TFD_TIMER_ABSTIME, &when, NULL);
}

/* ---- the standby thread ---- */

/* Returns false if no call runs. The next standby_lend then sets the timer again. */
static bool take(struct standby *b) {
    for (;;) {
        uint32_t state = STANDBY_LENT;
        if (atomic_compare_exchange_strong(&b->state, &state, STANDBY_TAKEN))
            return true;
        if (state == STANDBY_OWNED)
            return false;
        (void)usleep(HELD_WAIT_US);
    }
}

static void give_back(struct standby *b) {
    uint32_t state = STANDBY_TAKEN;
    if (!atomic_compare_exchange_strong(&b->state, &state, STANDBY_LENT))
        sem_post(&b->returned); /* standby_recall waits for it */
}

static void *run(void *argument) {
    struct standby *b = argument;
    uint64_t expirations;
    net_thread_short_turns();
    while (!atomic_load(&b->stops))
        if (read(b->timer_fd, &expirations, sizeof expirations) > 0 && take(b)) {
            b->stand_in(b->context);
            give_back(b);
        }
    return NULL;
}

int standby_start(struct standby *b, struct sleeper *sleeper, void (*stand_in)(void *context),
                  void *context) {
    b->sleeper = sleeper;
    b->stand_in = stand_in;
    b->context = context;
    b->timer_fd = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC);
    if (b->timer_fd < 0)
        return MRN_ERR_IO;
    sem_init(&b->returned, 0, 0);
    if (pthread_create(&b->thread, NULL, run, b)) {
        close(b->timer_fd);
        return MRN_ERR_NO_MEMORY;
    }
    pthread_setname_np(b->thread, "standby");
    b->started = true;
    return 0;
}

void standby_stop(struct standby *b) {
    if (!b->started)
        return;
    atomic_store(&b->stops, true);
    set_timer(b, 1);
    pthread_join(b->thread, NULL);
    sem_destroy(&b->returned);
    close(b->timer_fd);
    b->started = false;
}

/* ---- the execution thread ---- */

void standby_next_call(struct standby *b, uint64_t now_ns) {
    if (atomic_load_explicit(&b->state, memory_order_relaxed) == STANDBY_OWNED)
        return; /* epochs also run at the start and the end, without other stages */
    atomic_store_explicit(&b->call_ns, now_ns, memory_order_relaxed);
    if (!b->started || b->due_ns >= now_ns + STANDBY_CALL_LONG_NS)
        return;
    b->due_ns = now_ns + STANDBY_CALL_LONG_NS + PUSH_NS;
    set_timer(b, b->due_ns);
}

void standby_idle(struct standby *b, uint64_t now_ns) {
    if (b->due_ns <= now_ns || b->due_ns >= now_ns + SOON_NS)
        return;
    b->due_ns = 0;
    set_timer(b, 0);
}

/* The clock is read last, so that a timer which found nothing lent is known to have expired. */
void standby_lend(struct standby *b) {
    standby_release(b);
    standby_next_call(b, clock_read_ns(CLOCK_MONOTONIC));
}

void standby_wait_begin(struct standby *b) {
    atomic_fetch_add(&b->wait_depth, 1);
}

void standby_wait_end(struct standby *b) {
    standby_next_call(b, clock_read_ns(CLOCK_MONOTONIC));
    atomic_fetch_sub(&b->wait_depth, 1);
}

static void wait_for_stages(struct standby *b) {
    sleeper_wake(b->sleeper);
    while (sem_wait(&b->returned))
        assert(errno == EINTR);
}

void standby_recall(struct standby *b) {
    wait_for_stages(b);
    standby_next_call(b, clock_read_ns(CLOCK_MONOTONIC));
}

void standby_reclaim(struct standby *b) {
    if (atomic_exchange(&b->state, STANDBY_OWNED) == STANDBY_TAKEN)
        wait_for_stages(b);
    atomic_store_explicit(&b->call_ns, 0, memory_order_relaxed);
}
