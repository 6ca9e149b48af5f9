/* dump_turns: when this node dumps. Looks into the store, waits for its turn, and has the dumper append the log.
 *
 *   idle --due--> asks for the turn --ours, or etcd does not say--> log [--> snapshot --> base] --.
 *    ^                   |                                                                        |
 *    |                   '--another's, or a newer dump is named--> looks again                    |
 *    '--------------------------------- gives it back --------------------------------------------'
 *
 * Only a base needs a snapshot (dump_archive.h). The node that writes a base keeps the turn, and dumps the log
 * meanwhile. A node that is quarantined, or below the lowest served level, only looks.
 *
 * The turn (arbiter_turn_take) keeps two nodes from dumping one epoch at once. Two do all the same
 * while etcd does not answer, when a holder stood still for longer than 6 s, when its dump makes
 * no progress for a minute, and when an operator asked for a dump and another's has gone on for a
 * minute. That does no harm: objects are named by their content, and pointers go forward only.
 *
 * Threads: the loop's.
 * Ownership: all that it names is the caller's; `dumper` is NULL once it is stopped. */
#ifndef MAROON_DUMP_TURNS_H
#define MAROON_DUMP_TURNS_H

#include "controlplane/catchup/snapshot.h"
#include "controlplane/dump/dumper.h"

struct dump_turns {
    struct loop *loop;
    struct snapshot *snapshot;
    struct arbiter *arbiter;
    struct dumper *dumper;
    void (*dumped)(void *context, uint64_t seq); /* the newest dump, when it changes; may be NULL */
    uint64_t (*executed)(void *context); /* newest epoch here: no snapshot is taken for nothing */
    void *context;
    struct mailbox_status *status; /* of the dataplane */
    uint32_t node, interval_s;     /* interval_s 0: only when asked */
    struct loop_timer timer;
    uint64_t looked_ns, tried_ns, told_seq;
    /* since when there is something that the newest dump lacks; 0: there is not */
    uint64_t fresh_ns;
    bool asked, waiting;            /* by an operator; for a snapshot */
    uint64_t asked_seq;             /* executed when the operator asked */
    uint64_t snapshot_failures;     /* snapshots for dumps that could not be taken */
    int snapshot_error;             /* of the last of them */
    bool taking, ours;              /* the turn */
    uint64_t asked_ns, others_ns;   /* by an operator; when another was found to have the turn */
    uint64_t progress, progress_ns; /* of the dump in our turn; when that last changed */
    uint64_t idle_ns;               /* since when there is nothing to do in it */
    uint64_t deferred_seq;          /* a newer dump, named by etcd, that was looked for */
    bool may_dump;
    bool may_write_base;      /* as far as other nodes are concerned */
    bool is_serving;          /* the operator's request, which the next outcome answers */
    uint64_t served_outcomes; /* dumps and failures before that */
    uint64_t appended_seq;
    uint64_t reached_ns;       /* when this node last followed, or had the newest dump's epoch */
    uint64_t others, unfenced; /* turns not had; begun though not ours */
};

/* All fields above `timer` are set. */
void dump_turns_start(struct dump_turns *turns);
/* Gives the turn back. A snapshot that is waited for may still come: snapshot_destroy says so. */
void dump_turns_stop(struct dump_turns *turns);
/* Requests a dump of all that is executed, whoever's turn it is. `asked` stays set until that dump
 * has ended. Returns false, and requests nothing, if this node writes no dumps now. */
bool dump_turns_ask(struct dump_turns *turns);

/* A node without a journal must keep the epochs above this one for dumps. UINT64_MAX: none. */
uint64_t dump_turns_retain_after(const struct dump_turns *turns);

/* How long a node waits after the newest dump before it makes one, in intervals. Pure. */
uint32_t dump_turns_patience(uint32_t node, uint32_t leader, uint32_t node_count);

#endif
