#include "runtime/tasks/ids.h"

uint64_t tasks_id(struct runtime *runtime) {
    if (!runtime_has(runtime, FEATURE_SIGNED_IDS))
        return CALL_IDS_LEGACY_FIRST + tasks_head_write(runtime)->ids++;

    /* Below level 10, a gateway with a pinned range may have given one of these ids to a call. */
    struct maroon_task task;
    uint64_t id;
    do
        id = CALL_IDS_FIRST + tasks_head_write(runtime)->ids++;
    while (tasks_read(runtime, id, &task));
    return id;
}

void tasks_ids_raise(struct runtime *runtime, uint64_t time_us) {
    const uint64_t floor = runtime_has(runtime, FEATURE_SIGNED_IDS) ? call_ids_floor(time_us) : 0;
    if (floor == 0)
        return;
    if (floor > tasks_head(runtime)->ids)
        runtime_catalogue_change(runtime)->tasks.ids = floor;

    /* This counter numbers the external requests. A gateway may outlive a restore, and then report the response
     * to a request of the lost history. */
    if (floor > tasks_head(runtime)->queued)
        runtime_catalogue_change(runtime)->tasks.queued = floor;
}

enum { PART_BELOW, PART_ABOVE, PART_ASSIGNED, PART_ALL };

static const struct {
    uint64_t first, last;
} PARTS[] = {
    [PART_BELOW] = {0, CALL_IDS_FIRST - 1},
    [PART_ABOVE] = {CALL_IDS_END, UINT64_MAX},
    [PART_ASSIGNED] = {CALL_IDS_FIRST, CALL_IDS_END - 1},
    [PART_ALL] = {0, UINT64_MAX},
};

struct tasks_walk tasks_walk_from(const struct runtime *runtime, uint64_t id) {
    uint32_t part = runtime_has(runtime, FEATURE_SIGNED_IDS) ? PART_BELOW : PART_ALL;
    while (id < PARTS[part].first || id > PARTS[part].last)
        part++;
    return (struct tasks_walk){maroon_task_all_from(id), part};
}

bool tasks_walk_next(struct tasks_walk *walk, struct maroon_task *ret_task) {
    while (!maroon_task_next(&walk->scan, ret_task) || ret_task->id > PARTS[walk->part].last) {
        if (walk->part >= PART_ASSIGNED)
            return false;
        walk->scan = maroon_task_all_from(PARTS[++walk->part].first);
    }
    return true;
}
