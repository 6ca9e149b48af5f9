#include "gateway/server/connections.h"

#include <assert.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>

#include "common/clock.h"
#include "common/log.h"
#include "gateway/server/limits.h"
#include "gateway/server/shares.h"

#define OTHER_DESCRIPTORS 64 /* of network, log, watchers */
#define YOUNG_MS 2000        /* a request may be on its way */
#define YOUNG_AT_END_MS 100
#define UNSENT_BYTES 32768

static struct {
    uint32_t max, streaming_max, open;
    bool stream_ended; /* a STREAMING connection has begun to count again */
    uint32_t sockets;  /* includes the ended ones */
    uint32_t by_protocol[CONNECTIONS_PROTOCOLS];
    uint64_t refusals[CONNECTIONS_REFUSALS];
    struct connection lists[CONNECTIONS_STATES]; /* heads; oldest first */
    uint32_t counts[CONNECTIONS_STATES];
    uint64_t closed;
} all;

static void unlink_it(struct connection *c) {
    c->previous->next = c->next;
    c->next->previous = c->previous;
    all.counts[c->state]--;
}

static void drop_claim(struct connection *c) {
    shares_remove(SHARES_CONNECTIONS, c->holder, 1);
    c->holder = SHARES_NOBODY;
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
                    "http_connections_max=%u used=%u do=\"let this process open more files (ulimit "
                    "-n, LimitNOFILE), or lower http-connections-max\"",
                    max, fits);
    return fits;
}

/* Raises the soft limit further; returns how many STREAMING connections fit beside the others. */
static uint32_t fitting_streams(uint32_t watches_max) {
    struct rlimit limit;
    rlim_t others = (rlim_t)all.max + CONNECTIONS_RESERVE + OTHER_DESCRIPTORS;
    if (getrlimit(RLIMIT_NOFILE, &limit) || limit.rlim_cur >= others + watches_max)
        return watches_max;
    rlim_t before = limit.rlim_cur;
    limit.rlim_cur = limit.rlim_max < others + watches_max ? limit.rlim_max : others + watches_max;
    rlim_t allowed = setrlimit(RLIMIT_NOFILE, &limit) ? before : limit.rlim_cur;
    uint32_t fits = allowed > others ? (uint32_t)(allowed - others) : 0;
    if (fits < watches_max)
        mrn_log_info("few_descriptors_for_watches",
                     "watches_max=%u connections=%u do=\"let this process open more files (ulimit "
                     "-n, LimitNOFILE), or lower http-connections-max\"",
                     watches_max, fits);
    return fits;
}

/* The open connections that count against `max`. */
static uint32_t counted(void) {
    return all.open - all.counts[CONNECTIONS_STREAMING];
}

static uint32_t served(void) {
    return all.counts[CONNECTIONS_SERVING] + all.counts[CONNECTIONS_WATCHING];
}

void connections_start(uint32_t max, uint32_t watches_max) {
    all.max = fitting(max);
    all.streaming_max = fitting_streams(watches_max);
    for (int i = 0; i < CONNECTIONS_STATES; i++)
        all.lists[i].next = all.lists[i].previous = &all.lists[i];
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
    bool pressed = counted() > all.max + CONNECTIONS_RESERVE / 2;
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
    while (counted() - all.counts[CONNECTIONS_ABANDONED] > all.max &&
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
    return all.sockets - all.counts[CONNECTIONS_STREAMING] < all.max + CONNECTIONS_RESERVE;
}

uint32_t connections_streams_left(void) {
    uint32_t streaming = all.counts[CONNECTIONS_STREAMING];
    return streaming < all.streaming_max ? all.streaming_max - streaming : 0;
}

void connections_limit_queue(const struct connection *c) {
    (void)setsockopt(c->socket, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &(int){UNSENT_BYTES}, sizeof(int));
    /* TCP sends no keepalive probes while data is unacknowledged, as a keep-alive to a vanished host is. */
    (void)setsockopt(c->socket, IPPROTO_TCP, TCP_USER_TIMEOUT, &(int){1000 * CONNECTIONS_IDLE_S},
                     sizeof(int));
}

void connections_add(struct connection *c, int socket, enum connections_protocol protocol) {
    *c = (struct connection){.socket = socket, .protocol = protocol, .since_ms = clock_now_ms()};
    all.sockets++;
    all.by_protocol[protocol]++;
    all.open++;
    bool full = counted() > all.max;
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
    drop_claim(c);
    all.sockets--;
    all.by_protocol[c->protocol]--;
}

enum connections_verdict connections_move(struct connection *c, enum connections_state state) {
    enum connections_verdict verdict = CONNECTIONS_ENDED;
    if (!c->ended) {
        all.stream_ended |= c->state == CONNECTIONS_STREAMING;
        unlink_it(c);
        if (state != CONNECTIONS_SERVING) {
            c->since_ms = clock_now_ms(); /* only these may have to make room */
            drop_claim(c);
        }
        link_it(c, state);
        verdict = served() > all.max ? CONNECTIONS_CROWDED : CONNECTIONS_TAKEN;
    }
    return verdict;
}

bool connections_claim(struct connection *c, uint16_t holder) {
    if (c->holder != SHARES_NOBODY || c->state != CONNECTIONS_SERVING)
        return true;
    if (!shares_allow(SHARES_CONNECTIONS, holder, 1, served() < all.max ? all.max - served() : 0)) {
        limits_reached(LIMITS_CONNECTIONS, all.max);
        return false;
    }
    c->holder = holder;
    shares_add(SHARES_CONNECTIONS, holder, 1);
    return true;
}

uint32_t connections_count(enum connections_state state) {
    return all.counts[state];
}

void connections_tick(void) {
    if ((all.counts[CONNECTIONS_HALF_CLOSED] || all.stream_ended) && counted() > all.max)
        make_room();
    all.stream_ended = false;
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
    *ret_facts = (struct connections_facts){.open = all.open,
                                            .idle = all.counts[CONNECTIONS_IDLE],
                                            .served = served(),
                                            .max = all.max,
                                            .closed = all.closed};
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
