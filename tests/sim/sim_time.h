/* sim_time: the rules of logical time (protocol.md §4), checked for each epoch as it is proposed, and
 * the fault `time`, which sets wall clocks and gives operator commands over minutes.
 *
 * Threads and errors: as sim.h. */
#ifndef MAROON_SIM_TIME_H
#define MAROON_SIM_TIME_H

#include "proto/wire.h"

struct sim;
struct sim_node;
struct sim_random;

struct sim_time {
    uint64_t set_ns; /* when all wall clocks were last set; 0: never */
    uint64_t next_set_ns, next_confirm_ns;
    uint64_t outage_ns;   /* when all nodes last lost power for hours or months */
    uint64_t return_ns;   /* when the node that was late after an outage starts */
    uint64_t behind_ns;   /* until then, samples may show one clock to be behind */
    int64_t raised_us;    /* by steps of up to seven days, since the last epoch was proposed */
    struct sim_proposer { /* by node: its last epoch */
        uint64_t term, mono_ns;
        uint64_t first_ns; /* when it proposed the first epoch of that term */
    } proposers[WIRE_NODES_MAX];
};

void sim_fault_time(struct sim *sim, struct sim_random *random);

/* Notes that all wall clocks were just set. */
void sim_time_clocks_set(struct sim *sim, int64_t by_us);

/* Whether the cluster may have exactly two voters. */
bool sim_time_may_tie(const struct sim *sim);

/* How long a leader may hold work back after the last fault, because the clocks of two voters tie. */
uint64_t sim_time_tie_ns(const struct sim *sim);

/* After each step of a node, once node->seen is up to date. */
void sim_time_check(struct sim *sim, const struct sim_node *node, uint64_t last_seq_before);

#endif
