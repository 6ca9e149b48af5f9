/* restore_reach: brings a state to an epoch of the store, and works around what the store has lost. An earlier base and
 * more of the log replace a damaged base. If the newest epoch is wanted, it stops before a damaged part of the log.
 * A node's log can continue the store's. A requested epoch or time is reached exactly, or refused.
 *
 * Threads: one that may block. Errors: those of restore_state.h and dump_time.h. */
#ifndef MAROON_RESTORE_REACH_H
#define MAROON_RESTORE_REACH_H

#include "controlplane/loss.h"
#include "controlplane/restore/restore_state.h"

/* The log of a stopped node. */
struct restore_log {
    const char *directory;
    uint64_t cluster_id, last_seq; /* 0: there is no log */
};

struct restore_reach {
    struct dump_store *store;
    const struct dump_key *key;
    struct restore_log log;
    struct restore_hooks hooks;
    /* Both get hooks.context. A replay starts again after damage. */
    void (*replay_starts)(void *context, uint64_t epoch_count);
    void (*warn)(void *context, const char *message);

    /* The results. */
    uint64_t to_seq;  /* of the target, or RESTORE_NEWEST */
    uint64_t end_seq; /* the store's log continues at least up to here */
    char file[600];   /* of the base; another attempt reuses it, until restore_code_discard */
};

/* Reads the manifests that lead to the target. Call restore_state_close in any case. */
int restore_reach_open(struct restore_reach *reach, struct loss_target target,
                       struct restore_state *ret_state, char *text);

/* The base goes to a file whose name starts with `prefix`. */
int restore_reach_run(struct restore_reach *reach, struct restore_state *state, const char *prefix,
                      char *text);

#endif
