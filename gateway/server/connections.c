#include "gateway/server/connections.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/socket.h>

#include "common/clock.h"
#include "common/hangup.h"
#include "common/log.h"
#include "gateway/server/limits.h"

#define OTHER_DESCRIPTORS 64 /* of network, log, watchers */
#define YOUNG_MS 2000        /* a request may be on its way */
#define YOUNG_AT_END_MS 100
#define HANGUPS_MAX 256 /* at once; epoll goes round */

static struct {
    uint32_t max, open;
    uint32_t sockets; /* includes the ended ones */
    uint32_t by_protocol[CONNECTIONS_PROTOCOLS];
    uint64_t refusals[CONNECTIONS_REFUSALS];
    struct connection lists[CONNECTIONS_STATES]; /* heads; oldest first */
    uint32_t counts[CONNECTIONS_STATES];
    uint64_t closed;
    int hangups; /* an epoll set of HTTP/1.1 sockets, for their ends; -1: they time out instead */
} all;

static void unlink_it(struct connection *c) {
    c->previous->next = c->next;
    c->next->previous = c->previous;
    all.counts[c->state]--;
}

static void link_it(struct connection *c, enum connections_state state) {
    struct connection *head = &all.lists[state];
    c->state = state;
    c->next = head;
    c->previous = head->previous;
    head->previous->next = c;
    head->previous = c;
    all.counts[state]++;
}

/* Raises the soft limit of descriptors; returns how many connections fit. */
static uint32_t fitting(uint32_t max) {
    struct rlimit limit;
    rlim_t wanted = (rlim_t)max + CONNECTIONS_RESERVE + OTHER_DESCRIPTORS;
    if (getrlimit(RLIMIT_NOFILE, &limit) || limit.rlim_cur >= wanted)
        return max;
    limit.rlim_cur = limit.rlim_max < wanted ? limit.rlim_max : wanted;
    if (!setrlimit(RLIMIT_NOFILE, &limit) && limit.rlim_cur == wanted)
        return max;
    uint32_t fits = limit.rlim_cur > CONNECTIONS_RESERVE + OTHER_DESCRIPTORS
                        ? (uint32_t)limit.rlim_cur - CONNECTIONS_RESERVE - OTHER_DESCRIPTORS
                        : 1;
    mrn_log_warning("few_descriptors",
                    "http_connections_max=%u used=%u do=\"let this process open more files "
                    "(ulimit -n, LimitNOFILE), or lower the key\"",
                    max, fits);
    return fits;
}

uint32_t connections_start(uint32_t max) {
    all.max = fitting(max);
    all.hangups = epoll_create1(EPOLL_CLOEXEC);
    for (int i = 0; i < CONNECTIONS_STATES; i++)
        all.lists[i].next = all.lists[i].previous = &all.lists[i];
    return all.max + CONNECTIONS_RESERVE;
}

static void end(struct connection *c) {
    unlink_it(c);
    c->ended = true;
    all.open--;
    shutdown(c->socket, c->state == CONNECTIONS_ANSWERING ? SHUT_RDWR : SHUT_RD);
}

/* The oldest of a state; NULL: none, or all are too young while there is some room left. */
static struct connection *oldest(enum connections_state state) {
    struct connection *c = all.lists[state].next;
    assert(c); /* connections_start */
    bool pressed = all.open > all.max + CONNECTIONS_RESERVE / 2;
    return c != &all.lists[state] && (pressed || clock_now_ms() - c->since_ms >= YOUNG_MS) ? c
                                                                                           : NULL;
}

static void change_state(struct connection *c, enum connections_state state) {
    unlink_it(c);
    c->since_ms = clock_now_ms();
    link_it(c, state);
}

static void make_room(void) {
    struct connection *c;
    while (all.open - all.counts[CONNECTIONS_ABANDONED] > all.max &&
           ((c = oldest(CONNECTIONS_IDLE)) || (c = oldest(CONNECTIONS_HALF_CLOSED)) ||
            (c = oldest(CONNECTIONS_RECEIVING)) || (c = oldest(CONNECTIONS_ANSWERING)))) {
        if (c->state == CONNECTIONS_HALF_CLOSED)
            change_state(c, CONNECTIONS_ABANDONED);
        else
            end(c);
        all.closed++;
    }
}

bool connections_have_space(void) {
    return all.sockets < all.max + CONNECTIONS_RESERVE;
}

void connections_add(struct connection *c, int socket, enum connections_protocol protocol) {
    *c = (struct connection){.socket = socket, .protocol = protocol, .since_ms = clock_now_ms()};
    if (protocol == CONNECTIONS_HTTP1)
        (void)epoll_ctl(all.hangups, EPOLL_CTL_ADD, socket,
                        &(struct epoll_event){.events = EPOLLRDHUP, .data.ptr = c});
    all.sockets++;
    all.by_protocol[protocol]++;
    all.open++;
    bool full = all.open > all.max;
    if (full)
        make_room();
    link_it(c, CONNECTIONS_IDLE);
    if (full)
        limits_reached(LIMITS_CONNECTIONS, all.max);
}

