/* nodes: reads and transactions of maroon.v1.Tasks for an event loop. The gateway library
 * responds on its own thread. This module passes responses to the loop, so callers need no
 * locks.
 *
 * Threads: the loop's. Any thread may call nodes_free after the loop has stopped.
 * Ownership: a response is valid until its callback returns. */
#ifndef MAROON_OUTSIDE_NODES_H
#define MAROON_OUTSIDE_NODES_H

#include <protobuf-c/protobuf-c.h>

#include "common/loop.h"
#include "gateway/gateway.h"
#include "gateway/outside/messages.h"

struct nodes;
struct nodes_question;

/* The code and bytes are those of a transaction. If answer->error is set, the outcome is
 * unknown. */
typedef void (*nodes_callback)(void *context, const struct mrn_gateway_answer *answer);

/* Like gateway_lease_callback, with the loop's clock. If answer->error is set, the lease is lost. */
typedef void (*nodes_lease_callback)(void *context, const struct mrn_gateway_answer *answer,
                                     uint64_t since_ns);

struct nodes_listener {
    void *context;
    void (*woken)(void *context); /* a durable call of this gateway has begun to wait */
    nodes_lease_callback leased;
    /* The gateway has moved to another cluster. No response or lease of that cluster precedes this call,
     * and no transaction from before the call reaches that cluster. */
    void (*moved)(void *context);
};

/* Leases and responses keep their order. NULL: no memory. */
struct nodes *nodes_open(struct loop *loop, struct mrn_gateway *gateway,
                         const struct nodes_listener *listener);

/* Wakes the loop from another thread. */
void nodes_wake(struct nodes *nodes);

/* Returns the limits that this cluster puts on responses. */
struct messages_limits nodes_limits(struct nodes *nodes);

/* Call after mrn_gateway_stop. Pending responses are dropped without a callback. */
void nodes_free(struct nodes *nodes);

/* Sends a direct read; `request` is a protobuf-c message. Returns NULL if it cannot be sent now. */
struct nodes_question *nodes_read(struct nodes *nodes, const char *method, const void *request,
                                  nodes_callback callback, void *context);

/* Like nodes_read, but submits a system transaction. */
struct nodes_question *nodes_call(struct nodes *nodes, const char *method, const void *request,
                                  nodes_callback callback, void *context);

/* Cancels the callback. Accepts NULL. */
void nodes_forget(struct nodes_question *question);

#endif
