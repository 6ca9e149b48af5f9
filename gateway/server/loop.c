#include "gateway/server/loop.h"

#include <stdatomic.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "gateway/client_system.h"
#include "gateway/server/accept.h"
#include "gateway/server/connections.h"
#include "gateway/server/http1.h"
#include "gateway/server/http2.h"
#include "gateway/server/server.h"
#include "gateway/watch/watch.h"

#define STEP_BYTES 1024 /* of a body take as long as a request without one */
#define TICK_US 100000
#define LISTENERS_US 250
#define EVENTS_MAX 64
#define ROUNDS_MAX 3
#define LOADED_HELD 8

static struct {
    struct mrn_gateway *gateway;
    struct gateway_guest guest;
    int epoll;
    uint32_t watched; /* sockets in it, besides the listeners */
    uint64_t now_us;  /* of this round, or of the packets' turn within it */
    uint64_t ticked_us, polled_us;
    size_t turn_bytes; /* dealt with since packets last had their turn */
    uint32_t held;
    _Atomic bool woken, draining;
    _Atomic uint32_t left;       /* connections, while draining */
    bool moved, quiesced, alone; /* alone: the gateway has stopped */
} loop = {.left = UINT32_MAX};

uint64_t loop_hold(void) {
    loop.held++;
    return loop.now_us + LOOP_HOLD_US;
}

bool loop_is_past(uint64_t until_us) {
    return loop.now_us >= until_us;
}

void loop_release(void) {
    loop.held--;
}

void loop_moved(void) {
    loop.moved = true;
}

void loop_count(size_t body_bytes) {
    loop.turn_bytes += STEP_BYTES + body_bytes;
}

void loop_take_turns(void) {
    if (loop.alone || loop.turn_bytes < LOOP_TURN_BYTES)
        return;
    gateway_pass(loop.gateway);
    loop.turn_bytes = 0;
    loop.now_us = gateway_clock_us();
}

void loop_wake(void) {
    atomic_store(&loop.woken, true);
    gateway_wake(loop.gateway);
}

bool loop_watch_listener(int socket, struct loop_watcher *watcher) {
    return !epoll_ctl(loop.epoll, EPOLL_CTL_ADD, socket,
                      &(struct epoll_event){.events = EPOLLIN, .data.ptr = watcher});
}

void loop_unwatch_listener(int socket) {
    (void)epoll_ctl(loop.epoll, EPOLL_CTL_DEL, socket, NULL);
}

bool loop_watch(int socket, struct loop_watcher *watcher, uint32_t events) {
    bool added = !epoll_ctl(loop.epoll, EPOLL_CTL_ADD, socket,
                            &(struct epoll_event){.events = events, .data.ptr = watcher});
    loop.watched += added;
    return added;
}

void loop_rewatch(int socket, struct loop_watcher *watcher, uint32_t events) {
    (void)epoll_ctl(loop.epoll, EPOLL_CTL_MOD, socket,
                    &(struct epoll_event){.events = events, .data.ptr = watcher});
}

void loop_unwatch(int socket) {
    (void)epoll_ctl(loop.epoll, EPOLL_CTL_DEL, socket, NULL);
    loop.watched--;
}

static void poll_sockets(void) {
    if (!loop.watched && loop.held && loop.now_us - loop.polled_us < LISTENERS_US)
        return;
    loop.polled_us = loop.now_us;
    struct epoll_event events[EVENTS_MAX];
    int count = epoll_wait(loop.epoll, events, EVENTS_MAX, 0);
    for (int i = 0; i < count; i++) {
        struct loop_watcher *watcher = events[i].data.ptr;
        watcher->ready(watcher, events[i].events);
        loop.moved = true;
    }
}

static void tick(void) {
    loop.ticked_us = loop.now_us;
    connections_check_hangups();
    accept_tick();
    http1_tick();
    http2_tick();
    buffers_tick();
    watch_tick();
    if (loop.alone)
        return;
    http1_time_out_abandoned(loop.gateway);
    http2_time_out_abandoned(loop.gateway);
}

static void run_round(void) {
    loop.now_us = gateway_clock_us();
    loop.moved = false;
    if (atomic_load(&loop.woken))
        (void)atomic_exchange(&loop.woken, false);
    if (loop.now_us - loop.ticked_us >= TICK_US)
        tick();
    bool draining = atomic_load(&loop.draining);
    if (draining && !loop.quiesced) {
        accept_drain();
        http2_drain();
    }
    loop.quiesced = draining;
    poll_sockets();
    watch_run();
    http2_run();
    http1_run();
    accept_resume();
    if (draining)
        atomic_store(&loop.left, connections_end_idle());
}

/* A packet to the nodes takes as long as a part of a call, whether it has one call or thirty. So under load the
 * packets have their turn after some rounds, unless one brings nothing. */
static void run_rounds(void) {
    uint32_t left = ROUNDS_MAX;
    loop.turn_bytes = 0;
    do
        run_round();
    while (--left && loop.moved && loop.held >= LOADED_HELD);
}

/* To the library a held request is work that is left, so it cannot say then whether there is more. That waits for
 * the next pass, which comes within a millisecond while a call is under way. */
static bool has_work(void) {
    return loop.moved || atomic_load(&loop.woken) || http2_has_work() || watch_has_work() ||
           (!loop.held && http1_has_work());
}

bool loop_start(struct server *server, int listener, int local_listener) {
    loop.gateway = server->gateway;
    loop.epoll = epoll_create1(EPOLL_CLOEXEC);
    buffers_start(server->config.http_buffer_bytes);
    if (loop.epoll < 0 ||
        !http1_start(server, connections_start(server->config.http_connections_max,
                                               server->config.watches_max)) ||
        !watch_start(server) || !http2_start(server) || !accept_start(listener, local_listener))
        return false;
    loop.guest =
        (struct gateway_guest){.fds = {loop.epoll, http1_descriptor(false), http1_descriptor(true)},
                               .run = run_rounds,
                               .has_work = has_work};
    gateway_host(loop.gateway, &loop.guest);
    return true;
}

void loop_stop(void) {
    http2_stop();
    http1_stop();
    accept_stop();
    watch_stop();
    close(loop.epoll);
}

bool loop_drain(void) {
    atomic_store(&loop.draining, true);
    return !atomic_load(&loop.left);
}

void loop_run(void) {
    loop.alone = true;
    do
        run_round();
    while (has_work());
}
