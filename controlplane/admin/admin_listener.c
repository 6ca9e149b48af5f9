#include "controlplane/admin/admin_listener.h"

#include <errno.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"

#define ACCEPTS_MAX 16 /* in one pass of the loop */
#define TICK_MS 500
#define HANDSHAKE_MS (1000 / ADMIN_LISTENER_HANDSHAKES_PER_S)
#define TLS_RECORD_HANDSHAKE 22 /* the first byte that a TLS client sends */

enum stage { STAGE_FREE = 0, STAGE_SILENT, STAGE_PLAIN, STAGE_TLS };

struct waiter {
    struct admin_listener *listener;
    enum stage stage;
    int socket;
    union {
        struct sockaddr any;
        struct sockaddr_in ipv4;
        struct sockaddr_in6 ipv6;
    } address;
    socklen_t address_bytes;
    uint64_t number, deadline_ms; /* the number gives the order of arrival */
    unsigned share;               /* waiters from the same host, including this one */
};

struct admin_listener {
    struct admin_listener_setup setup;
    struct loop_timer timer;
    bool paused; /* accept failed; it is tried again at the next tick */
    uint64_t accepted;
    uint64_t handshakes_paid_ms; /* when the admitted handshakes fit the rate again */
    struct waiter waiters[ADMIN_LISTENER_WAITING_MAX];
};

static void on_connections(void *context, int fd, uint32_t events);
static void on_tick(void *context);

static bool same_host(const struct waiter *a, const struct waiter *b) {
    if (a->address.any.sa_family == AF_INET)
        return a->address.ipv4.sin_addr.s_addr == b->address.ipv4.sin_addr.s_addr;
    return IN6_ARE_ADDR_EQUAL(&a->address.ipv6.sin6_addr, &b->address.ipv6.sin6_addr);
}

/* Frees the slot. The socket stays open. */
static void release(struct waiter *waiter) {
    loop_fd_clear(waiter->listener->setup.loop, waiter->socket);
    waiter->stage = STAGE_FREE;
    for (size_t i = 0; i < ADMIN_LISTENER_WAITING_MAX; i++) {
        struct waiter *other = &waiter->listener->waiters[i];
        if (other->stage && same_host(other, waiter))
            other->share--;
    }
}

static void drop(struct waiter *waiter) {
    release(waiter);
    close(waiter->socket);
}

/* ---- admission ---- */

static struct waiter *next_in_turn(struct admin_listener *listener, enum stage stage) {
    struct waiter *best = NULL;
    for (size_t i = 0; i < ADMIN_LISTENER_WAITING_MAX; i++) {
        struct waiter *w = &listener->waiters[i];
        if (w->stage == stage && (!best || w->share < best->share ||
                                  (w->share == best->share && w->number < best->number)))
            best = w;
    }
    return best;
}

/* Returns whether connections of this stage are left waiting. */
static bool admit(struct admin_listener *listener, enum stage stage) {
    const struct admin_listener_setup *setup = &listener->setup;
    uint64_t now_ms = clock_now_ms();
    bool tls = stage == STAGE_TLS;
    if (listener->handshakes_paid_ms < now_ms)
        listener->handshakes_paid_ms = now_ms;
    for (struct waiter *waiter; (waiter = next_in_turn(listener, stage));) {
        uint64_t owed = (listener->handshakes_paid_ms - now_ms) / HANDSHAKE_MS;
        if ((tls && owed >= ADMIN_LISTENER_HANDSHAKES_BURST) ||
            !setup->has_space(setup->context, tls))
            return true;
        listener->handshakes_paid_ms += tls ? HANDSHAKE_MS : 0;
        release(waiter);
        setup->take(setup->context, waiter->socket, tls, &waiter->address.any,
                    waiter->address_bytes);
    }
    return false;
}

static void advance(struct admin_listener *listener) {
    struct loop *loop = listener->setup.loop;
    bool queued = admit(listener, STAGE_PLAIN);
    queued |= admit(listener, STAGE_TLS);
    uint64_t delay_ms = queued ? HANDSHAKE_MS : TICK_MS;
    if (!listener->timer.set || listener->timer.due_ns > loop_now_ns(loop) + delay_ms * 1000000)
        loop_timer_set(loop, &listener->timer, delay_ms, on_tick, listener);
}

