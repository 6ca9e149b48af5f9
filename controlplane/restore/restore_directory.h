/* restore_directory: the state in a stopped node's data directory, which is not modified.
 *
 * The newest snapshot is loaded, and the journal is replayed for as long as its epochs continue the hash
 * chain and have their bodies. That includes epochs that are not marked as committed: a journal records
 * a commit only with the next epoch, so the node may have executed them.
 *
 * Threads: one that may block.
 * Errors, with a message in `text` (DUMP_TEXT_BYTES): EXISTS (the node is running), and those of
 * restore_state.h. */
#ifndef MAROON_RESTORE_DIRECTORY_H
#define MAROON_RESTORE_DIRECTORY_H

#include "controlplane/restore/restore_state.h"

struct restore_directory {
    const char *path;
    struct dump_manifest origin; /* the cluster, its digest key, and the snapshot's head */
    char snapshot[600];          /* "": the replay starts with the cluster's first epoch */
    uint64_t last_seq;           /* of the journal's last epoch; 0: it has none */
    struct wire_hash last_hash;
    uint64_t to_seq; /* no later epoch is executed; may be RESTORE_NEWEST */
    bool accept_damage;
};

/* Checks the directory and its journal. If the journal is damaged and `accept_damage` is set, the replay
 * stops at the damage. `path` must outlive the result. */
int restore_directory_open(const char *path, uint64_t to_seq, bool accept_damage,
                           struct restore_directory *ret_directory, char *text);

/* `scratch` and `hooks` are as for restore_state_load. Call restore_state_close in any case. */
int restore_directory_replay(const struct restore_directory *directory, struct restore_state *state,
                             const char *scratch, const struct restore_hooks *hooks, char *text);

/* Restores exactly the epoch (`seq`, `hash`) of the node's log, even if the journal has holes that a
 * repair has filled. It takes no lock, so the node must have stopped writing. `directory` is scratch space
 * that must outlive the state. Call restore_state_close in any case. */
int restore_directory_salvage(struct restore_directory *directory, const char *path, uint64_t seq,
                              const struct wire_hash *hash, struct restore_state *state,
                              const char *scratch, char *text);

/* For a node that may be running. It loads the newest snapshot, or with `from_start` the empty state, and
 * takes key files only from the hooks. Otherwise it is as restore_directory_salvage. */
int restore_directory_load(struct restore_directory *directory, const char *path, bool from_start,
                           struct restore_state *state, const char *scratch,
                           const struct restore_hooks *hooks, char *text);

struct restore_journal_walk {
    uint64_t seq; /* the walk starts after this epoch, and advances it and its hash */
    struct wire_hash hash;
    uint64_t to_seq; /* with RESTORE_NEWEST, the walk always ends with an error */
    struct wire_digest_key digest_key;
    int (*visit)(void *context, const struct wire_record *record); /* an error ends the walk */
    void *context;
};

/* Visits the epochs of a node's journal, committed or not. It takes no lock. Returns CORRUPT if the journal
 * lacks the next epoch. */
int restore_directory_walk(const char *path, struct restore_journal_walk *walk, char *text);

/* The same walk, which executes the epochs that continue the state. */
int restore_directory_continue(const char *path, struct restore_state *state, uint64_t to_seq,
                               char *text);

#endif
