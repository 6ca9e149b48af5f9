#include "runtime/tasks/orphans.h"

#include <assert.h>

#include "common/mutant.h"
#include "runtime/tasks/cleanup.h"
#include "runtime/tasks/finished.h"
#include "runtime/tasks/queues/queues.h"
#include "runtime/tasks/restored.h"

#define BATCH_LINKS 100

static bool guardian_link(const struct runtime *runtime, uint64_t id,
                          struct maroon_child *ret_link) {
    return tasks_child_link(runtime, id, ret_link) && ret_link->state != CHILD_RELEASED &&
           runtime_has(runtime, FEATURE_SETTLED_CHILDREN);
}

bool tasks_has_guardian(const struct runtime *runtime, uint64_t id) {
    struct maroon_child link;
    return guardian_link(runtime, id, &link);
}

/* Finds an orphan whose state is at most `last`. */
static bool find_orphan(const struct maroon_task *task, enum child_state last,
                        struct maroon_child *ret_link) {
    for (enum child_state state = CHILD_ADOPTED;
         call_get(task, CALL_MAY_HAVE_ORPHANS) && state <= last; state++) {
        struct maroon_child_scan scan = maroon_child_by_parent(task->id, state);
        if (maroon_child_next(&scan, ret_link))
            return true;
    }
    return false;
}

bool tasks_awaited_orphan(const struct maroon_task *task, struct maroon_child *ret_link) {
    return find_orphan(task, tasks_awaits_requests(task) ? CHILD_DRAINING : CHILD_STOPPING,
                       ret_link);
}

/* Finds an orphan that a failed call has yet to stop. */
static bool find_unstopped(const struct runtime *runtime, const struct maroon_task *task,
                           struct maroon_child *ret_link) {
    if (find_orphan(task, CHILD_ADOPTED, ret_link))
        return true;
    if (!tasks_has_rule(runtime, FEATURE_SETTLED_WRITES))
        return false;

    struct maroon_child_scan scan = maroon_child_by_parent(task->id, CHILD_SETTLING);
    return maroon_child_next(&scan, ret_link);
}

bool tasks_orphans_cancel(struct runtime *runtime, const struct maroon_task *task) {
    struct maroon_child link;
    for (uint32_t i = 0; find_unstopped(runtime, task, &link); i++) {
        if (i == BATCH_LINKS)
            return true;
        struct maroon_task orphan = tasks_get(runtime, link.id);
        link.canceled |=
            !call_has_ended(&orphan) && tasks_cancel_child(runtime, &orphan, MRN_CODE_CANCELED);
        if (link.state == CHILD_SETTLING) /* it drops its reads in tasks_wind_down */
            call_wake(runtime, &orphan, 0);
        link.state = CHILD_STOPPING;
        maroon_child_save(&link);
    }
    return false;
}

/* The call's orphans have changed. Wakes it if it has failed, and now has something to do. */
static void notify(struct runtime *runtime, uint64_t id) {
    struct maroon_task guardian = tasks_get(runtime, id);
    struct maroon_child link;
    call_set(&guardian, CALL_MAY_HAVE_ORPHANS, true);
    if (tasks_has_failed(&guardian) &&
        (!tasks_awaited_orphan(&guardian, &link) || find_unstopped(runtime, &guardian, &link)))
        call_wake(runtime, &guardian, 0);
    else
        tasks_store(runtime, &guardian);
}

/* `guardian` 0 releases the orphan. */
static void hand_over(struct runtime *runtime, struct maroon_child *link, uint64_t guardian) {
    if (guardian != 0) {
        link->parent = guardian;
    } else {
        struct maroon_task orphan = tasks_get(runtime, link->id);
        link->state = CHILD_RELEASED;
        if (call_has_ended(&orphan))
            call_wake(runtime, &orphan, 0);
    }
    maroon_child_save(link);
}

/* Returns how many orphans it has handed over. */
static uint32_t hand_over_batch(struct runtime *runtime, const struct maroon_task *task,
                                uint64_t guardian) {
    struct maroon_child orphan;
    uint32_t moved = 0;
    for (; moved < BATCH_LINKS && find_orphan(task, CHILD_DRAINING, &orphan); moved++)
        hand_over(runtime, &orphan, guardian);
    return moved;
}

bool tasks_has_orphans_to_pass(const struct runtime *runtime, const struct maroon_task *task) {
    struct maroon_child orphan;
    return task->result == MRN_CODE_OK && tasks_has_rule(runtime, FEATURE_SETTLED_WRITES) &&
           find_orphan(task, CHILD_DRAINING, &orphan) && tasks_has_guardian(runtime, task->id);
}

void tasks_orphans_pass(struct runtime *runtime, const struct maroon_task *task) {
    struct maroon_child link;
    if (guardian_link(runtime, task->id, &link) && hand_over_batch(runtime, task, link.parent) > 0)
        notify(runtime, link.parent);
}

/* Task.asks is not updated after the end of a call. */
static bool has_external_calls(const struct maroon_task *task) {
    struct maroon_outside_scan scan = maroon_outside_by_task(task->id);
    struct maroon_outside external;
    return maroon_outside_next(&scan, &external);
}

/* Leaves the call's queue once its writes and descendants have settled. Returns whether it must stay. */
static bool keeps_slot(struct runtime *runtime, const struct maroon_task *task) {
    if (!tasks_queue_has_call(runtime, task->id))
        return false;
    if ((tasks_has_open_write(task) && !MUTANT(saga_slot_freed_early)) ||
        tasks_queue_has_descendants(runtime, task->id))
        return true;

    tasks_queue_leave(runtime, task->id);
    return false;
}

uint64_t tasks_wind_down(struct runtime *runtime, struct maroon_task *task) {
    struct maroon_child link;
    assert(call_has_ended(task));
    uint64_t guardian = guardian_link(runtime, task->id, &link) ? link.parent : 0;
    const bool stops = guardian != 0 && link.state == CHILD_STOPPING &&
                       tasks_has_rule(runtime, FEATURE_SETTLED_WRITES);
    if (stops || (guardian == 0 && task->result != MRN_CODE_OK))
        tasks_externals_end(task, MRN_CODE_CANCELED);
    const bool has_slot = keeps_slot(runtime, task);

    const uint32_t moved = hand_over_batch(runtime, task, guardian);
    bool more = moved == BATCH_LINKS;
    bool settling = task->asks > 0 && (guardian != 0 || tasks_holds_writes(runtime, task)) &&
                    has_external_calls(task);
    bool uncollected = guardian != 0 && link.state < CHILD_RELEASED;
    bool relinks = guardian != 0 && !uncollected && !more;
    if (relinks) {
        const bool drains = stops || link.state == CHILD_DRAINING;
        link.state = !settling ? CHILD_RELEASED : drains ? CHILD_DRAINING : CHILD_SETTLING;
        maroon_child_save(&link);
    }
    if (relinks || (guardian != 0 && moved > 0))
        notify(runtime, guardian);
    if (more)
        return call_turn_now(runtime);
    return settling || uncollected || has_slot ? TURN_NEVER : tasks_forget_turn(runtime, task);
}
