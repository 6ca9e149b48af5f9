#include "runtime/state/key_locator.h"

#include <malloc.h>
#include <stdlib.h>

#include "runtime/state/state.h"

#ifndef BUCKET_BITS /* the simulator needs fewer buckets to fill them */
#    define BUCKET_BITS 22
#endif
#define BUCKETS (UINT32_C(1) << BUCKET_BITS)
#define BUCKETS_BYTES ((uint64_t)BUCKETS * sizeof(struct key_bucket *))
#define FILE_MASK ((uint32_t)KEY_LOCATOR_FILES - 1)
#define SWEEP_BUCKETS 512

struct key_bucket {
    uint32_t count, capacity;
    uint32_t entries[]; /* more bits of the hash, above the file's number */
};

static struct key_bucket **bucket_of(const struct key_locator *locator, uint64_t hash) {
    return &locator->buckets[hash >> (64 - BUCKET_BITS)];
}

static uint32_t tag_of(uint64_t hash) {
    return (uint32_t)(hash >> (32 - BUCKET_BITS)) & ~FILE_MASK;
}

static void purge(struct key_locator *locator, struct key_bucket *bucket) {
    uint32_t kept = 0;
    for (uint32_t i = 0; i < bucket->count; i++) {
        bucket->entries[kept] = bucket->entries[i];
        kept += locator->is_live[bucket->entries[i] & FILE_MASK];
    }
    const uint32_t purged = bucket->count - kept;
    locator->entry_count -= purged;
    locator->dead_count -= purged < locator->dead_count ? purged : locator->dead_count;
    bucket->count = kept;
}

/* Leaves a sixteenth of room, which determines both the waste and how often a bucket is purged. */
static bool resize(struct key_bucket **bucket) {
    const uint32_t count = *bucket != NULL ? (*bucket)->count : 0;
    const uint32_t capacity = (count + count / 16 + 4) & ~UINT32_C(3);
    struct key_bucket *resized = realloc(*bucket, sizeof *resized + capacity * sizeof(uint32_t));
    if (resized == NULL)
        return false;
    resized->count = count;
    resized->capacity = capacity;
    *bucket = resized;
    return true;
}

/* glibc's fast bins would collect millions of freed buckets, which some later call then merges at once. */
static bool has_table(struct key_locator *locator) {
    if (locator->buckets != NULL)
        return true;
    (void)mallopt(M_MXFAST, 0);
    locator->buckets = runtime_state_reserve(BUCKETS_BYTES);
    return locator->buckets != NULL;
}

void runtime_key_locator_prepare(struct key_locator *locator, uint64_t length_bytes) {
    const uint32_t page_buckets = STATE_PAGE_BYTES / sizeof(struct key_bucket *);
    for (;
         locator->entry_count == 0 && locator->resident_count < BUCKETS &&
         locator->resident_count * sizeof(struct key_bucket *) < length_bytes && has_table(locator);
         locator->resident_count += page_buckets)
        locator->buckets[locator->resident_count] = NULL;
}

bool runtime_key_locator_insert(struct key_locator *locator, uint64_t hash, uint32_t file) {
    assert(file > 0 && file < KEY_LOCATOR_FILES);
    if (!has_table(locator))
        return false;
    struct key_bucket **bucket = bucket_of(locator, hash);
    locator->is_live[file] = true;
    if (*bucket != NULL && (*bucket)->count == (*bucket)->capacity && locator->dead_count > 0)
        purge(locator, *bucket);
    if ((*bucket == NULL || (*bucket)->count == (*bucket)->capacity) && !resize(bucket))
        return false;

    (*bucket)->entries[(*bucket)->count++] = tag_of(hash) | file;
    locator->entry_count++;
    return true;
}

void runtime_key_locator_drop(struct key_locator *locator, uint32_t file, uint32_t entry_count) {
    locator->dead_count += locator->is_live[file] ? entry_count : 0;
    locator->is_live[file] = false;
}

uint32_t runtime_key_locator_next(const struct key_locator *locator, uint64_t hash,
                                  uint32_t *position) {
    const struct key_bucket *bucket = locator->buckets != NULL ? *bucket_of(locator, hash) : NULL;
    const uint32_t tag = tag_of(hash), count = bucket != NULL ? bucket->count : 0;
    for (uint32_t i = *position; i < count; i++) {
        const uint32_t file = bucket->entries[i] ^ tag;
        if (file <= FILE_MASK && locator->is_live[file]) {
            *position = i + 1;
            return file;
        }
    }
    return 0;
}

void runtime_key_locator_prefetch(const struct key_locator *locator, uint64_t hash) {
    if (locator->buckets != NULL)
        __builtin_prefetch(*bucket_of(locator, hash));
}

bool runtime_key_locator_sweep(struct key_locator *locator) {
    if (locator->sweep_position == 0 && locator->dead_count <= locator->entry_count / 4)
        return false;
    for (uint32_t i = 0; i < SWEEP_BUCKETS; i++) {
        struct key_bucket **bucket = &locator->buckets[locator->sweep_position++];
        if (*bucket == NULL)
            continue;
        purge(locator, *bucket);
        if ((*bucket)->count > 0) {
            (void)resize(bucket);
        } else {
            free(*bucket);
            *bucket = NULL;
        }
    }

    if (locator->sweep_position < BUCKETS)
        return true;
    locator->sweep_position = 0;
    if (locator->dead_count > 0) /* it counts entries whose number a new file has taken over */
        locator->dead_count = locator->dead_count / 2 + 1;
    if (locator->entry_count == 0)
        runtime_key_locator_close(locator);
    return false;
}

void runtime_key_locator_close(struct key_locator *locator) {
    for (uint32_t i = 0; locator->entry_count > 0 && i < BUCKETS; i++)
        if (locator->buckets[i] != NULL)
            free(locator->buckets[i]);
    runtime_state_release(locator->buckets, BUCKETS_BYTES);
    locator->buckets = NULL;
    locator->entry_count = locator->dead_count = 0;
    locator->sweep_position = locator->resident_count = 0;
}
