#include "security/handshaker.h"

#include <assert.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/fork_guard.h"
#include "common/queue.h"
#include "security/gateway_log.h"
#include "security/handshaker_tls.h"
#include <maroon/error.h>

#define NOTICE_RING_COUNT 64
#define SESSION_LIFE_US (2 * (uint64_t)HANDSHAKE_TIMEOUT_US)
#define IDLE_US 1000000   /* between looks for abandoned sessions */
#define RING_FULL_US 1000 /* between looks at a port that does not take its events */
#define EXIT_WAIT_US 1000000
#define NS_PER_US 1000

enum kind { NODES, GATEWAYS, KIND_COUNT };

struct pending {
    struct handshaker_tls *tls; /* NULL: the slot is free */
    uint32_t own_key;
    uint64_t started_us, cpu_ns;
};

struct handshaker_link {
    struct handshaker_link *next;
    struct handshaker_link_setup setup;
    struct queue requests, events, notices;
    /* The rest is the engine's. */
    uint64_t served_turn;
    struct pending pending[HANDSHAKER_SESSIONS_MAX];
};

static const int64_t share_percent[KIND_COUNT] = {HANDSHAKER_NODES_PERCENT,
                                                  HANDSHAKER_GATEWAYS_PERCENT};

static struct {
    pthread_mutex_t life; /* guards `users`, and the start and end of the thread */
    uint32_t users;
    pthread_t thread;
    struct sleeper sleeper;
    pthread_mutex_t mutex; /* guards the rest; the thread holds it for one step at a time */
    bool stopping;
    struct handshaker_link *links;
    int64_t credit_ns[KIND_COUNT]; /* CPU time that may still be used; negative: overdrawn */
    uint64_t credited_us, turn, swept_us;
    struct refusal_log log;
} engine = {.life = PTHREAD_MUTEX_INITIALIZER, .mutex = PTHREAD_MUTEX_INITIALIZER};

static struct gateway_log gateway_log; /* guarded by engine.mutex */

/* ---- sessions ---- */

static void forget(struct pending *pending) {
    handshaker_tls_close(pending->tls);
    *pending = (struct pending){0};
}

static struct pending *find(struct handshaker_link *link, uint32_t own_key) {
    for (uint32_t i = 0; i < HANDSHAKER_SESSIONS_MAX; i++)
        if (link->pending[i].tls && link->pending[i].own_key == own_key)
            return &link->pending[i];
    return NULL;
}

/* A table has fewer handshakes than there are slots, so if none is free, it has abandoned some. */
static struct pending *free_slot(struct handshaker_link *link) {
    struct pending *oldest = &link->pending[0];
    for (uint32_t i = 0; i < HANDSHAKER_SESSIONS_MAX; i++) {
        if (!link->pending[i].tls)
            return &link->pending[i];
        if (link->pending[i].started_us < oldest->started_us)
            oldest = &link->pending[i];
    }
    forget(oldest);
    return oldest;
}

static void forget_abandoned(uint64_t now_us) {
    if (now_us - engine.swept_us < IDLE_US)
        return;
    engine.swept_us = now_us;
    for (struct handshaker_link *link = engine.links; link; link = link->next)
        for (uint32_t i = 0; i < HANDSHAKER_SESSIONS_MAX; i++)
            if (link->pending[i].tls && now_us - link->pending[i].started_us > SESSION_LIFE_US)
                forget(&link->pending[i]);
}

/* ---- one request ---- */

static enum kind kind_of(const struct handshaker_link *link) {
    return link->setup.serves_gateways ? GATEWAYS : NODES;
}

static void serve(struct handshaker_link *link, const struct handshake_request *request,
                  uint64_t now_us) {
    struct pending *pending = find(link, request->own_key);
    if (pending && request->kind != HANDSHAKE_CONTINUE)
        forget(pending);
    if (request->kind != HANDSHAKE_START && !(pending && pending->tls))
        return;

    uint64_t before_ns = clock_read_ns(CLOCK_THREAD_CPUTIME_ID);
    if (request->kind == HANDSHAKE_START) {
        pending = free_slot(link);
        *pending = (struct pending){
            .tls = handshaker_tls_open(link->setup.security, link->setup.aes, request),
            .own_key = request->own_key,
            .started_us = now_us};
    }
    struct handshake_event event = {
        .kind = HANDSHAKE_FAILED, .refusal = IDENTITY_TLS_FAILED, .own_key = request->own_key};
    char why[IDENTITY_ERROR_BYTES] = "GnuTLS cannot start a session";
    if (pending->tls)
        handshaker_tls_step(pending->tls, request, &event, why);
    if (event.kind == HANDSHAKE_FAILED) {
        struct refusal_notice notice = {.kind = REFUSAL_OF_PEER,
                                        .refusal = event.refusal,
                                        .ipv4 = request->ipv4,
                                        .port = request->port,
                                        .peer = event.peer};
        refusal_log_write(&engine.log, link->setup.security, &notice, why, now_us);
    }
    if (event.kind == HANDSHAKE_DONE && link->setup.serves_gateways)
        (void)gateway_log_write(&gateway_log, &event.peer, request->ipv4, request->port, now_us);
    uint64_t earlier_ns = pending->cpu_ns;
    if (event.kind != HANDSHAKE_FLIGHT)
        forget(pending);

    uint64_t used_ns = clock_read_ns(CLOCK_THREAD_CPUTIME_ID) - before_ns;
    int64_t *credit_ns = &engine.credit_ns[kind_of(link)];
    *credit_ns -= (int64_t)used_ns;
    if (event.kind == HANDSHAKE_FLIGHT)
        pending->cpu_ns = used_ns;
    else if (event.kind == HANDSHAKE_DONE)
        *credit_ns +=
            (int64_t)((earlier_ns + used_ns) * (100 - HANDSHAKER_SUCCESS_CHARGE_PERCENT) / 100);
    bool queued = queue_put(&link->events, &event);
    assert(queued); /* next_link saw room */
    explicit_bzero(&event, sizeof event);
}

