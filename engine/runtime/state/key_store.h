/* key_store: idempotency keys and their results, from level 9 on.
 *
 * Each span has a log (page_log.h), so its oldest record expires first, and the limits are only
 * numbers. Log 0 follows the setting idempotency-span-s. Keys of earlier levels expire in their rings
 * (keys.c), and count against the same limits. From level 10 on, a long log moves its oldest records into
 * files (key_sealing.h, sealed_keys.h).
 *
 * The indexes by key and by call, and the total of each caller, are derived from the logs. Callers
 * whose hashes share 33 bits share a total.
 *
 * Threads: as the runtime. runtime_state_undo does not roll back these functions' writes. If memory
 * runs out, the state is marked as failed. */
#ifndef MAROON_RUNTIME_KEY_STORE_H
#define MAROON_RUNTIME_KEY_STORE_H

#include "runtime/state/page_log.h"
#include "runtime/state/sealed_keys.h"

struct key_store_head {         /* in the state */
    uint64_t count, used_bytes; /* of the logs */
    struct page_log logs[KEY_STORE_LOGS];
    uint32_t spans_s[KEY_STORE_LOGS];
};

enum key_room {
    KEY_FITS,
    KEY_COUNT_FULL,
    KEY_BYTES_FULL,
    KEY_SHARE_FULL /* the caller would hold more than eight times what remains free */
};

struct runtime;

/* Validates the logs of an untrusted state, and builds the indexes. CORRUPT, NO_MEMORY. */
int runtime_key_store_open(struct runtime *runtime);
void runtime_key_store_close(struct runtime *runtime);

/* All include the keys of earlier levels, and those in files. The count is 0 only if no key is stored. */
uint64_t runtime_key_store_count(const struct runtime *runtime);
uint64_t runtime_key_store_bytes(const struct runtime *runtime);
uint64_t runtime_key_store_caller_bytes(const struct runtime *runtime, uint64_t caller);

/* Whether a new key with this result is admitted. `shares`: the share rule applies. */
enum key_room runtime_key_store_room(const struct runtime *runtime, uint64_t caller, bool shares,
                                     uint32_t length_bytes);
/* Whether the result of an accepted durable call fits, which may use the headroom. */
bool runtime_key_store_fits_call(const struct runtime *runtime, uint32_t length_bytes);

/* Adds a key that is not stored yet, whether or not it fits. `span_s` is 0 for the cluster's span. If
 * all logs have other spans, the key joins a longer one, or lengthens the longest. */
void runtime_key_store_add(struct runtime *runtime, const struct stored_key *key,
                           const void *result, uint32_t span_s);

/* Prepares the cache for finding or adding the key. */
void runtime_key_store_prefetch(const struct runtime *runtime, const uint8_t key[16]);
bool runtime_key_store_find(const struct runtime *runtime, const uint8_t key[16],
                            struct stored_key *ret_key);
bool runtime_key_store_find_call(const struct runtime *runtime, uint64_t id,
                                 struct stored_key *ret_key);
/* Copies a part of a result. */
void runtime_key_store_read(const struct runtime *runtime, const struct stored_key *key,
                            uint32_t from_bytes, void *ret_bytes, uint32_t length_bytes);

/* Deletes an epoch's share of the expired keys. */
void runtime_key_store_expire(struct runtime *runtime, uint64_t time_us);
bool runtime_key_store_has_expired(const struct runtime *runtime, uint64_t time_us);
/* Frees some memory of expired keys. Returns whether there is more. */
bool runtime_key_store_reclaim(struct runtime *runtime);

/* Returns the idempotency-bytes that hold all that the rings of earlier levels could. */
uint64_t runtime_key_store_upgraded_bytes(const struct runtime *runtime);

/* Checks the indexes against the logs. Returns NULL, or what is broken. O(keys). */
const char *runtime_key_store_check(const struct runtime *runtime);

#endif
