/* rollback: notices that the volumes are older than the cluster's newest dump (protocol.md §16).
 *
 * - Until a leader publishes an epoch, the replica is told that the dump is the published epoch. It then
 *   leads only with a log that contains the dump.
 * - Catch-up may use the store only if this node's log or bound, or a peer's log, reaches the dump. A
 *   rolled-back node therefore never loads it, and never mistakes it for its own log.
 * - If no log reaches the dump, a thread checks whether the dump continues this node's log.
 *
 * Threads: the loop's. Errors: none; a store that fails is asked again. */
#ifndef MAROON_ROLLBACK_H
#define MAROON_ROLLBACK_H

#include <pthread.h>

#include "controlplane/catchup/snapshot.h"
#include "controlplane/dump/dumper.h"
#include "controlplane/loss.h"

#define ROLLBACK_STARTUP_NS UINT64_C(5000000000) /* the longest wait for the store */

/* How the newest dump relates to this node's log. */
enum rollback_dump {
    ROLLBACK_REACHED,  /* the log is at least as long, or there is no dump */
    ROLLBACK_CHECKING, /* the dump is ahead, and has not been compared yet */
    ROLLBACK_AHEAD,    /* the dump continues the committed log */
    ROLLBACK_UNKNOWN,  /* the dump is ahead, and the store cannot show how it was reached */
    ROLLBACK_DIVERGED
};

struct rollback {
    /* The caller sets these, and zeroes the rest. */
    const struct control_config *config;
    uint64_t cluster_id;
    struct loop *loop;
    struct arbiter *arbiter;
    struct snapshot *snapshot;
    struct dumper *dumper; /* NULL: there is no store */
    void (*send_down)(void *context, const struct mailbox_down *message);
    void *context;

    struct loss_epoch dump; /* the newest one; its term is not known */
    enum rollback_dump verdict;

    /* Private. */
    struct mailbox *mailbox;
    struct loop_timer timer;
    struct epochs_entry published; /* the newest one at startup */
    bool has_had_leader;
    uint64_t told_seq, peek_at_ns, check_at_ns;
    struct mailbox_up need; /* deferred; kind 0: none */
    struct {
        pthread_t thread;
        bool is_running;
        _Atomic bool stop, is_done;
        struct loss_epoch committed;
        enum rollback_dump result, verdict; /* the thread's, and the loop's copy */
    } check;
};

/* Starts to look for the newest dump. Call rollback_is_informed until it is true or the time is up. */
void rollback_open(struct rollback *rollback);
bool rollback_is_informed(const struct rollback *rollback);

/* Call after the replica has been told the published epoch, and before it learns the leader key. */
void rollback_start(struct rollback *rollback, struct mailbox *mailbox);
void rollback_stop(struct rollback *rollback);

/* Also works for a node without a journal, which has no verdict. */
bool rollback_has_diverged(const struct rollback *rollback);

/* Call after the replica has been told this publication. */
void rollback_published(struct rollback *rollback, const struct epochs_entry *entry);

/* Passes MAILBOX_UP_NEED_SNAPSHOT on to the catch-up. */
void rollback_snapshot_needed(struct rollback *rollback, const struct mailbox_up *message);

#endif
