/* sealed_keys: the idempotency keys that have moved from the state into files, from level 10 on.
 *
 * The state has a descriptor for each file, and those of one log form a queue. The log alone decides
 * which files exist, what they count against the limits, and when they expire. Expiry reads no file.
 * A file stops counting when its first record expires, so the bytes that fit in memory also fit here.
 *
 * The locator is derived from the files' directories, at the latest by the first lookup. So a tool that
 * only reads rows needs no file.
 *
 * Threads: as the runtime. Lookups block on the disk.
 * Errors: a lookup that cannot read a file never reports its key as absent. It returns a record without
 * a result, sets runtime_sealed_keys_error, and marks the state as failed. */
#ifndef MAROON_RUNTIME_SEALED_KEYS_H
#define MAROON_RUNTIME_SEALED_KEYS_H

#include "runtime/state/key_files.h"
#include "runtime/state/key_locator.h"

#define KEY_STORE_LOGS 16
#define SEALED_FILES_MAX 16000
#define SEALED_CALLERS 15
#define SEALED_TABLE_ORDER 10 /* of the run of pages with the descriptors */

struct key_descriptor { /* in the state; all zero: this number is free */
    struct key_file_name name;
    uint64_t first_us, last_us; /* of its records */
    uint64_t live_from_us;      /* older records have expired; 0: none has, and the file counts */
    uint32_t count,
        used_bytes; /* a durable call counts twice, because it is also found by its id */
    /* The largest callers, each up to a sixteenth of the file too low. */
    uint64_t callers[SEALED_CALLERS];
    uint32_t caller_bytes[SEALED_CALLERS];
    uint16_t log, next; /* next: the number of the log's next file, or 0 */
    uint64_t reserved;
};
static_assert(sizeof(struct key_descriptor) * KEY_LOCATOR_FILES == 4096 << SEALED_TABLE_ORDER,
              "the descriptors fill their run");

struct sealed_head {            /* in the state */
    uint64_t count, used_bytes; /* of the files that count */
    uint32_t table_page;        /* 0: there has been no file yet */
    uint16_t file_count, last_number;
    uint16_t oldest[KEY_STORE_LOGS], newest[KEY_STORE_LOGS];
    /* The file that is being sealed (key_sealing.h). */
    uint16_t sealing_log;   /* plus 1; 0: there is none */
    uint16_t sealing_file;  /* its number; 0: it is still being copied */
    uint32_t sealing_bytes; /* of records: copied so far, or left to drop from the log */
};

struct runtime;

/* Validates the descriptors of an untrusted state, and derives the callers' totals. It reads no file.
 * CORRUPT, NO_MEMORY. */
int runtime_sealed_keys_open(struct runtime *runtime);

/* For a server, after it has opened or restored the runtime: tells the key files which state they
 * belong to, and builds the locator. Errors as in key_files.h. */
int runtime_sealed_keys_load(struct runtime *runtime);

bool runtime_sealed_keys_find(const struct runtime *runtime, const struct key_query *query,
                              struct stored_key *ret_key);
void runtime_sealed_keys_read(const struct runtime *runtime, const struct stored_key *key,
                              uint32_t from_bytes, void *ret_bytes, uint32_t length_bytes);
/* Whether a lookup has found its key in a file within the last second, so that more probably will. */
bool runtime_sealed_keys_are_in_demand(const struct runtime *runtime);
/* key_files_read_ahead for each file that may have the key. */
void runtime_sealed_keys_read_ahead(const struct runtime *runtime, const uint8_t key[16],
                                    enum key_read_ahead part);
/* Of the last lookup and the reads after it: 0, or an error of key_files.h. */
int runtime_sealed_keys_error(const struct runtime *runtime);

/* Stores a file, and takes its payload. Returns its number; it is empty until its records are counted. */
uint16_t runtime_sealed_keys_add(struct runtime *runtime, uint32_t log,
                                 const struct key_file_name *name, uint8_t *payload);
/* Counts a record that the log drops for the newest file. */
void runtime_sealed_keys_count(struct runtime *runtime, const struct stored_key *key,
                               uint64_t cost_bytes);
/* After its last record. */
void runtime_sealed_keys_complete(struct runtime *runtime);

void runtime_sealed_keys_expire(struct runtime *runtime, uint32_t log, uint64_t span_us,
                                uint64_t time_us);
bool runtime_sealed_keys_have_expired(const struct runtime *runtime, uint32_t log, uint64_t span_us,
                                      uint64_t time_us);

/* Returns the descriptor of the first file above *number, which it updates, or NULL. */
const struct key_descriptor *runtime_sealed_keys_next(const struct runtime *runtime,
                                                      uint32_t *number);

/* Makes durable copies of all files in `directory`. Errors as in key_files.h. */
int runtime_sealed_keys_copy(const struct runtime *runtime, const char *directory);
/* key_files_failure of the runtime's files. */
const char *runtime_sealed_keys_failure(const struct runtime *runtime);

/* Replaces a file with what can be salvaged from its copy in `directory`. That changes the state outside
 * the log, so it is only for a restore, before any lookup. *ret_salvage gets no payload. */
int runtime_sealed_keys_salvage(struct runtime *runtime, uint32_t number, const char *directory,
                                struct key_file_salvage *ret_salvage);

#endif
