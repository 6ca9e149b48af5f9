/* inventory: what is intact on one node's disk. It reads the stable contents, block by block, and
 * shares none of the product's recovery logic. Damage is chosen with it, and repairs are checked.
 *
 * Threads: the simulator's. Ownership: sim_inventory_free releases what sim_inventory_take fills. */
#ifndef MAROON_SIM_INVENTORY_H
#define MAROON_SIM_INVENTORY_H

#include "tests/sim/storage/storage.h"

struct sim_copy {
    uint64_t key;    /* a hash of the epoch or the body */
    uint64_t number; /* the epoch's seq, or the body's id */
    bool is_epoch;
    struct sim_file *file;
    size_t block; /* in which the record ends */
};

struct sim_inventory {
    struct sim_copy *copies;
    uint32_t count;
    struct sim_map keys;
    uint64_t snapshot_seq;   /* of the newest intact chain */
    uint64_t promise_serial; /* of the newest promise, in the journal or in its own file */
    struct sim_copy promise; /* the place of the journal's last one */
    uint32_t slot_count;     /* intact ones, in `store` and `promise` */
    /* The journal seems to end before a block that once was intact: that write has left no trace. */
    bool hides_loss;
    bool is_cut_short;          /* the same, but the end of a truncated file is the trace */
    struct sim_file *last_file; /* of the last intact block; NULL: there is none */
    size_t last_block;
    bool ends_with_mark; /* which says that all before it is stable */
};

void sim_inventory_take(struct sim *sim, struct sim_node *node,
                        struct sim_inventory *ret_inventory);
void sim_inventory_free(struct sim_inventory *inventory);

/* Whether one of these disks has the record, or a snapshot that covers it. */
bool sim_inventory_covers(struct sim *sim, const struct sim_inventory *disks, uint32_t count,
                          const struct sim_copy *copy);
/* Whether they have a snapshot, and every later epoch up to `seq` with its bodies. The reference must
 * have executed `seq`. */
bool sim_inventory_reaches(struct sim *sim, const struct sim_inventory *disks, uint32_t count,
                           uint64_t seq);

#endif
