/* time_facts: how logical time and each node's wall clock compare with the wall clocks of a majority
 * of the voters, as one node sees it (protocol.md §4). Offsets are positive when ahead. Plain data. */
#ifndef MAROON_TIME_FACTS_H
#define MAROON_TIME_FACTS_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/wire.h"

struct time_facts {
    bool known;      /* a majority's clocks were sampled recently; otherwise the rest is zero */
    bool wrong;      /* leader only: logical_offset_us is too large, and not just for a moment */
    bool jump_waits; /* leader only: the lag is too long to make up without an operator */
    uint8_t sampled, wrong_clocks; /* bit per node: it has an offset; the same test as `wrong` */
    int64_t logical_offset_us;     /* leader only */
    int64_t wall_offset_us[WIRE_NODES_MAX];
};

#endif
