/* call_ids: the ids that the cluster assigns itself, to child, background and scheduled calls and to
 * compensations. All other ids come from the key ranges of gateways.
 *
 * One counter numbers them at all levels. From level 10 it is added to the first of the top 2^60 ids of int64,
 * and below that to the first of the top 2^50 ids of uint64. So newer ids can be lower than older ones.
 *
 * Threads: any. Nothing here allocates or fails. */
#ifndef MAROON_PROTO_CALL_IDS_H
#define MAROON_PROTO_CALL_IDS_H

#include "proto/wire.h"

#define CALL_IDS_END (UINT64_C(1) << 63)
#define CALL_IDS_FIRST (CALL_IDS_END - (UINT64_C(1) << 60))
#define CALL_IDS_LEGACY_FIRST (WIRE_TASK_RANGE_FIRST << WIRE_RANGE_SHIFT)

/* Whether level 10 takes this key range away from gateways. */
static inline bool call_ids_cover_range(uint64_t range) {
    return range >= wire_tx_range(CALL_IDS_FIRST) && range < wire_tx_range(CALL_IDS_END);
}

/* Whether some level assigns this id. Results must depend on tasks_id_is_assigned instead. */
static inline bool call_id_is_assigned(uint64_t id) {
    return id >= CALL_IDS_LEGACY_FIRST || call_ids_cover_range(wire_tx_range(id));
}

/* Returns the counter's value in an assigned id. */
static inline uint64_t call_id_counter(uint64_t id) {
    return id - (id >= CALL_IDS_LEGACY_FIRST ? CALL_IDS_LEGACY_FIRST : CALL_IDS_FIRST);
}

#endif
