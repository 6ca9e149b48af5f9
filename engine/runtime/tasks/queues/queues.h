/* Queues: limits on the concurrency and the rate of a durable method's calls, per key.
 *
 * A queued call is a stored call that has not started, with a row of QueueCall:
 *
 *   aside --its turn comes--> in line --first, a slot is free, the rate allows--> running --> ended
 *     ^--paused or canceled, when first--'      '--its first step pauses it--> aside
 *
 * A call is aside while its delay lasts. A call in line has no turn. Instead its key is due when the
 * first one can start, and each start or end computes that time again. A call therefore costs the same
 * whatever the length of the line. Commands of operators only change a call's turn or stage, and the
 * queue reacts to that. A call that returns to the line gets its old place.
 *
 * From level 10 on, a call keeps its row, and so its slot, until its writes have settled and its descendants have
 * left. Each descendant has a row in the state `below` whose queue_key is the id of its nearest queued ancestor.
 * If the descendant is queued too, that is a second row, whose key is the complement of its id. For the descendants
 * of an older module's call (module_rules.h), queue_key is 0.
 *
 * From level 10 on, a running call whose request has waited long needs an extra turn of its key, so that
 * a backlog of requests reaches the service at the rate too. If no turn is free, the call books one
 * behind the key's other bookings. While calls can start, only every second turn can be booked.
 *
 * Rates count service time, so they ignore outages and jumps of the clock.
 *
 * The tables exist from the first deployment of a queue on. Until then, all functions do nothing.
 *
 * Threads, determinism: as the runtime. */
#ifndef MAROON_RUNTIME_TASKS_QUEUES_H
#define MAROON_RUNTIME_TASKS_QUEUES_H

#include "runtime/tasks/tasks.h"

#define QUEUE_NEVER UINT64_MAX
#define QUEUE_DEFAULT_BACKLOG 0 /* in Queue.backlog, from level 10 on */

enum queue_state {
    QUEUE_IN_LINE,
    QUEUE_ASIDE,
    QUEUE_RUNNING,
    QUEUE_BELOW /* it descends from a call that held a slot of `method` */
};

/* ---- rows: anywhere; they require tasks_has_queues ---- */

/* Positions of indexes in tables.proto. */
enum { QUEUE_KEY_BY_DUE, QUEUE_KEY_BY_QUEUED, QUEUE_KEY_ALL };
enum { QUEUE_CALL_BY_KEY, QUEUE_CALL_BY_METHOD };

static inline bool tasks_queue_row(const struct runtime *runtime, uint32_t table, uint64_t key,
                                   void *ret_row) {
    return runtime_generations_read(&tasks_table(runtime, table)->rows, &key, ret_row);
}
static inline struct btree *tasks_queue_index(const struct runtime *runtime, uint32_t table,
                                              uint32_t index) {
    return &runtime->rows.btrees[tasks_table(runtime, table)->first_index + index];
}
/* Finds the first call in line of a key or a method, depending on `index`. */
bool tasks_queue_first(const struct runtime *runtime, uint32_t index, uint64_t owner,
                       struct maroon_queue_call *ret_call);
/* Returns what the key's due_us is to be now. */
uint64_t tasks_queue_key_due_us(const struct runtime *runtime, const struct maroon_queue *queue,
                                const struct maroon_queue_key *key);

/* Returns a key's limit, and how many of its calls count against that. The default counts no delayed ones. */
uint32_t tasks_queue_backlog(const struct maroon_queue *queue);
uint64_t tasks_queue_backlog_used(const struct runtime *runtime, const struct maroon_queue *queue,
                                  const struct maroon_queue_key *key);

/* ---- external calls ---- */

/* Anywhere: returns the id of the key whose slot the call or its nearest ancestor holds, or 0.
 * A queue without a `key` counts only if no other has one. */
uint64_t tasks_queue_key_of(const struct runtime *runtime, uint64_t id);
/* Anywhere: whether that queue has a `key`. */
bool tasks_queue_has_key(const struct runtime *runtime, uint64_t id);
/* Within module_system, before a lease: takes the extra turns that the request needs, in the queues of its
 * call and of all ancestors. Returns 0, or the later service time until which it must wait for one. */
