/* restore_code: opens a runtime for replaying epochs, and compiles its deployed modules when an
 * epoch needs them. It keeps their key files in a temporary directory, and fetches those on demand.
 *
 * Threads: one; compilation blocks it.
 * Ownership: must outlive the runtime that uses it. */
#ifndef MAROON_RESTORE_CODE_H
#define MAROON_RESTORE_CODE_H

#include "runtime/runtime.h"
#include "runtime/state/key_files.h"

struct restore_code {
    char directory[512]; /* temporary */
    struct restore_machine *machines;
    uint32_t count;
    char keys_directory[512];    /* temporary */
    struct key_files *key_files; /* NULL until the first runtime */
    /* Set these after restore_code_open. NULL: no lookup needs a file that is not there. */
    key_files_fetch *fetch_key_file;
    bool (*has_key_file)(void *context,
                         const struct key_file_name *name); /* as has_copy in key_files.h */
    void *fetch_context;
    bool keeps_key_files;          /* for another attempt, until restore_code_discard */
    struct wire_hash genesis_hash; /* of the cluster whose epochs it executes; all zero: unknown */
};

/* The temporary directories are placed next to the file `beside`. */
void restore_code_open(struct restore_code *code, const char *beside);
void restore_code_close(struct restore_code *code); /* accepts a zeroed struct */

/* Deletes the file `beside`, and the key files that were kept next to it. */
void restore_code_discard(const char *beside);

/* Opens an empty runtime that can load this snapshot, with this program's built-in applications.
 * Returns 0, MRN_ERR_NO_MEMORY, or MRN_ERR_UNSUPPORTED if the snapshot needs other applications.
 * `text` (DUMP_TEXT_BYTES) receives the error message. The caller owns *ret_runtime, which may
 * be NULL, even on failure. A head with head_bytes 0 describes an empty state, which fits any
 * applications. */
struct snapshot_head;
int restore_code_runtime(struct restore_code *code, const struct snapshot_head *head,
                         struct runtime **ret_runtime, char *text);

/* Compiles every module that the runtime needs. Returns 0, MRN_ERR_NO_MEMORY, or
 * MRN_ERR_UNSUPPORTED with a message in `text` (DUMP_TEXT_BYTES). */
int restore_code_make(struct restore_code *code, const struct runtime *runtime, char *text);

/* The record as an epoch. `bodies` has room for WIRE_EPOCH_BODIES_MAX, and becomes the epoch's. */
struct wire_record;
struct runtime_epoch restore_epoch_of(const struct wire_record *record,
                                      struct runtime_body *bodies);

/* runtime_execute_epoch, after compiling the modules and building the indexes that the epoch needs. An
 * error has a message in `text` (DUMP_TEXT_BYTES). */
int restore_code_execute(struct restore_code *code, struct runtime *runtime,
                         const struct runtime_epoch *epoch, runtime_result_callback callback,
                         void *user, char *text);

#endif
