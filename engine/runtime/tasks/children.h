/* Child calls: calls of the same application that a durable call starts and can wait for.
 *
 * A child is an ordinary stored call with a row of Child, which names its parent and lasts as long as
 * the child's own row. Its state says what the parent still expects:
 *
 *   running --child ends--> ended --a wait returns it--> notified --parent collects--> released
 *      '------------------------'-- parent succeeds or fails --'----------------------^
 *
 * A failing parent cancels its running children, and releases each one when it has ended. Each child
 * cancels its own children in its own step, so no transaction depends on the depth of the tree.
 *
 * A child that leaves work behind becomes an orphan before it is released (orphans.h).
 *
 * The outcome is not copied: the child keeps it, and is not forgotten before it is released. A child
 * starts in its parent's version, so both use the same types unless one passes a checkpoint or is repaired.
 *
 * Threads, determinism: as the runtime. Functions run within module_system, unless stated otherwise. */
#ifndef MAROON_RUNTIME_TASKS_CHILDREN_H
#define MAROON_RUNTIME_TASKS_CHILDREN_H

#include "runtime/tasks/tasks.h"

#define TASKS_CHILDREN_MAX 1000 /* open at once, per call */
static_assert(TASKS_CHILDREN_MAX <= RECORD_MASK(CALL_OPEN_CHILDREN), "the count fits");

enum child_state {
    CHILD_RUNNING,
    CHILD_ENDED,
    CHILD_NOTIFIED,
    CHILD_RELEASED,
    CHILD_ADOPTED, /* orphans.h */
    CHILD_STOPPING,
    CHILD_SETTLING,
    CHILD_DRAINING
};

/* The bits of Child.canceled. */
enum {
    CHILD_CANCELED = 1,
    CHILD_OVERDUE = 2,    /* cleanup.h */
    CHILD_UNAWAITED = 4,  /* it may make room (checkpoints.h) */
    CHILD_UNRECEIVED = 8, /* checkpoints.h */
    CHILD_ATTACHED = 16,  /* attachments.h */
    CHILD_DORMANT = 32,   /* checkpoints.h */
    CHILD_SPARED = 64     /* cleanup.h */
};

/* Returns the number of children whose outcome the call can still collect. */
static inline uint32_t tasks_open_children(const struct maroon_task *task) {
    return call_get(task, CALL_OPEN_CHILDREN);
}

/* Reads the link of a child call, anywhere. Returns false for any other call. */
bool tasks_child_link(const struct runtime *runtime, uint64_t id, struct maroon_child *ret_link);

/* ---- within the parent's method ---- */

/* Whether a child's end completes a wait with these flags. */
bool tasks_child_ends_wait(struct task_step *step, uint32_t flags, uint32_t *ret_place);
/* Returns the response type of the ended child at `place`, or NULL if there is none. */
const struct schema_message *tasks_child_response(uint32_t place);
/* mrn_task_answer for a child. Returns false if no ended child is at `place`. */
bool tasks_child_collect(uint32_t place, void *ret_response, uint32_t *ret_code);
/* The same for mrn_task_peek, and for any open child. */
bool tasks_child_peek(uint32_t place, void *ret_response, uint32_t *ret_code);

/* ---- the parent ---- */

/* `succeeded`: the parent has, so the child starts as an orphan. */
void tasks_child_start(struct runtime *runtime, struct maroon_task *parent,
                       const struct deferred_call *deferred, bool succeeded);
/* Records that the child at `place`, if there is one, has ended a wait. */
void tasks_child_notified(const struct maroon_task *parent, uint32_t place);
/* The parent has succeeded: its children continue without it. */
void tasks_children_release(struct runtime *runtime, struct maroon_task *parent);
/* The parent has failed. Only the children that it must wait for stay open. */
void tasks_children_cancel(struct runtime *runtime, struct maroon_task *parent);

/* ---- any call; these do nothing if it is not a child ---- */

/* The call has ended, and is about to be stored. Wakes its parent, and returns whether that can still collect
 * the outcome. */
bool tasks_child_ended(struct runtime *runtime, const struct maroon_task *task);
/* The call is deleted, or restarts in the active version. */
void tasks_child_unlink(const struct runtime *runtime, uint64_t id);

/* ---- for operators ---- */

/* Writes the child that the call waits for. Writes nothing if there is none. */
void tasks_children_text(const struct runtime *runtime, const struct maroon_task *task,
                         char text[160]);
void tasks_children_show(const struct runtime *runtime, const struct maroon_task *task,
                         struct maroon_task_facts *facts);

/* Returns NULL, or what is broken. Anywhere; O(calls). */
const char *tasks_children_check(const struct runtime *runtime);

#endif
