/* key_locator: maps the hash of a key to the files that may hold it, in about five bytes for each key.
 *
 * It keeps 40 bits of a hash, and forgets dropped files lazily. So it may name a file that lacks the
 * key, but it never misses one.
 *
 * A zeroed struct is an empty locator. Threads: one at a time. */
#ifndef MAROON_RUNTIME_KEY_LOCATOR_H
#define MAROON_RUNTIME_KEY_LOCATOR_H

#include <stdbool.h>
#include <stdint.h>

#define KEY_LOCATOR_FILE_BITS 14
#define KEY_LOCATOR_FILES (1 << KEY_LOCATOR_FILE_BITS) /* numbers start at 1, and are below this */

struct key_locator {
    struct key_bucket **buckets; /* NULL until the first insertion */
    uint64_t entry_count, dead_count;
    uint32_t sweep_position, resident_count; /* of buckets */
    bool is_live[KEY_LOCATOR_FILES];
};

/* Makes this much of the 32 MiB table resident, so that the first insertions don't fault all at once. */
void runtime_key_locator_prepare(struct key_locator *locator, uint64_t length_bytes);

/* False: no memory. */
bool runtime_key_locator_insert(struct key_locator *locator, uint64_t hash, uint32_t file);
void runtime_key_locator_drop(struct key_locator *locator, uint32_t file, uint32_t entry_count);

/* Returns the next candidate, or 0. *position starts at 0. */
uint32_t runtime_key_locator_next(const struct key_locator *locator, uint64_t hash,
                                  uint32_t *position);
void runtime_key_locator_prefetch(const struct key_locator *locator, uint64_t hash);

/* Frees some entries of dropped files, if they are many. Returns whether the sweep continues. */
bool runtime_key_locator_sweep(struct key_locator *locator);
void runtime_key_locator_close(struct key_locator *locator);

#endif
