/* connections: tracks HTTP connections, and chooses which to close when there are too many.
 *
 *   opened -> IDLE -> RECEIVING -> SERVING ------------------------------> ANSWERING -> IDLE ...
 *                                     '-> HALF_CLOSED -> ABANDONED ---------'
 *
 * A waiting request becomes HALF_CLOSED when its client sends a FIN, and ABANDONED when the client
 * is known to be gone (common/hangup.h) or its slot is needed. Abandoned requests time out at once.
 *
 * Above `max`, the oldest connection is closed from the first of these states that has one: IDLE,
 * HALF_CLOSED, RECEIVING, ANSWERING. A few more than `max` are accepted, so that /healthz is always
 * answered; calls on them are refused while `max` others are SERVING or WATCHING.
 *
 * A connection that carries a watch is STREAMING. It does not count against `max`, and is never closed to make room.
 *
 * While it is SERVING, a connection counts against the share (shares.h) of the first holder that claims it.
 *
 * An HTTP/2 connection is SERVING while any of its streams is, and is never HALF_CLOSED or ABANDONED.
 *
 * Threads: start: main's, before all else; the rest: the loop's.
 * Ownership: a connection and its socket belong to its transport. To close one, this module sets
 * `ended` and shuts the socket down, which wakes the transport. A request that still arrives on it
 * must not be executed, because it would get no response. */
#ifndef MAROON_SERVER_CONNECTIONS_H
#define MAROON_SERVER_CONNECTIONS_H

#include <stdbool.h>
#include <stdint.h>

#define CONNECTIONS_RESERVE 64 /* above max */
#define CONNECTIONS_IDLE_S 120

enum connections_state {
    CONNECTIONS_IDLE = 0, /* also before the first request, and during headers */
    CONNECTIONS_RECEIVING,
    CONNECTIONS_SERVING,
    CONNECTIONS_HALF_CLOSED,
    CONNECTIONS_ABANDONED,
    CONNECTIONS_ANSWERING,
    CONNECTIONS_WATCHING, /* a WebSocket */
    CONNECTIONS_STREAMING,
    CONNECTIONS_STATES
};

enum connections_protocol {
    CONNECTIONS_UNKNOWN = 0, /* before the first bytes, and after the last */
    CONNECTIONS_HTTP1,
    CONNECTIONS_HTTP2,
    CONNECTIONS_PROTOCOLS
};

enum connections_refusal {
    CONNECTIONS_TLS_REQUIRED = 0,
    CONNECTIONS_TLS_UNEXPECTED,
    CONNECTIONS_HANDSHAKE_FAILED,
    CONNECTIONS_HANDSHAKE_TIMEOUT,
    CONNECTIONS_PROTOCOL_ERROR, /* of HTTP/2, including floods */
    CONNECTIONS_STREAM_REFUSED,
    CONNECTIONS_REFUSALS
};

struct connection {
    struct connection *next, *previous;
    int socket;
    enum connections_protocol protocol;
    enum connections_state state;
    uint64_t since_ms;
    uint16_t holder;
    bool ended; /* it was closed here, and is in no list */
};

struct connections_facts {
    uint32_t open, idle, served, max;
    uint64_t closed; /* to make room */
    uint32_t by_protocol[CONNECTIONS_PROTOCOLS];
    uint64_t refusals[CONNECTIONS_REFUSALS];
};

/* Lowers the limits, and logs that, if the system gives too few descriptors. */
void connections_start(uint32_t max, uint32_t watches_max);

/* Whether another socket may be accepted. */
bool connections_have_space(void);
/* For how many more STREAMING connections there are descriptors. */
uint32_t connections_streams_left(void);
/* Limits what the kernel queues for a connection that carries watches, so that a slow client skips to the newest response. */
void connections_limit_queue(const struct connection *c);
/* `c` starts IDLE. Others may be closed to make room. */
void connections_add(struct connection *c, int socket, enum connections_protocol protocol);
void connections_remove(struct connection *c);

void connections_count_refusal(enum connections_refusal reason);
/* Labels for metrics. */
const char *connections_protocol_name(enum connections_protocol protocol);
const char *connections_refusal_name(enum connections_refusal reason);

enum connections_verdict {
    CONNECTIONS_TAKEN = 0,
    CONNECTIONS_CROWDED, /* more than `max` are served, this one included */
    CONNECTIONS_ENDED    /* it was closed here, and does not move */
};
enum connections_verdict connections_move(struct connection *c, enum connections_state state);

/* Call it before a request waits on `c`. Returns false if the holder has used up its share. */
bool connections_claim(struct connection *c, uint16_t holder);

uint32_t connections_count(enum connections_state state);

/* Closes connections that have come to exceed the limit; call it regularly. */
void connections_tick(void);

/* For the end: closes those that were idle for a moment, except HTTP/2, which says goodbye first;
 * returns how many others are left, watchers aside. */
uint32_t connections_end_idle(void);

void connections_facts(struct connections_facts *ret_facts);

#endif
