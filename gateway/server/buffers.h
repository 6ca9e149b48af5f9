/* Accounts for the memory of request and response bodies, which http-buffer-bytes limits.
 *
 * A request body that does not fit, or exceeds its holder's share (shares.h), is refused. Once its call is submitted, it is
 * pinned until the answer arrives. A response cannot be refused, because its call has executed. So when memory is short, the
 * bodies that have been waiting longest for their clients are evicted: those that are BUFFERS_STALLED_MS old, or any if the total
 * exceeds the limit by BUFFERS_SLACK_BYTES. Small requests may use half of that slack, so that they work when memory is short.
 * One body at a time that is larger than half of the limit is not counted, so that every size that max-transaction-bytes allows
 * works with every limit.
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
#define BUFFERS_SMALL_BYTES 4096

enum charge_kind {
    CHARGE_TRANSFER = 0, /* it is being received or sent */
    CHARGE_LONG_JSON, /* the same, but longer than any protobuf request; these get half of the limit */
    CHARGE_PINNED     /* its call waits for an answer, so it cannot be evicted */
};

struct charge {
    TAILQ_ENTRY(charge) link;
    size_t bytes;
    uint64_t since_ms;
    enum charge_kind kind;
    uint16_t holder;
    /* Must free the body, or cause that soon. The charge has been released. */
    void (*evict)(struct charge *charge);
};

enum buffers_verdict { BUFFERS_OK = 0, BUFFERS_FULL, BUFFERS_OVER_SHARE };

void buffers_start(uint64_t limit_bytes);

/* Both replace a charge, and may evict others. If buffers_reserve refuses, the charge is released. */
enum buffers_verdict buffers_reserve(struct charge *charge, uint16_t holder, size_t bytes,
                                     enum charge_kind kind);
void buffers_force(struct charge *charge, uint16_t holder, size_t bytes);
void buffers_release(struct charge *charge);

/* Evicts stalled bodies while the limit is exceeded; call it regularly. */
void buffers_tick(void);

/* How much one HTTP/2 connection may buffer in each direction before it is slowed down. */
uint64_t buffers_connection_bytes(void);
uint64_t buffers_used_bytes(void);

#endif
