/* ids: what the id of a durable call tells about it (proto/call_ids.h).
 *
 * Threads, determinism: as the runtime. A walk runs within module_system or module_enter. */
#ifndef MAROON_RUNTIME_TASKS_IDS_H
#define MAROON_RUNTIME_TASKS_IDS_H

#include "proto/call_ids.h"
#include "runtime/tasks/tasks.h"

/* Whether the cluster has assigned this id, rather than a gateway. */
static inline bool tasks_id_is_assigned(const struct runtime *runtime, uint64_t id) {
    return call_id_is_assigned(id) &&
           (id >= CALL_IDS_LEGACY_FIRST || runtime_has(runtime, FEATURE_SIGNED_IDS));
}

/* Visits each call before those that it has started. A command that works in batches therefore also finds the
 * calls that start in between. The order is that of the ids, except that those which level 10 assigns come last. */
struct tasks_walk {
    struct maroon_task_scan scan;
    uint32_t part;
};

/* Starts at this id; 0: at the first call. */
struct tasks_walk tasks_walk_from(const struct runtime *runtime, uint64_t id);
bool tasks_walk_next(struct tasks_walk *walk, struct maroon_task *ret_task);

#endif
