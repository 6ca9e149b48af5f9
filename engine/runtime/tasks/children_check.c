/* The state check for the links between parents and children (children.h). */
#include <stdlib.h>

#include "runtime/tasks/children.h"
#include "runtime/tasks/queues/queues.h"

static const char *check_orphan(const struct runtime *runtime, const struct maroon_child *link,
                                const struct maroon_task *orphan) {
    struct maroon_task parent;
    if (!tasks_read(runtime, link->parent, &parent) || !call_get(&parent, CALL_MAY_HAVE_ORPHANS) ||
        (call_has_ended(&parent) && turn_kind(parent.turn) != TURN_WOKEN))
        return "tasks: an orphan has no guardian";
    bool idle = call_has_ended(orphan) && turn_kind(orphan->turn) != TURN_WOKEN;
    if (link->state < CHILD_SETTLING
            ? idle
            : !call_has_ended(orphan) || (idle && orphan->turn != TURN_NEVER))
        return "tasks: an orphan and its link disagree about its end";
    return NULL;
}

static const char *check_link(const struct runtime *runtime, const struct maroon_child *link) {
    struct maroon_task child, parent;
    if (link->state > CHILD_DRAINING || !tasks_read(runtime, link->id, &child) ||
        call_state_of(&child) == CALL_SCHEDULE)
        return "tasks: a link has no child call";
    bool ended = call_has_ended(&child);
    if (link->state >= CHILD_RELEASED)
        return link->state == CHILD_RELEASED ? NULL : check_orphan(runtime, link, &child);
    if (!tasks_read(runtime, link->parent, &parent) || call_has_ended(&parent) ||
        call_state_of(&parent) == CALL_SCHEDULE || link->place >= parent.places)
        return "tasks: an open child call has no parent";
    if (ended != (link->state != CHILD_RUNNING) ||
        (ended && child.turn != TURN_NEVER && turn_kind(child.turn) != TURN_WOKEN))
        return "tasks: a child call and its link disagree about its end";
    if (call_version(&child) != call_version(&parent) && !call_get(&child, CALL_IS_CHECKPOINTED) &&
        !call_get(&parent, CALL_IS_CHECKPOINTED) && !runtime_has(runtime, FEATURE_HISTORIES))
        return "tasks: a child call does not run in its parent's version";
    if (call_unpaused(runtime, &parent).stage == MAROON_STAGE_UNDOING &&
        (ended || (child.result == MRN_CODE_OK &&
                   call_unpaused(runtime, &child).stage != MAROON_STAGE_UNDOING)))
        return "tasks: a failed call has a child call that is not canceled";
    return NULL;
}

static int compare_ids(const void *a, const void *b) {
    uint64_t left = *(const uint64_t *)a, right = *(const uint64_t *)b;
    return (left > right) - (left < right);
}

/* `parents` has the parent of each open link. */
static const char *check_counts(const struct runtime *runtime, uint64_t *parents, uint64_t count) {
    qsort(parents, count, sizeof *parents, compare_ids);
    for (uint64_t first = 0, end = 0; first < count; first = end) {
        struct maroon_task parent;
        while (end < count && parents[end] == parents[first])
            end++;
        (void)tasks_read(runtime, parents[first], &parent);
        if (tasks_open_children(&parent) != end - first)
            return "tasks: a call's count of child calls is wrong";
    }
    return NULL;
}

static const char *check_calls(const struct runtime *runtime, uint64_t open_links) {
    const struct generations *tasks = &tasks_table(runtime, TASKS_TABLE_TASK)->rows;
    uint64_t counted = 0;
    for (uint64_t i = 0; i < runtime_generations_count(tasks); i++) {
        struct maroon_task task;
        struct maroon_child link;
        runtime_generations_at(tasks, i, &task);
        counted += tasks_open_children(&task);
        if (call_has_ended(&task) && task.turn == TURN_NEVER && task.asks == 0 &&
            !tasks_queue_has_call(runtime, task.id) &&
            (!tasks_child_link(runtime, task.id, &link) || link.state == CHILD_RELEASED))
            return "tasks: a result is kept for a parent that does not need it";
    }
    return counted == open_links ? NULL : "tasks: a call counts child calls that it does not have";
}

const char *tasks_children_check(const struct runtime *runtime) {
    if (tasks_is_legacy(runtime))
        return check_calls(runtime, 0);
    const struct generations *links = &tasks_table(runtime, TASKS_TABLE_CHILD)->rows;
    uint64_t count = runtime_generations_count(links), open_links = 0;
    uint64_t *parents = calloc(count + 1, sizeof *parents);
    const char *broken = NULL;
    for (uint64_t i = 0; i < count && broken == NULL; i++) {
        struct maroon_child link;
        runtime_generations_at(links, i, &link);
        broken = check_link(runtime, &link);
        if (link.state < CHILD_RELEASED && parents != NULL)
            parents[open_links] = link.parent;
        open_links += link.state < CHILD_RELEASED;
    }
    if (broken == NULL && parents != NULL) /* without memory, only the sum is compared */
        broken = check_counts(runtime, parents, open_links);
    free(parents);
    return broken != NULL ? broken : check_calls(runtime, open_links);
}
