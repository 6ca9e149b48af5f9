/* key_indexes: all that the files of the key store derive from the state. Private to them.
 *
 * Threads: as the runtime. */
#ifndef MAROON_RUNTIME_KEY_INDEXES_H
#define MAROON_RUNTIME_KEY_INDEXES_H

#include "runtime/state/key_index.h"
#include "runtime/state/key_store.h"

/* The payload of the file that is being sealed. */
struct key_file_draft {
    uint8_t *payload; /* NULL: none */
    uint32_t length_bytes, room_bytes, entry_count;
    uint64_t position; /* of the next record in the log */
    struct key_file_hasher hasher;
};

struct key_indexes {
    struct key_index by_key, by_call; /* to positions / 8 */
    struct key_index by_caller;       /* to bytes / 8 */
    uint64_t log_bytes[KEY_STORE_LOGS];
    uint64_t appended_bytes, elapsed_us; /* in this epoch */
    uint64_t found_us;                   /* when a lookup last found its key in a file */
    struct key_file_draft draft;
    int error;
    bool has_locator;
    struct key_locator locator;
};

/* Changes a caller's total by a multiple of 8. False: no memory. */
static inline bool key_indexes_charge(struct key_indexes *indexes, uint64_t caller,
                                      int64_t change_bytes) {
    uint64_t *total = runtime_key_index_next(&indexes->by_caller, caller, NULL);
    const int64_t before = total != NULL ? (int64_t)(*total & KEY_INDEX_VALUE_MASK) : 0;
    const int64_t after = before + change_bytes / 8;
    assert(after >= 0);
    if (total == NULL)
        return runtime_key_index_insert(&indexes->by_caller, caller, (uint64_t)after);
    if (after == 0)
        runtime_key_index_remove(&indexes->by_caller, caller, total);
    else
        *total += (uint64_t)(change_bytes / 8);
    return true;
}

/* ---- key_store.c ---- */

struct stored_key runtime_key_store_record(const struct runtime *runtime, uint64_t position);
/* Drops the first record of a log, which is `key`. Returns what it counted against idempotency-bytes. */
uint64_t runtime_key_store_drop(struct runtime *runtime, uint32_t log,
                                const struct stored_key *key);

#endif
