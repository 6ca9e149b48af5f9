/* stored_queues: read-only access to queues (runtime/tasks/queues/queues.h), for SQL and metrics.
 *
 * Threads: as the runtime, between epochs. It works at every level.
 * Positions count from 0 in an arbitrary order, which changes when the runtime executes. Each function
 * is O(log calls), and returns false if there is nothing at its position. */
#ifndef MAROON_RUNTIME_STORED_QUEUES_H
#define MAROON_RUNTIME_STORED_QUEUES_H

#include <stdbool.h>
#include <stdint.h>

#define STORED_QUEUE_NAME_BYTES 200
#define STORED_QUEUE_KEY_BYTES 64

struct runtime;

/* The calls of a queue, or of one of its keys. */
struct stored_queue {
    char method[STORED_QUEUE_NAME_BYTES];
    char key[STORED_QUEUE_KEY_BYTES]; /* for a whole queue, the key with the most queued calls */
    uint64_t queued, running;
    uint64_t queued_unlimited; /* for a whole queue: `queued`, or 0 if it has a total_backlog */
    uint64_t oldest_us;        /* the service time for which the first call has been in line */
    uint32_t percent;          /* of the backlog, or of total_backlog if that is closer to full */
    /* The limits; 0: none. */
    uint32_t concurrency, backlog, total_backlog;
    uint64_t interval_us;
};

/* Start with *position 0. Skips a removed queue without calls, whose row stays until the next deployment. */
bool stored_queue_next(const struct runtime *runtime, uint32_t *position,
                       struct stored_queue *ret_queue);
bool stored_queue_key_at(const struct runtime *runtime, uint64_t position,
                         struct stored_queue *ret_key);

/* Returns false if the call is in no queue. */
bool stored_queue_of_call(const struct runtime *runtime, uint64_t id,
                          char ret_key[STORED_QUEUE_KEY_BYTES], bool *ret_holds_slot);

#endif
