/* key_files: the key files of one process (key_file.h). It writes, reads, repairs and deletes them.
 *
 *   put --> pending, read from memory --> on disk --release--> expired --collect--> deleted
 *
 * A read that meets damage first repairs the file, from its own records or through `fetch`. It never
 * reports a key as absent instead. A patient read waits and retries until it succeeds, or until it is
 * certain that no copy exists. A server retries a failed write, and keeps the file in memory meanwhile.
 *
 * A file that the state has released stays for KEY_FILES_GRACE_MS,
 * because a dump or a peer may still be copying it, unless expired files exceed their spare room. That
 * is an eighth of the live files, and at least KEY_FILES_SPARE_BYTES.
 *
 * Threads: put, release, begin_state, set_patient and the reads belong to the runtime's thread, and the reads block
 * it. The rest may be called from any thread.
 * Errors: those of key_file.h and of `fetch`; CLOSED if the process stops during a wait. */
#ifndef MAROON_RUNTIME_KEY_FILES_H
#define MAROON_RUNTIME_KEY_FILES_H

#include "runtime/state/key_file.h"

#define KEY_FILES_PENDING_MAX 4
#define KEY_FILES_RETRY_MS UINT64_C(250)
#define KEY_FILES_GRACE_MS UINT64_C(600000)
#define KEY_FILES_SPARE_BYTES (UINT64_C(256) << 20)
#define KEY_FILES_SCRUB_INTERVAL_MS (UINT64_C(24) * 3600 * 1000)

/* Writes the file into `directory`. If `needs_records` is false, the start of the image with the file's
 * directory is enough. It may be called from two threads at once. CORRUPT and NOT_FOUND mean that no
 * copy exists, and all other errors that a later attempt may succeed. */
typedef int key_files_fetch(void *context, const struct key_file_name *name, bool needs_records,
                            const char *directory);

/* The owner of a server that waits for its files, instead of failing. */
struct key_files_waiter {
    /* On the runtime's thread, before and after a read repairs its file or waits for it. */
    void (*on_wait)(void *context, bool begins);
    /* Says why a read or write has to wait, or "" once none has. Any thread; it must not call back. */
    void (*on_problem)(void *context, const char *text);
    /* Polled by every wait, which it ends. Any thread; it must not call back. */
    bool (*is_stopping)(void *context);
    void *context;
};

struct key_files_config {
    const char *directory; /* created with the first file; NULL: all files stay in memory */
    /* Otherwise files are not synced, and the directory is deleted at both open and close. */
    bool is_durable;
    /* A server has threads that write, delete and scrub, and it logs. Otherwise a put blocks, no file
     * is deleted, and a missing file is no damage. */
    bool is_server;
    uint64_t scrub_interval_ms, grace_ms, spare_bytes, retry_ms; /* 0: the constants above */
    key_files_fetch *fetch;                                      /* NULL: there is no other copy */
    /* Whether `fetch` can provide this new file, so that a blocking put need not write it. May be NULL. */
    bool (*has_copy)(void *context, const struct key_file_name *name);
    void *context;
    struct key_files_waiter waiter; /* all zero: nothing waits after a failure */
};

struct key_files_stats {
    uint64_t live_count, disk_bytes, read_count;
    uint64_t damage_count, repair_count; /* incidents */
    uint32_t damaged_count;              /* live files that could not be repaired yet */
    bool wants_collection; /* files that only an old snapshot needs have filled their spare room */
};

struct key_files;

int key_files_open(const struct key_files_config *config, struct key_files **ret_files);
void key_files_close(struct key_files *files); /* accepts NULL; discards pending files */

/* Starts over with the state of epoch `seq`. Every file counts as released after that epoch, until
 * key_files_hashes or key_files_put names it. */
void key_files_begin_state(struct key_files *files, uint64_t seq);

/* Takes the payload, which came from malloc. In a server it never blocks. */
int key_files_put(struct key_files *files, const struct key_file_name *name, uint8_t *payload);
/* Whether a server should execute no more epochs, because its disk is slow or has failed. */
bool key_files_are_backlogged(const struct key_files *files);
/* Whether any file is only in memory. */
bool key_files_are_pending(const struct key_files *files);
/* Of the last write, if it has failed and will be retried; otherwise 0. */
int key_files_error(const struct key_files *files);
/* Waits for the files that have been put so far. Without a waiter, a failed write ends that. */
int key_files_flush(struct key_files *files);

/* Whether reads are patient from now on, which needs a waiter. At first they are not. */
void key_files_set_patient(struct key_files *files, bool is_patient);

/* As their counterparts in key_file.h. */
int key_files_find(struct key_files *files, const struct key_file_name *name,
                   const struct key_query *query, struct stored_key *ret_key);
int key_files_read(struct key_files *files, const struct key_file_name *name, uint32_t offset_bytes,
                   void *ret_bytes, uint32_t length_bytes);
void key_files_read_ahead(struct key_files *files, const struct key_file_name *name, uint64_t hash,
                          enum key_read_ahead part);
int key_files_hashes(struct key_files *files, const struct key_file_name *name,
                     key_file_visit *visit, void *user);
/* The file must not be pending. */
int key_files_copy(struct key_files *files, const struct key_file_name *name,
                   const char *to_directory);

/* Describes the last read or write that failed, for the runtime's thread. NULL: none has. */
const char *key_files_failure(struct key_files *files);

/* The states from epoch `seq` on don't name the file. */
void key_files_release(struct key_files *files, const struct key_file_name *name, uint64_t seq);
/* No state before epoch `seq` is kept any more. */
void key_files_collect(struct key_files *files, uint64_t seq);

struct key_files_stats key_files_stats(struct key_files *files);

#endif