/* ---- the thread ---- */

static void add_credit(uint64_t now_us) {
    const int64_t most_ns = (int64_t)HANDSHAKER_BURST_US * NS_PER_US;
    int64_t passed_ns = (int64_t)(now_us - engine.credited_us) * NS_PER_US;
    engine.credited_us = now_us;
    for (uint32_t kind = 0; kind < KIND_COUNT; kind++) {
        int64_t credit_ns = engine.credit_ns[kind] + passed_ns / 100 * share_percent[kind];
        engine.credit_ns[kind] = credit_ns < most_ns ? credit_ns : most_ns;
    }
}

/* Returns 0 if the link has a request that may be served now. */
static uint64_t link_wait_us(const struct handshaker_link *link) {
    int64_t credit_ns = engine.credit_ns[kind_of(link)];
    if (!queue_count(&link->requests))
        return IDLE_US;
    if (credit_ns < 0)
        return (uint64_t)(-credit_ns * 100 / share_percent[kind_of(link)]) / NS_PER_US + 1;
    return queue_room(&link->events) ? 0 : RING_FULL_US;
}

/* Links take turns. No kind has priority: on a busy machine the thread gets less CPU time than either
 * share, so a flood of one kind would starve the other. Without a link to serve, *ret_wait_us is the
 * time to sleep. */
static struct handshaker_link *next_link(uint64_t *ret_wait_us) {
    struct handshaker_link *best = NULL;
    *ret_wait_us = IDLE_US;
    for (struct handshaker_link *link = engine.links; link; link = link->next) {
        uint64_t wait_us = link_wait_us(link);
        if (wait_us < *ret_wait_us)
            *ret_wait_us = wait_us;
        if (!wait_us && (!best || link->served_turn < best->served_turn))
            best = link;
    }
    return best;
}

static void log_notices(uint64_t now_us) {
    struct refusal_notice notice;
    for (struct handshaker_link *link = engine.links; link; link = link->next)
        for (uint32_t i = 0; i < NOTICE_RING_COUNT && queue_take(&link->notices, &notice, 1); i++)
            refusal_log_write(&engine.log, link->setup.security, &notice, "", now_us);
}

/* Serves at most one request. Returns how long to sleep. */
static uint64_t step(void) {
    uint64_t now_us = clock_read_us(CLOCK_MONOTONIC), wait_us;
    add_credit(now_us);
    forget_abandoned(now_us);
    log_notices(now_us);
    struct handshaker_link *link = next_link(&wait_us);
    struct handshake_request request;
    if (link && queue_take(&link->requests, &request, 1)) {
        link->served_turn = ++engine.turn;
        serve(link, &request, now_us);
    }
    return wait_us;
}

static void *run(void *unused) {
    (void)unused;
    /* A batch thread never preempts another when it wakes up. Unlike an idle one it cannot be starved
     * by a thread that polls. */
    (void)pthread_setschedparam(pthread_self(), SCHED_BATCH, &(struct sched_param){0});
    for (bool announced = false;;) {
        fork_guard_enter();
        pthread_mutex_lock(&engine.mutex);
        bool stopping = engine.stopping;
        uint64_t wait_us = stopping ? 0 : step();
        pthread_mutex_unlock(&engine.mutex);
        fork_guard_leave();
        if (stopping)
            return NULL;
        if (wait_us && !announced) { /* and look once more: sleeper.h */
            sleeper_begin(&engine.sleeper);
            announced = true;
            continue;
        }
        bool woken = false;
        if (wait_us)
            woken = poll(&(struct pollfd){.fd = engine.sleeper.fd, .events = POLLIN}, 1,
                         (int)((wait_us + 999) / 1000)) > 0;
        else
            sched_yield(); /* a dataplane thread on this core waits for one step at most */
        sleeper_end(&engine.sleeper, woken);
        announced = false;
    }
}

