/* What the rest of the simulator calls in storage/, which storage/storage.h describes. Unless stated
 * otherwise, the node must have `storage`. A violation ends the run through sim_fail.
 * Threads: the one that owns the sim. */
#ifndef MAROON_SIM_STORAGE_H
#define MAROON_SIM_STORAGE_H

#include "dataplane/replica/replica.h"
#include "tests/sim/sim_random.h"

struct sim;
struct sim_node;
struct sim_runtime;
struct sim_storage;

struct sim_published { /* an epoch in the arbiter; seq 0: none */
    uint64_t term, seq;
    struct wire_hash hash;
};

struct sim_disasters {
    uint64_t ambush_seq; /* the power fails when it is committed; 0: none */
    uint64_t finale_ns;  /* when the run ends; 0: it has not been quiet yet */
    bool has_lost;       /* every copy of an epoch */
};

struct sim_storage_config {
    bool is_real; /* storage/storage.h; otherwise sim_journal.c is all the storage */
    uint32_t writes_max;
    uint64_t body_sync_delay_ns, mark_delay_ns, retain_bytes, verify_ms;
    uint64_t round_ns;     /* of the journal's keeper */
    bool rolls_back;       /* instead of losing a disk */
    bool loses_every_copy; /* at the end of the run */
    bool damages_all;      /* the budget, in storage/damage.c */
};

void sim_storage_create(struct sim *sim, struct sim_node *node);
void sim_storage_end(struct sim *sim);                 /* of any run */
void sim_storage_destroy(struct sim_storage *storage); /* accepts NULL */
/* The two halves of a start, before and after the replica exists. False: the process has ended. */
bool sim_storage_open(struct sim *sim, struct sim_node *node);
bool sim_storage_start(struct sim *sim, struct sim_node *node);
void sim_storage_crash(struct sim *sim, struct sim_node *node, bool wipe);
bool sim_storage_promised(const struct sim_node *node);
/* Whether execution waits for a peer's snapshot to reach the disk. For any node. */
bool sim_storage_restoring(const struct sim_node *node);
void sim_storage_append(struct sim *sim, struct sim_node *node, const struct replica_action *a);
void sim_storage_restored(struct sim *sim, struct sim_node *node,
                          const struct replica_event *event);
void sim_storage_freed(struct sim_node *node, uint32_t slot);
void sim_storage_poll(struct sim *sim, struct sim_node *node); /* may end the process */
/* The state in the node's snapshot files, for the caller to free. NULL: none is intact. */
struct sim_runtime *sim_snapshots_serve(struct sim_node *node);
void sim_snapshots_take(struct sim_node *node, const struct sim_runtime *state);
void sim_thread_event(struct sim *sim, struct sim_node *node, uint64_t token);
void sim_writer_event(struct sim *sim, struct sim_node *node, uint32_t slot);
void sim_fault_disk(struct sim *sim, struct sim_node *node, struct sim_random *random);

void sim_fault_damage(struct sim *sim, struct sim_random *random);
void sim_damage_ambush(struct sim *sim); /* after each pass of any seed */
void sim_fault_rollback(struct sim *sim);
/* After the last fault: whether there may be a loss that the nodes cannot rule out. For any seed. */
bool sim_damage_needs_operator(struct sim *sim);
/* Whether the repair has ended, and the node's own disk holds all that it has executed. */
bool sim_damage_repaired(struct sim *sim, struct sim_node *node);

/* Once any seed has been quiet: may destroy an epoch, after which the cluster must stop. Returns true
 * when the run is over. */
bool sim_damage_finale(struct sim *sim);

#endif
