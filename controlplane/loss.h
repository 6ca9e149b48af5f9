/* loss: one node's part in `maroonctl accept-loss`, a restore in place (protocol.md §16).
 *
 *   stop --> restore --> install --> restart       the source, which has the best history
 *   stop --> fetch ----------------> restart       the other nodes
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
#define LOSS_DIRECTORY "restoring"
#define LOSS_STATE_PATH "/v1/loss/state"

enum loss_step { LOSS_NONE, LOSS_STOP, LOSS_RESTORE, LOSS_FETCH, LOSS_INSTALL, LOSS_RESTART };

struct loss_epoch {
    uint64_t term, seq;
    struct wire_hash hash;
};

struct loss {
    void (*wake)(enum loss_step step); /* must not block; LOSS_RESTART is valid at any time */
    uint64_t attempt;                  /* 0: none */
    bool is_accepted; /* by POST /v1/accept-loss; only the control thread uses it */
    _Atomic enum loss_step requested, completed;

    /* The input of restore. */
    struct arbiter_member nodes[WIRE_NODES_MAX]; /* the registrations of those that take part */
    struct wire_members members;
    struct loss_epoch dump; /* seq 0: the node continues from its log */
    /* The input of fetch: the source's admin address. */
    char source[CONTROL_ADDRESS_MAX];

    struct loss_epoch log_end; /* the output of stop */
    uint64_t
        configuration_id; /* of the new cluster: the output of restore, and an input of fetch */
    int error;
    char text[DUMP_TEXT_BYTES];
};

#endif