static int start_thread(void) {
    int error = sleeper_open(&engine.sleeper);
    if (error)
        return error;
    engine.stopping = false;
    engine.credited_us = clock_read_us(CLOCK_MONOTONIC);
    for (uint32_t kind = 0; kind < KIND_COUNT; kind++)
        engine.credit_ns[kind] = (int64_t)HANDSHAKER_BURST_US * NS_PER_US;
    memset(&engine.log, 0, sizeof engine.log);
    sigset_t all, before; /* signals are for the program's own threads */
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    error = pthread_create(&engine.thread, NULL, run, NULL);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (error) {
        sleeper_close(&engine.sleeper);
        return MRN_ERR_NO_MEMORY;
    }
    pthread_setname_np(engine.thread, "handshakes");
    return 0;
}

/* The thread and the links stay with the parent, so the child's first link starts another thread. */
static void reset_in_child(void) {
    if (engine.users)
        sleeper_close(&engine.sleeper);
    engine.users = 0;
    engine.links = NULL;
    pthread_mutex_init(&engine.life, NULL);
    pthread_mutex_init(&engine.mutex, NULL);
}

static void follow_forks(void) {
    (void)pthread_atfork(NULL, NULL, reset_in_child);
}

/* A program may exit with open links. GnuTLS then frees its global state, after this has run. */
[[gnu::destructor]] static void stop_at_exit(void) {
    const struct timespec until = clock_deadline(EXIT_WAIT_US);
    if (pthread_mutex_clocklock(&engine.mutex, CLOCK_MONOTONIC, &until) != 0)
        return; /* a signal handler has called exit on the thread that holds it */
    engine.stopping = true;
    pthread_mutex_unlock(&engine.mutex);
}

int handshaker_start(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, follow_forks);

    pthread_mutex_lock(&engine.life);
    int error = engine.users ? 0 : start_thread();
    engine.users += !error;
    pthread_mutex_unlock(&engine.life);
    return error;
}

void handshaker_stop(void) {
    pthread_mutex_lock(&engine.life);
    assert(engine.users > 0);
    if (--engine.users == 0) {
        pthread_mutex_lock(&engine.mutex);
        assert(!engine.links); /* each link counts as a user */
        engine.stopping = true;
        pthread_mutex_unlock(&engine.mutex);
        sleeper_wake(&engine.sleeper);
        pthread_join(engine.thread, NULL);
        sleeper_close(&engine.sleeper);
    }
    pthread_mutex_unlock(&engine.life);
}

/* ---- links ---- */

static void free_link(struct handshaker_link *link) {
    queue_close(&link->requests);
    queue_close(&link->events);
    queue_close(&link->notices);
    free(link);
}

int handshaker_link_open(const struct handshaker_link_setup *setup,
                         struct handshaker_link **ret_link) {
    struct handshaker_link *link = calloc(1, sizeof *link);
    if (!link)
        return MRN_ERR_NO_MEMORY;
    link->setup = *setup;
    int error =
        queue_open(&link->requests, HANDSHAKER_RING_COUNT, sizeof(struct handshake_request));
    if (!error)
        error = queue_open(&link->events, HANDSHAKER_RING_COUNT, sizeof(struct handshake_event));
    if (!error)
        error = queue_open(&link->notices, NOTICE_RING_COUNT, sizeof(struct refusal_notice));
    if (!error)
        error = handshaker_start();
    if (error) {
        free_link(link);
        return error;
    }
    link->requests.reader = link->notices.reader = &engine.sleeper;
    pthread_mutex_lock(&engine.mutex);
    link->next = engine.links;
    engine.links = link;
    pthread_mutex_unlock(&engine.mutex);
    *ret_link = link;
    return 0;
}

void handshaker_link_close(struct handshaker_link *link) {
    if (!link)
        return;
    pthread_mutex_lock(&engine.mutex);
    log_notices(clock_read_us(CLOCK_MONOTONIC));
    for (struct handshaker_link **at = &engine.links; *at; at = &(*at)->next)
        if (*at == link) {
            *at = link->next;
            break;
        }
    pthread_mutex_unlock(&engine.mutex);
    for (uint32_t i = 0; i < HANDSHAKER_SESSIONS_MAX; i++)
        forget(&link->pending[i]);
    struct handshake_event event;
    while (handshaker_event_next(link, &event))
        explicit_bzero(&event, sizeof event);
    free_link(link);
    handshaker_stop();
}

void handshaker_link_wakes(struct handshaker_link *link, struct sleeper *sleeper) {
    link->events.reader = sleeper;
}

bool handshaker_has_room(const struct handshaker_link *link) {
    return queue_room(&link->requests) != 0;
}

bool handshaker_request(struct handshaker_link *link, const struct handshake_request *request) {
    return queue_put(&link->requests, request);
}

bool handshaker_has_event(const struct handshaker_link *link) {
    return queue_count(&link->events) != 0;
}

bool handshaker_event_next(struct handshaker_link *link, struct handshake_event *ret_event) {
    return queue_count(&link->events) && queue_take_secret(&link->events, ret_event);
}

void handshaker_log(struct handshaker_link *link, const struct refusal_notice *notice) {
    (void)queue_put(&link->notices, notice);
}