void connections_remove(struct connection *c) {
    if (!c->ended) {
        unlink_it(c);
        all.open--;
    }
    all.sockets--;
    all.by_protocol[c->protocol]--;
    if (c->protocol == CONNECTIONS_HTTP1)
        (void)epoll_ctl(all.hangups, EPOLL_CTL_DEL, c->socket, NULL);
}

enum connections_verdict connections_move(struct connection *c, enum connections_state state) {
    enum connections_verdict verdict = CONNECTIONS_ENDED;
    c->request = NULL;
    if (!c->ended) {
        unlink_it(c);
        if (state != CONNECTIONS_SERVING) /* those never make room */
            c->since_ms = clock_now_ms();
        link_it(c, state);
        uint32_t served = all.counts[CONNECTIONS_SERVING] + all.counts[CONNECTIONS_WATCHING];
        verdict = served > all.max ? CONNECTIONS_CROWDED : CONNECTIONS_TAKEN;
    }
    return verdict;
}

void connections_send(const struct connection *c, const char *text) {
    size_t length = strlen(text);
    ssize_t sent = c->tls ? gnutls_record_send(c->tls, text, length)
                          : send(c->socket, text, length, MSG_DONTWAIT | MSG_NOSIGNAL);
    if (sent != (ssize_t)length && (sent > 0 || c->tls))
        (void)shutdown(c->socket, SHUT_RDWR); /* no response can follow a partial one */
}

void connections_suspend(struct connection *c, void *request, bool may_probe) {
    if (c->ended || c->request)
        return;
    c->request = request;
    c->may_probe = may_probe;
}

static void check_suspended(struct connection *c, uint32_t events) {
    if (c->state == CONNECTIONS_ABANDONED)
        return;
    if (events & (EPOLLHUP | EPOLLERR))
        change_state(c, CONNECTIONS_ABANDONED);
    else if (c->state != CONNECTIONS_HALF_CLOSED)
        change_state(c, CONNECTIONS_HALF_CLOSED);
    else if (c->may_probe && clock_now_ms() - c->since_ms >= HANGUP_PROBE_MS) {
        c->may_probe = false;
        connections_send(c, "HTTP/1.1 100 Continue\r\n\r\n");
    }
}

void connections_check_hangups(void) {
    struct epoll_event events[HANGUPS_MAX];
    int count = epoll_wait(all.hangups, events, HANGUPS_MAX, 0);
    for (int i = 0; i < count; i++) {
        struct connection *c = events[i].data.ptr;
        if (c->request)
            check_suspended(c, events[i].events);
        else
            shutdown(c->socket, SHUT_RD); /* changes nothing, but wakes libmicrohttpd */
    }
    if (all.counts[CONNECTIONS_HALF_CLOSED] && all.open > all.max)
        make_room();
}

void **connections_abandoned(uint32_t *ret_count) {
    uint32_t count = all.counts[CONNECTIONS_ABANDONED];
    void **requests = count ? calloc(count, sizeof *requests) : NULL;
    const struct connection *c = all.lists[CONNECTIONS_ABANDONED].next;
    for (uint32_t i = 0; requests && i < count; i++, c = c->next)
        requests[i] = c->request;
    *ret_count = requests ? count : 0;
    return requests;
}

uint32_t connections_end_idle(void) {
    struct connection *idle = &all.lists[CONNECTIONS_IDLE];
    uint64_t now = clock_now_ms();
    for (struct connection *c = idle->next, *next; c != idle; c = next) {
        next = c->next;
        if (c->protocol != CONNECTIONS_HTTP2 && now - c->since_ms >= YOUNG_AT_END_MS)
            end(c);
    }
    return all.open - all.counts[CONNECTIONS_WATCHING];
}

void connections_facts(struct connections_facts *ret_facts) {
    *ret_facts = (struct connections_facts){
        .open = all.open, .idle = all.counts[CONNECTIONS_IDLE], .closed = all.closed};
    memcpy(ret_facts->by_protocol, all.by_protocol, sizeof all.by_protocol);
    memcpy(ret_facts->refusals, all.refusals, sizeof all.refusals);
}

void connections_count_refusal(enum connections_refusal reason) {
    all.refusals[reason]++;
}

const char *connections_protocol_name(enum connections_protocol protocol) {
    static const char *const names[CONNECTIONS_PROTOCOLS] = {"unknown", "http1", "http2"};
    return names[protocol];
}

const char *connections_refusal_name(enum connections_refusal reason) {
    static const char *const names[CONNECTIONS_REFUSALS] = {"tls_required",     "tls_unexpected",
                                                            "handshake_failed", "handshake_timeout",
                                                            "protocol_error",   "stream_refused"};
    return names[reason];
}
