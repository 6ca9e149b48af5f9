/* capacity: what counts against state-bytes, idempotency-bytes and max_rows, for gauges and forecasts.
 *
 * Read-only. Threads: as the runtime. */
#ifndef MAROON_RUNTIME_CAPACITY_H
#define MAROON_RUNTIME_CAPACITY_H

#include <stdint.h>

struct runtime;

struct runtime_capacity {
    uint64_t service_time_us;  /* the clock by which keys expire */
    uint64_t state_used_bytes; /* the sum of the next seven; it can exceed the limit */
    uint64_t rows_bytes, indexes_bytes, modules_bytes;
    uint64_t calls_bytes;    /* durable calls, with their external calls and compensations */
    uint64_t archives_bytes; /* expired rows that wait for a sink */
    uint64_t reserved_bytes; /* for their results and responses */
    uint64_t finished_bytes; /* finished calls, which are deleted once the state is half full */
    uint64_t parked_calls;   /* wait for room */
    uint64_t histories_bytes, dropped_histories; /* runtime/tasks/repair/history.h */
    uint64_t keys, keys_bytes;
    /* Since the process started, modulo 2^64; zero below level 9. The last one adds up each key's
     * bytes times its span, so its rate per second is the size at which the store levels off. */
    uint64_t keys_added, keys_added_byte_seconds;
};

/* O(tables). */
void runtime_capacity(const struct runtime *runtime, struct runtime_capacity *ret_capacity);

/* A table of a deployed application that has max_rows. */
struct runtime_bounded_table {
    uint32_t number;  /* below RUNTIME_CAPACITY_TABLES; a deployment can change it */
    uint32_t lasting; /* a stable id */
    uint64_t rows, max_rows;
    const char *name; /* of its message */
};

#define RUNTIME_CAPACITY_TABLES 144

/* O(tables). The argument of `visit` is valid only during the call. */
void runtime_bounded_tables(const struct runtime *runtime,
                            void (*visit)(void *user, const struct runtime_bounded_table *table),
                            void *user);

#endif
