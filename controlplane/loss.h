/* loss: one node's part in a restore in place, which `maroonctl restore` and `accept-loss` lead (protocol.md §16).
 *
 *   stop --> restore --> install --> restart       the source, which has the best history
 *   stop --> fetch ----------------> restart       the other nodes
 *
 * A node without data takes part too, from the wait in which it would enter a cluster.
 *
 * A process takes part in at most one attempt, and never votes again after `stop`. A restart is safe at
 * any time: it switches to the new state if `install` has happened, and otherwise discards that state.
 *
 * Threads: the control thread fills in a step's input, stores `requested` and calls `wake`. The node then
 * runs the step, fills in its output and stores `completed`. The control thread uses those fields only while
 * the two are equal. */
#ifndef MAROON_LOSS_H
#define MAROON_LOSS_H

#include "controlplane/arbiter/arbiter.h"
#include "controlplane/dump/dump_object.h"

/* In the data directory; it holds the new state until the node switches. */
#define LOSS_PROCESSES_BYTES (WIRE_NODES_MAX * 24) /* the argument `processes` of a restore */
#define LOSS_DIRECTORY "restoring"
#define LOSS_PATH "/v1/loss"
#define LOSS_STATE_PATH LOSS_PATH "/state"
#define LOSS_OMITTED_FILE "omitted-writes.jsonl" /* in that directory */

enum loss_step { LOSS_NONE, LOSS_STOP, LOSS_RESTORE, LOSS_FETCH, LOSS_INSTALL, LOSS_RESTART };

struct loss_epoch {
    uint64_t term, seq;
    struct wire_hash hash;
};

/* A point in the backups. All zeros stand for the newest. */
struct loss_target {
    uint64_t cluster_id, seq, time_us;
};

/* What a restore leaves out (restore/restore_omitted.h). */
struct loss_omissions {
    uint64_t epoch_count, write_count; /* that it has replayed and listed */
    uint64_t held_count;               /* of the calls whose retries are held */
    char problem[DUMP_TEXT_BYTES]; /* why the list or the holds are incomplete; "": they are not */
};

/* The result of the step `restore`. */
struct loss_report {
    uint64_t cluster_id, seq, time_us; /* of the restored state */
    uint64_t published_seq;            /* the cluster's last epoch that etcd knows; 0: none */
    uint64_t stored_seq;               /* the same for the store */
    bool is_from_log;
    struct loss_omissions omissions;
    char warning[DUMP_TEXT_BYTES]; /* the last damage that it has worked around */
};

struct loss {
    void (*wake)(enum loss_step step); /* must not block; LOSS_RESTART is valid at any time */
    uint64_t attempt;                  /* 0: none */
    _Atomic enum loss_step requested, completed;

    /* The input of restore. */
    struct arbiter_member nodes[WIRE_NODES_MAX]; /* the registrations of those that take part */
    struct wire_members members;
    struct loss_epoch dump; /* seq 0: the node continues from its log */
    uint8_t empty_nodes;    /* those that take part without data, and have not registered */
    bool has_target;        /* in place of `dump`; without a point, a longer log wins */
    struct loss_target target;
    bool accepts_lost_revocations;
    /* The input of fetch: the source's admin address. */
    char source[CONTROL_ADDRESS_MAX];

    struct loss_epoch log_end; /* the output of stop */
    struct loss_report report;
    /* Any thread may read the progress of a step. The unit is epochs or bytes. */
    _Atomic(const char *) activity, unit;
    _Atomic uint64_t done, total;
    uint64_t
        configuration_id; /* of the new cluster: the output of restore, and an input of fetch */
    int error;
    char text[DUMP_TEXT_BYTES];
};

#endif
