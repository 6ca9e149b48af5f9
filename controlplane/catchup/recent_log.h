/* recent_log: the newest executed epochs, without a gap, in memory. Readers are streamed from here.
 *
 * Threads: the loop's. The bytes of a chunk never change, so the holder of a reference may pass them to
 * another thread.
 * Ownership: all zero is an empty log. A chunk lives until the log and every holder have released it. */
#ifndef MAROON_RECENT_LOG_H
#define MAROON_RECENT_LOG_H

#include <stddef.h>

#include "common/epoch_tap.h"

#define RECENT_LOG_BYTES (UINT64_C(16) << 20)

struct log_chunk {
    struct log_chunk *next; /* NULL for the newest one, and once the log has dropped it */
    uint32_t references;
    uint64_t first_epoch, last_epoch;
    size_t bytes;
    uint8_t records[]; /* proto/wire_record.h */
};

struct recent_log {
    struct log_chunk *oldest, *newest;
    uint64_t bytes;
};

/* Takes what the tap has. After a gap, the log starts again. Returns whether there was an epoch. */
bool recent_log_fill(struct recent_log *log, struct epoch_tap *tap);
void recent_log_clear(struct recent_log *log);

/* The chunk that has this epoch, or NULL. It is not retained. */
struct log_chunk *recent_log_find(const struct recent_log *log, uint64_t epoch);

/* Where an epoch of this chunk begins. */
size_t log_chunk_offset(const struct log_chunk *chunk, uint64_t epoch);

struct log_chunk *log_chunk_retain(struct log_chunk *chunk);
void log_chunk_release(struct log_chunk *chunk); /* accepts NULL */

#endif
