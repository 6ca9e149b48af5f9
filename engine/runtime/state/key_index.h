/* key_index: a hash index in ordinary memory, from hashes to numbers.
 *
 * The index keeps 33 bits of a hash, so a lookup can yield several candidates. It consists of shards
 * that resize independently, so no insertion moves more than a thousandth of the entries.
 *
 * A zeroed struct is an empty index. Threads: one at a time. */
#ifndef MAROON_RUNTIME_KEY_INDEX_H
#define MAROON_RUNTIME_KEY_INDEX_H

#include <stdbool.h>
#include <stdint.h>

#define KEY_INDEX_SHARD_BITS 10
#define KEY_INDEX_VALUE_BITS 41
#define KEY_INDEX_VALUE_MASK ((UINT64_C(1) << KEY_INDEX_VALUE_BITS) - 1)
#define KEY_INDEX_ENTRY_BYTES 16 /* on average, with free slots */

struct key_index_shard {
    uint64_t *slots; /* hash bits above the value; 0: free */
    uint32_t capacity, count;
};

struct key_index {
    struct key_index_shard shards[1 << KEY_INDEX_SHARD_BITS];
};

/* Returns the slot of the next candidate after `previous`, which is NULL at first, or NULL if there is
 * none. A slot is valid until the next insertion or removal. */
uint64_t *runtime_key_index_next(const struct key_index *index, uint64_t hash,
                                 const uint64_t *previous);
/* Brings the first candidate's slot into the cache. */
void runtime_key_index_prefetch(const struct key_index *index, uint64_t hash);
/* `value` must not be 0. False: no memory. */
bool runtime_key_index_insert(struct key_index *index, uint64_t hash, uint64_t value);
void runtime_key_index_remove(struct key_index *index, uint64_t hash, const uint64_t *slot);
void runtime_key_index_close(struct key_index *index);

#endif
