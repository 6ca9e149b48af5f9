/* fair_queue: orders waiting calls so that callers get equal execution time, and so do the methods of one caller.
 *
 *   root --> a flow for each caller --> a flow for each of its methods --> calls, oldest first
 *
 * Both levels use deficit round robin (Shreedhar and Varghese, 1995). A flow earns FAIR_QUANTUM_NS with each turn, and keeps the
 * turn while it can pay for its next call. A flow exists only while it has calls. Urgent calls belong to the root, and precede
 * all others.
 *
 * Threads: one. It reads no clock.
 * Ownership: items are the caller's, and start zeroed. The queue allocates its flows, so it must be empty before it is freed. */
#ifndef MAROON_GATEWAY_FAIR_QUEUE_H
#define MAROON_GATEWAY_FAIR_QUEUE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#define FAIR_QUANTUM_NS 1000000
#define FAIR_BUCKETS 4096

struct fair_item {
    TAILQ_ENTRY(fair_item) link;
    struct fair_flow *flow;  /* NULL: it is not queued */
    const uint32_t *cost_ns; /* its method's estimate, which may change while it waits */
    uint32_t extra_ns;       /* is added to that */
};

struct fair_flow {
    struct fair_flow *parent; /* NULL for the root */
    uint64_t key, deficit_ns;
    TAILQ_ENTRY(fair_flow) turn;
    LIST_ENTRY(fair_flow) bucket;
    TAILQ_HEAD(, fair_flow) children; /* the first has the turn */
    TAILQ_HEAD(, fair_item) items;
};

struct fair_queue {
    struct fair_flow root;
    LIST_HEAD(, fair_flow) buckets[FAIR_BUCKETS];
};

/* The queue must be zeroed. */
void fair_queue_init(struct fair_queue *queue);

/* `caller` and `method` are hashes, and the item's costs must be set. Returns false if there is no memory. */
bool fair_queue_add(struct fair_queue *queue, struct fair_item *item, uint64_t caller,
                    uint32_t method);
void fair_queue_add_urgent(struct fair_queue *queue, struct fair_item *item);

/* Returns the item whose turn it is, or NULL if the queue is empty. The item stays queued. */
struct fair_item *fair_queue_next(struct fair_queue *queue);
/* Charges the flows of the item that fair_queue_next has just returned. */
void fair_queue_charge(const struct fair_item *item);
/* Removes a queued item. */
void fair_queue_remove(struct fair_item *item);

#endif
