/* Accounts for the memory of request and response bodies, which http-buffer-bytes limits.
 *
 * A request body that does not fit is refused. A response cannot be refused, because its call has executed. So when memory is
 * short, the bodies that have been waiting longest for their clients are evicted: those that are BUFFERS_STALLED_MS old, or any
 * if the total exceeds the limit by BUFFERS_SLACK_BYTES. One body at a time that is larger than half of the limit is not counted,
 * so that every size that max-transaction-bytes allows works with every limit.
 *
 * Threads: the loop's.
 * Ownership: a charge is part of its request, starts zeroed, and must be released before it is freed. */
#ifndef MAROON_SERVER_BUFFERS_H
#define MAROON_SERVER_BUFFERS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#define BUFFERS_STALLED_MS 2000
#define BUFFERS_SLACK_BYTES (UINT64_C(64) << 20)

struct charge {
    TAILQ_ENTRY(charge) link;
    size_t bytes;
    uint64_t since_ms;
    bool
        is_long; /* JSON that is longer than any protobuf request; together, these get half of the limit */
    /* Must free the body, or cause that soon. The charge has been released. */
    void (*evict)(struct charge *charge);
};

void buffers_start(uint64_t limit_bytes);

/* Both change a charge to `bytes`, and may evict others. If buffers_reserve returns false, the charge is unchanged. */
bool buffers_reserve(struct charge *charge, size_t bytes, bool is_long);
void buffers_force(struct charge *charge, size_t bytes);
void buffers_release(struct charge *charge);

/* Evicts stalled bodies while the limit is exceeded; call it regularly. */
void buffers_tick(void);

/* How much one HTTP/2 connection may buffer in each direction before it is slowed down. */
uint64_t buffers_share_bytes(void);
uint64_t buffers_used_bytes(void);

#endif