uint64_t tasks_queue_take_turn(struct runtime *runtime, const struct maroon_outside *external);

/* ---- new calls: within module_system or module_enter ---- */

/* Where a new call belongs. */
struct queue_ticket {
    bool has_queue;
    bool is_full;
    struct maroon_queue queue;
    struct maroon_queue_key key;
};

/* `request` is encoded. The ticket is valid until a queue changes. */
void tasks_queue_look(const struct runtime *runtime, const struct schema_method *method,
                      const uint8_t *request, uint32_t request_bytes,
                      struct queue_ticket *ret_ticket);
/* For a full backlog: sets the context's error. If its transaction then fails, the result is not stored under its key. */
void tasks_queue_refuse(struct runtime *runtime, const struct queue_ticket *ticket);
/* Like tasks_begin, but the call joins the ticket's queue, if any, even if that is full. */
uint64_t tasks_queue_begin(struct runtime *runtime, struct queue_ticket *ticket,
                           const struct schema_method *method, uint32_t code, const void *request,
                           uint32_t request_bytes, uint64_t turn);

/* Within the parent's method: stops it if the child could wait for the slot of an ancestor. */
void tasks_queue_check_child(const struct runtime *runtime, uint64_t parent,
                             const struct schema_method *method);
/* Like tasks_begin, for a child. If the backlog is full, the child fails in its first turn. */
uint64_t tasks_queue_begin_child(struct runtime *runtime, const struct maroon_task *parent,
                                 const struct deferred_call *deferred, uint32_t code);
/* In that turn: sets the context's error. Returns false for any other call. */
bool tasks_queue_fail_refused(struct runtime *runtime, const struct maroon_task *task);

/* Within the method, for the target of its checkpoint. From level 10 on, the call joins the target's queue, even
 * if that is full, unless it has a slot of that key. It gives up any other slot, or stops if it still needs that.
 * Does nothing in an older module (module_rules.h). */
void tasks_queue_continue(struct runtime *runtime, const struct task_step *step,
                          const struct deferred_call *target);

/* Anywhere: whether the call has yet to leave, and whether one of its descendants has. */
bool tasks_queue_has_call(const struct runtime *runtime, uint64_t id);
bool tasks_queue_has_descendants(const struct runtime *runtime, uint64_t id);
/* The call is ending. Wakes an ancestor that has ended, and has kept its slot only for this call. */
void tasks_queue_leave(struct runtime *runtime, uint64_t id);

/* ---- the scheduler: between transactions ---- */

/* Precedes a call's turn. Returns true if the call has joined the line instead. */
bool tasks_queue_holds_back(struct runtime *runtime, uint64_t id);
/* Returns the service time at which tasks_queues_serve has work, or QUEUE_NEVER. */
uint64_t tasks_queues_due_us(const struct runtime *runtime);
/* Whether queues depend on the passing of service time. */
bool tasks_queues_count_time(const struct runtime *runtime);
/* Serves the first key that is due. Returns the call that has got a slot and is to run now, or 0. */
uint64_t tasks_queues_serve(struct runtime *runtime);
/* Follows a call's turn. If that has paused it before its first commit, it gives up its slot,
 * unless that is the only slot and the application has (maroon.strict). */
void tasks_queue_stepped(struct runtime *runtime, uint64_t id);
/* Applies changed limits to an epoch's share of the keys. Requires tasks_head.refit_key. */
void tasks_queues_refit(struct runtime *runtime);

/* ---- for operators; anywhere ---- */

/* Writes nothing unless the call is in line. */
void tasks_queue_text(const struct runtime *runtime, uint64_t id, char text[160]);
/* Names a descendant for which the call keeps its slot. Writes nothing if there is none. */
void tasks_queue_descendant_text(const struct runtime *runtime, uint64_t id, char text[160]);
bool tasks_queue_holds_slot(const struct runtime *runtime, uint64_t id);

/* Returns NULL, or what is broken. O(calls). */
const char *tasks_queues_check(const struct runtime *runtime);

#endif
