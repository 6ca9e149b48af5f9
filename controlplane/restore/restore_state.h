/* restore_state: the state at an exact epoch, out of a store: a dump, then the epochs after it.
 *
 *   opened --fetch the dump before--> loaded --execute each epoch--> at seq --close
 *
 * Nothing is believed: every page and every body is checked (dump_read, dump_history), and where
 * another dump lies on the way its state hash or result hash must come out.
 *
 * Threads: one that may wait.
 * Errors, with words in `text` (DUMP_TEXT_BYTES): NOT_FOUND (the store does not lead there),
 * UNSUPPORTED (of other applications, or another version), CORRUPT, MISMATCH, IO, NO_MEMORY, those
 * of the store. */
#ifndef MAROON_RESTORE_STATE_H
#define MAROON_RESTORE_STATE_H

#include "controlplane/dump/dump_history.h"
#include "controlplane/dump/dump_read.h"
#include "controlplane/restore/restore_code.h"
#include "runtime/runtime.h"

struct restore_hooks { /* each may be NULL */
    void (*progress)(void *context, const struct dump_progress *progress);
    /* Before the epoch is executed; its results follow. */
    void (*epoch)(void *context, const struct wire_record *record);
    void (*result)(void *context, const struct runtime_result *result);
    void (*executed)(void *context, uint64_t seq);
    /* For each epoch of a directory's journal that follows the requested one. */
    void (*dropped)(void *context, const struct wire_record *record);
    /* If it is set, all key files of the base are fetched before any epoch is executed. They stay, like
     * the dump's file, until restore_code_discard. */
    void (*key_progress)(uint64_t done_bytes, uint64_t total_bytes);
    /* A directory's key file, with keys of this period of logical time, was damaged. */
    void (*keys_lost)(const struct key_file_salvage *salvage, uint64_t first_us, uint64_t last_us);
    /* These two get `fetch_context`. The base is asked for a key file only after the first. */
    key_files_fetch *fetch_key_file;
    bool (*has_key_file)(void *context,
                         const struct key_file_name *name); /* as has_copy in key_files.h */
    const bool *is_done; /* once it is set, the next epoch fails with CLOSED */
    void *context, *fetch_context;
};

struct restore_state {
    struct dump_history history;
    const struct dump_manifest *base; /* NULL: from the cluster's first epoch on */
    const struct dump_manifest *any; /* a manifest of the cluster: its names, sizes, applications */
    struct runtime *runtime;
    uint64_t seq, term; /* reached */
    struct wire_hash epoch_hash, state_hash;
    /* inside */
    const struct restore_hooks *hooks;
    struct runtime_body *bodies;
    struct restore_code code;
    char *text;
};

#define RESTORE_NEWEST UINT64_MAX

/* Which epochs the store leads to without a gap, from what is at or before `seq` (RESTORE_NEWEST:
 * from the newest dump). Opens; nothing is fetched but manifests. `cluster_id` 0: that of the
 * newest dump. restore_state_close in any case. */
int restore_state_open(struct restore_state *state, struct dump_store *store,
                       const struct dump_key *key, uint64_t cluster_id, uint64_t seq,
                       uint64_t *ret_end, char *text);

/* The same, but *ret_end may be as low as `until`, which saves reading the later manifests. */
int restore_state_open_until(struct restore_state *state, struct dump_store *store,
                             const struct dump_key *key, uint64_t cluster_id, uint64_t seq,
                             uint64_t until, uint64_t *ret_end, char *text);

/* Brings the state to epoch `to`, at most *ret_end. The dump's file goes to `file`, is taken up
 * when an earlier try left it there, and stays. */
int restore_state_run(struct restore_state *state, uint64_t to, const char *file,
                      const struct restore_hooks *hooks, char *text);

/* Writes a full snapshot to `path`, and its key files into the folder beside it, and syncs them. */
int restore_state_save(struct runtime *runtime, const char *path, char *text);

/* ---- without a store ---- */

/* Reads and checks the head of a snapshot file. */
int restore_state_head(const char *snapshot, struct snapshot_head *ret_head, char *text);

/* Opens the state with a snapshot file, or empty if `snapshot` is NULL. `origin` gives the cluster and the
 * snapshot's head; it, `hooks` and `text` must outlive the state. Machine code is kept beside the path
 * `scratch`. Call restore_state_close in any case. */
int restore_state_load(struct restore_state *state, const struct dump_manifest *origin,
                       const char *snapshot, const char *scratch, const struct restore_hooks *hooks,
                       char *text);

/* Executes the next epoch, which the caller has checked. Does not update state_hash. */
int restore_state_execute(struct restore_state *state, const struct wire_record *record);

void restore_state_close(struct restore_state *state);

#endif
