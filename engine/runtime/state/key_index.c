#include "runtime/state/key_index.h"

#include <assert.h>
#include <stdlib.h>

#define SHARD_SHIFT (64 - KEY_INDEX_SHARD_BITS)
#define CAPACITY_MIN 8

static uint32_t home_of(const struct key_index_shard *shard, uint64_t entry) {
    return (uint32_t)(entry >> KEY_INDEX_VALUE_BITS) & (shard->capacity - 1);
}

static uint32_t after(const struct key_index_shard *shard, uint32_t position) {
    return (position + 1) & (shard->capacity - 1);
}

static void place(struct key_index_shard *shard, uint64_t entry) {
    uint32_t position = home_of(shard, entry);
    while (shard->slots[position] != 0)
        position = after(shard, position);
    shard->slots[position] = entry;
}

static bool resize(struct key_index_shard *shard, uint32_t capacity) {
    struct key_index_shard resized = {calloc(capacity, sizeof(uint64_t)), capacity, shard->count};
    if (resized.slots == NULL)
        return false;
    for (uint32_t i = 0; i < shard->capacity; i++)
        if (shard->slots[i] != 0)
            place(&resized, shard->slots[i]);
    free(shard->slots);
    *shard = resized;
    return true;
}

uint64_t *runtime_key_index_next(const struct key_index *index, uint64_t hash,
                                 const uint64_t *previous) {
    const struct key_index_shard *shard = &index->shards[hash >> SHARD_SHIFT];
    const uint64_t tag = hash << KEY_INDEX_VALUE_BITS;
    if (shard->count == 0)
        return NULL;
    uint32_t position =
        previous != NULL ? after(shard, (uint32_t)(previous - shard->slots)) : home_of(shard, tag);
    for (; shard->slots[position] != 0; position = after(shard, position))
        if ((shard->slots[position] & ~KEY_INDEX_VALUE_MASK) == tag)
            return &shard->slots[position];
    return NULL;
}

void runtime_key_index_prefetch(const struct key_index *index, uint64_t hash) {
    const struct key_index_shard *shard = &index->shards[hash >> SHARD_SHIFT];
    if (shard->count > 0)
        __builtin_prefetch(&shard->slots[home_of(shard, hash << KEY_INDEX_VALUE_BITS)]);
}

bool runtime_key_index_insert(struct key_index *index, uint64_t hash, uint64_t value) {
    struct key_index_shard *shard = &index->shards[hash >> SHARD_SHIFT];
    assert(value != 0 && value <= KEY_INDEX_VALUE_MASK);
    if (shard->count >= shard->capacity / 4 * 3 &&
        !resize(shard, shard->capacity != 0 ? 2 * shard->capacity : CAPACITY_MIN))
        return false;
    place(shard, hash << KEY_INDEX_VALUE_BITS | value);
    shard->count++;
    return true;
}

/* Later entries of the same probe sequence move up, so there are no tombstones. */
void runtime_key_index_remove(struct key_index *index, uint64_t hash, const uint64_t *slot) {
    struct key_index_shard *shard = &index->shards[hash >> SHARD_SHIFT];
    const uint32_t mask = shard->capacity - 1;
    uint32_t hole = (uint32_t)(slot - shard->slots);
    assert(hole <= mask && *slot != 0);
    for (uint32_t i = after(shard, hole); shard->slots[i] != 0; i = after(shard, i))
        if (((i - home_of(shard, shard->slots[i])) & mask) >= ((i - hole) & mask)) {
            shard->slots[hole] = shard->slots[i];
            hole = i;
        }
    shard->slots[hole] = 0;
    if (--shard->count < shard->capacity / 8 && shard->capacity > CAPACITY_MIN)
        (void)resize(shard, shard->capacity / 2);
}

void runtime_key_index_close(struct key_index *index) {
    for (uint32_t i = 0; i < 1 << KEY_INDEX_SHARD_BITS; i++) {
        free(index->shards[i].slots);
        index->shards[i] = (struct key_index_shard){0};
    }
}
