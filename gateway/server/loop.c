#include "gateway/server/loop.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <sys/un.h>
#include <unistd.h>

#include "gateway/client_system.h"
#include "gateway/server/connections.h"
#include "gateway/server/http1.h"

/* Packets have a turn after so much of a round, so the nodes work while the rest is read. A clock would cost more. */
#define TURN_BYTES 32768
#define STEP_BYTES 1024 /* of a body take as long as a request without one */
#define HANGUPS_US 100000
#define ROUNDS_MAX 3
#define LOADED_HELD 8

struct added {
    struct added *next;
    int socket;
};

static struct {
    struct MHD_Daemon *daemon;
    struct mrn_gateway *gateway;
    struct gateway_guest guest;
    _Atomic(struct added *) added;
    uint64_t now_us; /* of this round, or of the packets' turn within it */
    uint64_t hangups_us;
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
    if (loop.alone || loop.turn_bytes < TURN_BYTES)
        return;
    gateway_pass(loop.gateway);
    loop.turn_bytes = 0;
    loop.now_us = gateway_clock_us();
}

void loop_wake(void) {
    atomic_store(&loop.woken, true);
    gateway_wake(loop.gateway);
}

void loop_add(int socket) {
    struct added *added = malloc(sizeof *added);
    if (!added) {
        close(socket);
        return;
    }
    *added = (struct added){atomic_load(&loop.added), socket};
    while (!atomic_compare_exchange_weak(&loop.added, &added->next, added))
        continue;
    loop_wake();
}

static void take_added(void) {
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    struct added *added = atomic_load(&loop.added) ? atomic_exchange(&loop.added, NULL) : NULL;
    for (struct added *next; added; added = next) {
        next = added->next;
        (void)MHD_add_connection(loop.daemon, added->socket, (struct sockaddr *)&address,
                                 sizeof address);
        free(added);
    }
}

static void run_round(void) {
    loop.now_us = gateway_clock_us();
    loop.moved = false;
    if (atomic_load(&loop.woken))
        (void)atomic_exchange(&loop.woken, false);
    take_added();
    if (loop.now_us - loop.hangups_us >= HANGUPS_US) {
        loop.hangups_us = loop.now_us;
        connections_check_hangups();
        if (!loop.alone)
            http1_time_out_abandoned(loop.gateway);
    }
    bool draining = atomic_load(&loop.draining);
    if (draining && !loop.quiesced)
        (void)MHD_quiesce_daemon(loop.daemon);
    loop.quiesced = draining;
    (void)MHD_run(loop.daemon);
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
    MHD_UNSIGNED_LONG_LONG ms;
    return loop.moved || atomic_load(&loop.woken) ||
           (!loop.held && MHD_get_timeout(loop.daemon, &ms) == MHD_YES && !ms);
}

void loop_start(struct MHD_Daemon *daemon, struct mrn_gateway *gateway) {
    loop.daemon = daemon;
    loop.gateway = gateway;
    loop.guest = (struct gateway_guest){
        .fd = MHD_get_daemon_info(daemon, MHD_DAEMON_INFO_EPOLL_FD)->epoll_fd,
        .run = run_rounds,
        .has_work = has_work};
    gateway_host(gateway, &loop.guest);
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
