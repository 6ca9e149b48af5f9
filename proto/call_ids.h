/* call_ids: the ids that the cluster assigns itself, to child, background and scheduled calls and to
 * compensations. All other ids come from the key ranges of gateways.
 *
 * One counter numbers them at all levels. From level 10 it is added to the first of the top 2^60 ids of int64,
 * and below that to the first of the top 2^50 ids of uint64. So newer ids can be lower than older ones.
 *
 * A restore takes the counter back. So from level 10 it rises to a *floor* that follows the clock, faster than
 * calls can start: at the level's step, in each term's first epoch, and with each WIRE_ORDER_SECRET. The first
 * two use logical time. That order has the wall clock, because logical time can lag after a restore.
 *
 * Threads: any. Nothing here allocates or fails. */
#ifndef MAROON_PROTO_CALL_IDS_H
#define MAROON_PROTO_CALL_IDS_H

#include "proto/wire.h"

#define CALL_IDS_END (UINT64_C(1) << 63)
#define CALL_IDS_FIRST (CALL_IDS_END - (UINT64_C(1) << 60))
#define CALL_IDS_LEGACY_FIRST (WIRE_TASK_RANGE_FIRST << WIRE_RANGE_SHIFT)

#define CALL_IDS_FLOOR_FIRST_S UINT64_C(1767225600) /* 2026-01-01 */
#define CALL_IDS_FLOOR_END_S UINT64_C(3660681600)   /* 2086-01-01 */
#define CALL_IDS_FLOOR_TICK_US 250000
#define CALL_IDS_FLOOR_SHIFT 27

/* Returns the counter's floor at this Unix time, or 0 if the clock must be wrong. */
static inline uint64_t call_ids_floor(uint64_t time_us) {
    if (time_us < CALL_IDS_FLOOR_FIRST_S * 1000000 || time_us >= CALL_IDS_FLOOR_END_S * 1000000)
        return 0;
    return (time_us - CALL_IDS_FLOOR_FIRST_S * 1000000) / CALL_IDS_FLOOR_TICK_US
           << CALL_IDS_FLOOR_SHIFT;
}

/* Whether level 10 takes this key range away from gateways. */
static inline bool call_ids_cover_range(uint64_t range) {
    return range >= wire_tx_range(CALL_IDS_FIRST) && range < wire_tx_range(CALL_IDS_END);
}

/* Whether some level assigns this id. Results must depend on tasks_id_is_assigned instead. */
static inline bool call_id_is_assigned(uint64_t id) {
    return id >= CALL_IDS_LEGACY_FIRST || call_ids_cover_range(wire_tx_range(id));
}

/* Returns an id of the same range that the counter never reaches: one of the range's last 2^49. */
static inline uint64_t call_id_unreachable(uint64_t id) {
    return id | ((id >= CALL_IDS_LEGACY_FIRST ? 0 : CALL_IDS_END) - (UINT64_C(1) << 49));
}

/* Returns the counter's value in an assigned id. */
static inline uint64_t call_id_counter(uint64_t id) {
    return id - (id >= CALL_IDS_LEGACY_FIRST ? CALL_IDS_LEGACY_FIRST : CALL_IDS_FIRST);
}

#endif