static void on_tick(void *context) {
    struct admin_listener *listener = context;
    uint64_t now_ms = clock_now_ms();
    for (size_t i = 0; i < ADMIN_LISTENER_WAITING_MAX; i++) {
        struct waiter *w = &listener->waiters[i];
        if (w->stage && now_ms >= w->deadline_ms)
            drop(w);
    }
    if (listener->paused)
        listener->paused = loop_fd_set(listener->setup.loop, listener->setup.socket, EPOLLIN,
                                       on_connections, listener) != 0;
    advance(listener);
}

/* ---- accepting ---- */

static void on_hangup(void *context, int fd, uint32_t events) {
    (void)fd, (void)events;
    drop(context);
}

static void peek(struct waiter *waiter) {
    struct loop *loop = waiter->listener->setup.loop;
    uint8_t first;
    ssize_t count = recv(waiter->socket, &first, 1, MSG_PEEK);
    if (count < 0 && (errno == EAGAIN || errno == EINTR))
        return;
    if (count <= 0) {
        drop(waiter);
        return;
    }
    waiter->stage = first == TLS_RECORD_HANDSHAKE ? STAGE_TLS : STAGE_PLAIN;
    /* A TLS client that has closed its side cannot finish a handshake, so it gets none. */
    if (waiter->stage == STAGE_PLAIN)
        loop_fd_clear(loop, waiter->socket);
    else if (loop_fd_set(loop, waiter->socket, EPOLLRDHUP, on_hangup, waiter))
        drop(waiter);
}

static void on_first_byte(void *context, int fd, uint32_t events) {
    (void)fd, (void)events;
    struct waiter *waiter = context;
    peek(waiter);
    advance(waiter->listener);
}

/* A free slot, or else that of the oldest connection of the host that has the most. */
static struct waiter *claim_slot(struct admin_listener *listener) {
    struct waiter *victim = listener->waiters;
    for (size_t i = 0; i < ADMIN_LISTENER_WAITING_MAX; i++) {
        struct waiter *w = &listener->waiters[i];
        if (!w->stage)
            return w;
        if (w->share > victim->share || (w->share == victim->share && w->number < victim->number))
            victim = w;
    }
    mrn_log_warning("admin_backlog_full",
                    "waiting=%d do=\"find the host that floods the admin port with connections\"",
                    ADMIN_LISTENER_WAITING_MAX);
    drop(victim);
    return victim;
}

static void add(struct admin_listener *listener, const struct waiter *accepted) {
    struct waiter *waiter = claim_slot(listener);
    *waiter = *accepted;
    for (size_t i = 0; i < ADMIN_LISTENER_WAITING_MAX; i++) {
        struct waiter *other = &listener->waiters[i];
        if (other != waiter && other->stage && same_host(other, waiter)) {
            other->share++;
            waiter->share++;
        }
    }
    if (loop_fd_set(listener->setup.loop, waiter->socket, EPOLLIN, on_first_byte, waiter))
        drop(waiter);
    else
        peek(waiter);
}

static void on_connections(void *context, int fd, uint32_t events) {
    (void)events;
    struct admin_listener *listener = context;
    for (int i = 0; i < ACCEPTS_MAX; i++) {
        struct waiter accepted = {.listener = listener,
                                  .stage = STAGE_SILENT,
                                  .address_bytes = sizeof accepted.address,
                                  .number = listener->accepted++,
                                  .deadline_ms = clock_now_ms() + ADMIN_LISTENER_WAIT_MS,
                                  .share = 1};
        accepted.socket = accept4(fd, &accepted.address.any, &accepted.address_bytes,
                                  SOCK_CLOEXEC | SOCK_NONBLOCK);
        if (accepted.socket < 0) {
            listener->paused = errno != EAGAIN && errno != ECONNABORTED && errno != EINTR;
            break;
        }
        add(listener, &accepted);
    }
    if (listener->paused)
        loop_fd_clear(listener->setup.loop, fd);
    advance(listener);
}

struct admin_listener *admin_listener_open(const struct admin_listener_setup *setup) {
    struct admin_listener *listener = calloc(1, sizeof *listener);
    if (!listener || loop_fd_set(setup->loop, setup->socket, EPOLLIN, on_connections, listener)) {
        free(listener);
        return NULL;
    }
    listener->setup = *setup;
    return listener;
}

void admin_listener_close(struct admin_listener *listener) {
    if (!listener)
        return;
    for (size_t i = 0; i < ADMIN_LISTENER_WAITING_MAX; i++) {
        struct waiter *w = &listener->waiters[i];
        if (w->stage)
            drop(w);
    }
    loop_fd_clear(listener->setup.loop, listener->setup.socket);
    loop_timer_clear(listener->setup.loop, &listener->timer);
    free(listener);
}
