/* Checkpoints: a durable call drops its memory and starts a method in the active version (level 9).
 *
 *   continueWith or `task repair` --> no saved memory --next step--> the target method starts
 *
 * The call keeps its row, so clients and parents see one call of the original method. From its first
 * checkpoint until it ends, it has a piece of the kind PIECE_CHECKPOINT that names the target.
 *
 * The external and child calls that are open at a checkpoint are *inherited*. They are renumbered from
 * place 0, so a call never runs out of places. Collecting one does not delete it, because a repair may
 * start the method again. It only counts as *received*, and the next checkpoint deletes it. All others stay
 * inherited. They are *unawaited* until mrn_task_inherited picks them up, as is a call after mrn_task_peek. At the
 * limit of open calls, the oldest unawaited one makes room.
 *
 * From level 10 on, an inherited call keeps its timeout: a piece of the kind PIECE_DEADLINE has the service time,
 * and belongs to the external call or to the child's link. The method that picks the call up enforces it.
 *
 * Level 9 keeps an inherited call only until the next checkpoint. If it is unfinished then, a child becomes an
 * orphan (orphans.h), and an external call moves to TASKS_PLACE_DETACHED. Code that was written for that rule
 * must not take such an older call for its own. So older calls get the places after the new ones, and are
 * *dormant*: they end no wait for any event until mrn_task_inherited picks them up. An older module cannot (module_rules.h).
 *
 * Such a call can change its version and its places, so each of its external calls and external
 * compensations has a *pin*: a piece with the number in its idempotency key, and the version that
 * describes its request. A pin counts as a call of that version, and so keeps it from being deleted.
 * From level 10 on, a compensation that is a method of the application has one while the call's version lacks it,
 * or would misread its request (misread.h).
 *
 * Threads, determinism: as the runtime. Functions run within module_system or module_enter, unless
 * stated otherwise. */
#ifndef MAROON_RUNTIME_TASKS_REPAIR_CHECKPOINTS_H
#define MAROON_RUNTIME_TASKS_REPAIR_CHECKPOINTS_H

#include "runtime/tasks/tasks.h"

#define TASKS_PLACE_DETACHED (MRN_WAIT_OVER - 1)

/* Both structs are stored as they are. */
struct checkpoint {
    uint64_t next_key;        /* the number of the next external call or compensation */
    uint32_t service, method; /* the target: wire_name_id of each */
    uint32_t inherited;       /* the places below this one */
    uint32_t advanced;        /* 1: the call no longer has its first method and request */
};

struct pin {
    uint64_t key;
    uint64_t code; /* as in Task */
};

enum checkpoint_kind {
    CHECKPOINT_CONTINUED, /* by the method */
    CHECKPOINT_FORCED,    /* by an operator; inherited calls stay */
    CHECKPOINT_REPEATED   /* a repair; the target and inherited calls stay */
};

static inline bool tasks_has_checkpoint(const struct maroon_task *task) {
    return call_get(task, CALL_IS_CHECKPOINTED) && !call_has_ended(task);
}

/* Returns the call's checkpoint. Without one, the target is the call's own method. Anywhere. */
struct checkpoint tasks_checkpoint_of(const struct runtime *runtime,
                                      const struct maroon_task *task);

/* Returns this method of the active version, or NULL if the call cannot continue in it: it must belong to
 * the call's application, and have the response type of the call's own method. Anywhere. */
const struct method_entry *tasks_target(const struct runtime *runtime,
                                        const struct maroon_task *task, uint32_t service,
                                        uint32_t method);

/* Sets a checkpoint on a call that has no saved memory. The caller stores the call.
 * O(its external calls, children and compensations). */
void tasks_checkpoint(struct runtime *runtime, struct maroon_task *task, uint32_t service,
                      uint32_t method, enum checkpoint_kind kind);
/* Replaces the request of such a call. */
void tasks_checkpoint_request(struct maroon_task *task, const void *request,
                              uint32_t request_bytes);
/* The call is about to end. */
void tasks_checkpoint_delete(const struct maroon_task *task);

/* ---- timeouts of inherited calls ---- */

/* Within the method: if the step ends with a checkpoint, the call at `place` keeps the deadline that
 * tasks_note_deadline has just noted. */
void tasks_deadline_declare(struct task_step *step, uint32_t place);
/* Within the method: returns the logical time at which the inherited call at `place` times out, or UINT64_MAX. */
uint64_t tasks_deadline_at(const struct task_step *step, uint32_t place);
/* For the id of an external call or a child. The first returns a service time or 0, anywhere. */
uint64_t tasks_deadline_of(const struct runtime *runtime, uint64_t id);
void tasks_deadline_delete(uint64_t id);

/* ---- pins ---- */

/* Pins a new external call or compensation of a call with a checkpoint. */
void tasks_pin_new(const struct maroon_task *task, uint64_t text);
/* Pins an external call that has no pin. The caller saves it. */
void tasks_pin_external(const struct maroon_task *task, struct maroon_outside *external);
/* The call is about to change to this version. O(its compensations). */
void tasks_pin_own_compensations(const struct maroon_task *task, uint32_t code);
/* Returns the version that has the method of such a compensation. Anywhere. */
uint32_t tasks_compensation_code(const struct runtime *runtime, const struct maroon_task *task,
                                 const struct maroon_on_failure *compensation);
/* Returns false if there is no pin. Anywhere. */
bool tasks_pin_read(const struct runtime *runtime, struct request_label label, struct pin *ret_pin);
void tasks_pin_delete(struct request_label label);
/* Pins the request to another version, or with 0 to none. It keeps its key. */
void tasks_pin_move(struct request_label label, uint32_t code);
/* Lets go of the version once the request cannot be sent again. */
void tasks_pin_release(const struct maroon_outside *external);

struct external_method {
    const struct schema *schema;
    const struct schema_method *method; /* NULL: it is gone */
};
/* Finds the method of an open request of a call that has not ended, in the version that made the request. */
struct external_method tasks_external_method(struct runtime *runtime,
                                             const struct maroon_task *task,
                                             const struct maroon_outside *external);

/* ---- external/calls.c and children.c ---- */

/* Returns the method of `schema` that has the stored name of the request's method, or NULL. */
const struct schema_method *tasks_external_named(const struct runtime *runtime,
                                                 const struct schema *schema,
                                                 const struct maroon_outside *external);

/* These two give up the received calls below the place `expired`, and renumber the others from `next` on,
 * those below `expired` last. They return the next free place. */
uint32_t tasks_externals_inherit(struct maroon_task *task, uint32_t expired, uint32_t next);
uint32_t tasks_children_inherit(struct runtime *runtime, struct maroon_task *parent,
                                uint32_t expired, uint32_t next);
/* Within the method: whether the inherited call at `place` is one of `wanted`. If so, its outcome ends a
 * wait for any event again. */
bool tasks_external_adopt(struct task_step *step, uint32_t place,
                          const struct schema_method *wanted);
bool tasks_child_adopt(const struct task_step *step, uint32_t place,
                       const struct schema_method *wanted);

#endif
