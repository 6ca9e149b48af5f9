/* Seeds in which the membership changes constantly (protocol.md §15).
 *
 *   sim_members.c           the operator, and the part that control planes and etcd play
 *   sim_members_directed.c  faults that are aimed at the records of a change
 *   sim_members_check.c     properties that depend on the membership
 *
 * Every function may be called in any seed. Without SIM_FAULT_MEMBERS, the founding membership
 * applies throughout. A violation ends the run through sim_fail.
 * Threads: the one that owns the sim. */
#ifndef MAROON_SIM_MEMBERS_H
#define MAROON_SIM_MEMBERS_H

#include "dataplane/replica/replica.h"
#include "tests/sim/sim_random.h"

#define SIM_REQUESTED_MAX 16

struct sim;
struct sim_node;
struct sim_request;

enum sim_members_plan {
    SIM_MEMBERS_RANDOM = 0,
    SIM_MEMBERS_OVERLAP, /* the leader is the only voter in both sets, and fails at the final record */
    SIM_MEMBERS_PROMISE /* a winner keeps a dead process's promise while the voters change */
};

struct sim_members_config {
    enum sim_members_plan plan;
    uint8_t machines;   /* indexes that can ever be members; 0: the founding nodes */
    uint8_t voters_min; /* in any set that the operator requests */
    uint8_t distant;    /* bit per machine that is 15 ms from the others, and never votes */
    bool restored;      /* the cluster starts from the state of another */
    bool awaits_zone;   /* the run ends only once the preferred zone leads */
    uint64_t change_gap_ns;
};

/* A partition that a record set off. */
struct sim_split {
    uint64_t term, seq; /* of the last epoch that was considered */
    uint64_t until_ns;
    uint8_t leader, side; /* side: bit per node that stays with the leader */
    bool stalls;          /* the leader is paused until an empty node asks it for its log */
    uint8_t empty;        /* that node; REPLICA_NODE_NONE: not chosen yet */
    uint8_t may_empty;    /* bit per node that may be chosen */
};

enum sim_stale_step {
    SIM_STALE_NONE = 0,
    SIM_STALE_PREPARES,
    SIM_STALE_FORGOTTEN,
    SIM_STALE_CHANGES,
    SIM_STALE_COMMITS
};

struct sim_stale_promise {
    enum sim_stale_step step;
    uint8_t leader, winner, giver, late;
    uint64_t until_ns, next_ns;
};

struct sim_members {
    struct wire_members committed;
    uint64_t removed[WIRE_NODES_MAX]; /* incarnations up to this one were removed, by the log */
    uint64_t marked[WIRE_NODES_MAX];  /* the same by etcd, even if a restore has lost the mark */
    /* Accepted changes of voters that may still commit: each expects the committed generation. */
    struct wire_members_change requested[SIM_REQUESTED_MAX];
    uint32_t requested_count;
    uint8_t preferred;         /* bit per node in the zone that should lead */
    bool zone_chosen;          /* after the last fault */
    uint64_t final_generation; /* that the change after the last fault must reach; 0: not chosen */
    struct sim_split split;
    struct sim_stale_promise stale;
};

/* ---- sim_members.c ---- */

/* Call once the nodes and the arbiter exist. */
void sim_members_init(struct sim *sim);
/* Gives a founding node of a restored cluster its state, before its first replay. */
void sim_members_found(struct sim *sim, struct sim_node *node);
/* Whether a process may start now. If not, it is retried later or the machine is switched off. */
bool sim_members_may_start(struct sim *sim, struct sim_node *node);
/* A new process reads the registrations. */
void sim_members_started(struct sim *sim, struct sim_node *node);
/* The arbiter applies a leader's copy of the committed membership. */
void sim_members_publish(struct sim *sim, const struct wire_members *record);
/* A control plane has read etcd. Returns false if its node was removed and has exited. */
bool sim_members_read(struct sim *sim, struct sim_node *node, const struct sim_request *request);
/* Asks a node for a change, unless the new voters have lost too much to be safe. */
void sim_members_request(struct sim *sim, struct sim_node *node, struct wire_members_change change);
/* Requests the next change toward these voters, with every machine a member. Returns true once
 * that membership is committed. */
bool sim_members_steer(struct sim *sim, uint8_t voters);
/* One of these nodes; the mask must not be empty. */
uint8_t sim_members_pick(struct sim_random *random, uint8_t nodes);
void sim_fault_members(struct sim *sim, struct sim_random *random);
/* Whether every voter set that may still matter tolerates the loss of this node's state. */
bool sim_members_tolerate(const struct sim *sim, uint8_t lost, uint8_t node);
/* After the last fault: whether one more change has completed, and the right node leads. */
bool sim_members_settled(struct sim *sim);

/* ---- sim_members_directed.c ---- */

void sim_split_sent(struct sim *sim, struct sim_node *node, const struct replica_action *action);
void sim_fault_split(struct sim *sim, struct sim_random *random);
void sim_fault_stale_promise(struct sim *sim, struct sim_random *random);

/* ---- sim_members_check.c ---- */

/* Epoch `seq` was committed for the first time. */
void sim_members_committed(struct sim *sim, uint64_t seq);
void sim_members_check_step(struct sim *sim, struct sim_node *node, const struct replica_facts *f);
/* The node has just become the leader. */
void sim_members_check_elected(struct sim *sim, const struct sim_node *node,
                               const struct replica_facts *f);
/* The replica has handled `event`, and sim->actions has the result. */
void sim_members_check_event(struct sim *sim, struct sim_node *node,
                             const struct replica_event *event);

#endif
