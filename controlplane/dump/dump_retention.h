/* dump_retention: applies the setting dump-keep, and notices when dumps are overdue.
 *
 * The node that wrote the newest dump verifies it and prunes the older ones, once a day and when
 * dump-keep changes. It deletes nothing unless that dump is intact (dump_expire.h
 * has the rules). After a failure it tries again every ten minutes.
 *
 * Threads: the loop's. Each prune has its own thread and connection, so dumps continue meanwhile.
 * Ownership: everything that the setup points to outlives dump_retention_stop. */
#ifndef MAROON_DUMP_RETENTION_H
#define MAROON_DUMP_RETENTION_H

#include <pthread.h>

#include "controlplane/arbiter/arbiter.h"
#include "controlplane/dump/dump_expire.h"
#include "controlplane/dump/dumper.h"

/* While `running` is set, the fields from `keep` on belong to the prune's thread. */
struct dump_prune_job {
    pthread_t thread;
    bool running;
    _Atomic bool stop, done;
    uint32_t keep;
    char newest[DUMP_NAME_MAX]; /* the manifest that the arbiter names */
    int error;
    char text[DUMP_TEXT_BYTES];
    struct dump_pruned pruned;
};

struct dump_retention {
    const struct arbiter *arbiter; /* NULL: not started */
    struct dumper *dumper;
    const struct mailbox_status *status;
    struct loop_timer timer;
    struct dump_prune_job job;
    uint64_t pruned_ns;  /* when the last prune ended; 0: there was none */
    uint64_t latest_seq; /* of the newest dump */
    uint64_t current_ns; /* when that dump appeared, or last held all executed epochs */
    uint64_t pruned_dumps;
    int error; /* of the last prune */
    char text[DUMP_TEXT_BYTES];
};

/* Uses the arbiter's loop and configuration. Does nothing if `dumper` is NULL. */
void dump_retention_start(struct dump_retention *retention, const struct arbiter *arbiter,
                          struct dumper *dumper, struct mailbox *mailbox);
/* Interrupts a prune, and waits for its thread. */
void dump_retention_stop(struct dump_retention *retention);

/* If epochs have waited much longer for a dump than dump-interval-s allows, returns the seconds that
 * they have waited. Otherwise returns 0. */
uint64_t dump_retention_overdue_s(const struct dump_retention *retention, uint64_t now_ns);

#endif
