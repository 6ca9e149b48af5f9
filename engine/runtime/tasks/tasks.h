/* tasks: durable calls. A method that waits is not in memory: its call is a row, and goes on when its
 * turn comes, at one place of the order, by whatever node executes that.
 *
 *   transaction of a durable method --it ends--> an ordinary result
 *        |--it waits--> row --its turn: a step--> row ... --it ends--> a result of its own, remembered
 *                                        |--it fails--> undo steps --> the same
 *
 * A step is a transaction: what it wrote stays when the method waits again or succeeds, and not when it
 * fails. Steps run in the code with which their call began.
 *
 * Order in an epoch: controls; expired rows; what is due by the clock; transactions; what was woken. Of steps by the clock
 * there is a portion in each epoch, and another one of those that were woken, so that others get their turns,
 * too. What a step wakes goes on in the same portion, behind all that was woken before. So does a call that
 * only ended a step, when it has had its turn for long enough.
 *
 * The functions that lower layers call are in runtime/upcalls.h.
 *
 * Threads, determinism: as the runtime. All is undone with the transaction. Limits and portions are part of the
 * cluster's level: nodes with others would have other states. */
#ifndef MAROON_RUNTIME_TASKS_H
#define MAROON_RUNTIME_TASKS_H

#include "proto/parts.h"
#include "runtime/internal.h"
#include "runtime/tasks/scheduler.h"
#include "runtime/tasks/tables.h"
#include "runtime/upcalls.h"

#define TASKS_SAVED_MAX_BYTES (UINT32_C(64) << 10) /* memory of a call that waits; ABI 1 */
#define TASKS_WAIT_PLACES (UINT32_C(1) << 24)      /* MRN_WAIT_FOR keeps a place modulo this */
#define TASKS_WATCHES_MAX 100                      /* rows for which one wait waits */
#define TASKS_SCHEDULE \
    100 /* in place of a stage: the row stands for a method that runs by the clock */

/* The bits of Task.children. The layout of a stored call is frozen, so newer levels share this word. */
#define TASKS_OPEN_CHILDREN_MASK UINT32_C(0xffff) /* children.h */
#define TASKS_KEY_SHIFT 16                        /* keys.h */
#define TASKS_KEY_MASK (UINT32_C(0xffff) << TASKS_KEY_SHIFT)
#define TASKS_RELAYS (UINT64_C(1) << 32)       /* it has collected a child's stored reason */
#define TASKS_ADOPTS (UINT64_C(1) << 33)       /* it may have orphans (orphans.h) */
#define TASKS_UNRECONCILED (UINT64_C(1) << 34) /* restored.h */
#define TASKS_RACES (UINT64_C(1) << 35)
#define TASKS_RECONCILED_SHIFT 38
#define TASKS_RECONCILED_MASK (UINT64_C(0x3ff) << TASKS_RECONCILED_SHIFT)
#define TASKS_CALLER_SHIFT 48 /* the length of the encoded caller (callers.h) */

struct task_watch {
    struct maroon_watch row; /* as it will be stored */
    const struct row_table *table;
    uint64_t seen; /* change of the method's copy */
    uint64_t key[KEY_WORDS];
};

/* An external call, child call or compensation that is stored when its step commits. It is
 * allocated in the call's arena, or from level 8 on in its scratch memory. */
struct deferred_call {
    struct deferred_call *next;
    const struct schema_method *method;
    bool outside, undoes, child;
    uint32_t outside_place; /* in the schema */
    uint32_t place;         /* of an external or child call: the value that a wait returns */
    uint32_t names_bytes, request_bytes;
    uint8_t
        bytes[]; /* if external, the service and method names with their NULs; then the request */
};

/* A step under way, or a transaction that may become a durable call. */
struct task_step {
    struct maroon_task task;               /* as it will be stored */
    bool stored;                           /* it has a row */
    uint64_t place;                        /* of that, as tasks_find says it; 0: not known */
    bool plain;                            /* which stays right while the call keeps its turn */
    uint32_t in_turn;                      /* steps that have ended in it */
    struct runtime_step *made;             /* what others will hear of the one under way */
    const void *request;                   /* of a transaction */
    uint32_t woken;                        /* what ends the wait with which the step begins */
    const struct wire_body_extension *key; /* of its transaction; NULL: none */
    uint64_t limit_us;                     /* of the wait that suspends it */
    uint32_t flags;
    uint32_t ready;        /* what that wait returns if it is over already; else MRN_WAIT_OVER */
    uint32_t quiet_below;  /* no external call at a lower place can end a wait for any event */
    const uint8_t *loaded; /* a large saved call as the step found it; otherwise NULL */
    uint64_t origin;       /* for the calls that this turn starts (restored.h); 0 between turns */
    uint32_t deferred_bytes;
    struct deferred_call *first_deferred, **last_deferred;
    uint32_t compensation_count, compensation_bytes;
    uint32_t watch_count;
    struct task_watch watches[TASKS_WATCHES_MAX];
};

/* Whether the limits of level 8 apply to saved calls, requests and responses. */
static inline bool tasks_has_large_calls(const struct runtime *runtime) {
    return !tasks_is_legacy(runtime) && runtime_has(runtime, FEATURE_LARGE_CALLS);
}

/* ---- system.c ---- */

const struct tasks_head *tasks_head(const struct runtime *runtime);
/* To be undone with the transaction. */
struct tasks_head *tasks_head_write(struct runtime *runtime);
/* Logical time without its jumps. */
uint64_t tasks_service_us(const struct runtime *runtime);
/* Place in the queue of all that waits for its turn. */
uint64_t tasks_queue(struct runtime *runtime);
/* Of a call that nobody sent. */
uint64_t tasks_id(struct runtime *runtime);
/* Stores a call's row, whoever changed it since. Within module_system or module_enter: ends that when there is
 * no room for a new one. Each step does this: maroon_task_save takes three times as long. */
void tasks_store(struct runtime *runtime, const struct maroon_task *task);
/* Like tasks_read, and also returns the row's offset, which is valid until a call is deleted; 0: the
 * row is not in the newest generation. */
bool tasks_find(const struct runtime *runtime, uint64_t id, struct maroon_task *ret_task,
                uint64_t *ret_place);
/* Returns a call that must exist. */
struct maroon_task tasks_get(const struct runtime *runtime, uint64_t id);
/* As tasks_store, for who knows that place. */
void tasks_store_at(struct runtime *runtime, const struct maroon_task *task, uint64_t place);

/* ---- legacy.c ---- */

/* Within a method of maroon.v1.Tasks: whether its result is hashed by the rules of levels 5 to 7.
 * Unlike tasks_is_legacy, this is false in a direct read. */
bool tasks_is_legacy_call(void);

/* The following functions require tasks_is_legacy. */

/* Counts held calls, which these levels do not store. Each call examines a bounded number of rows,
 * so with many external calls the count lags behind. */
uint64_t tasks_legacy_held_count(const struct runtime *runtime);
/* The filter of these levels: any prefix of the name. `name` is from tasks_method_name. */
bool tasks_legacy_selects(const char *selector, const char *name);

/* ---- messages.c ---- */

/* Copies as many whole characters as fit, replaces invalid UTF-8 with '?', and adds a NUL.
 * Returns the length. */
uint32_t tasks_copy_message(char *ret_text, size_t room_bytes, const void *bytes,
                            size_t length_bytes);

/* ---- pieces.c: within module_system or module_enter ---- */

#define PIECE_KIND_SHIFT 24 /* in struct maroon_piece.place */
enum piece_kind {
    PIECE_TASK,    /* request, then memory, or the answer */
    PIECE_ASK,     /* the bytes of a deferred call */
    PIECE_ANSWER,  /* of an outside call */
    PIECE_BLOCKED, /* why the runtime paused a call (blocked.h) */
    PIECE_CALLER,  /* callers.h */
    PIECE_ORIGIN   /* restored.h */
};

/* `of` is a number that nobody else has with this kind. Stops the call when the state is full. */
void pieces_write(uint64_t of, enum piece_kind kind, uint32_t from_bytes, const void *bytes,
                  uint32_t length_bytes);
/* Like pieces_write, where `before` is stored from the same offset on: skips what is unchanged. */
void pieces_update(uint64_t of, enum piece_kind kind, uint32_t from_bytes, const uint8_t *before,
                   uint32_t before_bytes, const uint8_t *bytes, uint32_t length_bytes);
void pieces_read(const struct runtime *runtime, uint64_t of, enum piece_kind kind,
                 uint32_t from_bytes, void *ret_bytes, uint32_t length_bytes);
/* What was `length_bytes` long is `left_bytes` long. */
void pieces_cut(uint64_t of, enum piece_kind kind, uint32_t length_bytes, uint32_t left_bytes);
/* Of the state, that so many bytes take. */
uint32_t pieces_room(uint32_t length_bytes);

/* ---- parts.c: within a method of maroon.v1.Tasks, except tasks_part_bytes ---- */

/* Returns the length above which a message is read in parts. */
uint32_t tasks_part_bytes(const struct runtime *runtime);
/* Stores a part of a long response, and fills in `response`. Returns the whole response, in scratch
 * memory, once it is complete; otherwise NULL. */
const uint8_t *tasks_parts_add(struct maroon_outside *ask,
                               const struct maroon_answer_request *request,
                               struct maroon_answer_response *response);
/* Deletes the parts that an unanswered call has received. */
void tasks_parts_drop(struct maroon_outside *ask);

/* ---- steps.c ---- */

/* One step of a stored call; `woken`: what its wait returns. Leaves its caller in the context. */
void tasks_step(struct execution *execution, uint64_t id, uint32_t woken,
                struct runtime_step *ret_step);
/* The method that a call goes on with, in its own code. False: it is gone. */
bool tasks_method(struct runtime *runtime, const struct maroon_task *task,
                  struct method_entry *ret_method);
/* Within module_system, after the undo steps: the call ends with the code and the bytes that are in its
 * pieces from request_bytes on, `saved_bytes` of them. */
void tasks_end(struct runtime *runtime, struct maroon_task *task, uint32_t code);
/* Returns the turn at which a call that ends now is deleted. */
uint64_t tasks_forget_turn(const struct runtime *runtime, const struct maroon_task *task);
/* A transaction of the runtime's own: `function` within module_system. False: nothing has happened. */
bool tasks_try(struct runtime *runtime, void (*function)(void *user), void *user);
/* One that cannot fail, as it only removes. */
void tasks_transact(struct runtime *runtime, void (*function)(void *user), void *user);
/* One for the call whose turn it is. It has room for what it does; should it fail all the same, the call is
 * set aside. */
void tasks_transact_turn(struct runtime *runtime, void (*function)(void *user), void *user);
/* After each turn: a call for which that happened is paused, and all others go on. An operator can resume
 * it, perhaps with a later build. */
void tasks_set_aside(struct runtime *runtime, uint64_t id);
/* Tells who may wait for it. */
void tasks_tell(struct execution *execution, uint64_t id);

/* While a step runs it may take what was kept for its end. */
static inline void tasks_lend(struct runtime *runtime, const struct maroon_task *task) {
    runtime->state.budget_left_bytes += task->reserved_bytes;
}
static inline void tasks_take_back(struct runtime *runtime, const struct maroon_task *task) {
    runtime->state.budget_left_bytes -= task->reserved_bytes;
}

/* So much of the state is kept for what the call needs to end, in place of what was. */
void tasks_reserve(struct runtime *runtime, struct maroon_task *task, uint32_t bytes);
/* Within a step: it ends when the state is full, and it takes more of it than its call had. */
void tasks_check_room(const struct runtime *runtime);
/* Of the cluster that this is: with a call's id it is like no other. */
uint64_t tasks_cluster(const struct runtime *runtime);

/* A call that begins by itself, within module_enter or module_system. It inherits the context's
 * caller. Returns its id. */
uint64_t tasks_begin(struct runtime *runtime, uint32_t service, uint32_t method, uint32_t code,
                     const void *request, uint32_t request_bytes, uint64_t turn);

/* ---- inline_steps.c ---- */

/* Within the method: commits the current step and starts the next. False: the method must be
 * suspended instead, for example so that other calls can run. */
bool tasks_step_inline(struct task_step *step);

/* ---- wait.c, wake.c ---- */

/* Of the call under way, which ends if it may not wait. */
struct task_step *tasks_waiting_step(void);
/* Whether this place ends a wait with these flags (MRN_WAIT_FOR). */
bool tasks_waits_for(uint32_t flags, uint32_t place);
static inline bool tasks_waits_for_any(uint32_t flags) {
    return (flags & MRN_WAIT_FOR(0)) == 0;
}
/* What of the wait is over already. */
bool tasks_watch_over(const struct task_step *step, uint32_t flags, uint32_t *ret_place);
/* Hash of table and key of a row as it lies. */
uint64_t tasks_row_hash(const struct row_table *table, const void *stored);
/* Returns the place of the first watched row that changed before this position in the queue, or
 * `otherwise`. Anywhere. */
uint32_t tasks_first_change(const struct runtime *runtime, const struct maroon_task *task,
                            uint64_t before, uint32_t otherwise);
/* Nothing ends its wait any more. */
void tasks_unwatch(struct maroon_task *task);

/* ---- scheduler.c ---- */

/* Changes a call's turn in the index, and updates the cached first turns. */
void tasks_turn_change(struct runtime *runtime, uint64_t id, uint64_t before, uint64_t after);
/* For checks: whether the cached first turns match the index. */
bool tasks_turns_known(const struct runtime *runtime);
/* The state was restored into a new cluster: pauses durable calls until an operator resumes them. */
void tasks_found(struct runtime *runtime);

/* ---- expiry.c ---- */

/* Returns the logical time at which the next row expires; UINT64_MAX: none does. */
uint64_t tasks_expiry_us(const struct runtime *runtime);

/* ---- schedules.c ---- */

/* Its time has come. */
void tasks_schedule_run(struct runtime *runtime, struct maroon_task *task);

/* ---- deferred_calls.c ---- */

void tasks_deferred_reset(struct task_step *step);
/* Within the method: appends a deferred call to the step. */
struct deferred_call *tasks_defer(struct task_step *step, const struct schema_method *method,
                                  bool outside, const void *request);
/* Within module_system, when the step commits. `succeeded`: the whole call has succeeded, so its
 * compensations are not stored. */
void tasks_deferred_store(struct runtime *runtime, struct task_step *step, bool succeeded);

/* ---- compensations.c: within module_system, except tasks_compensate ---- */

/* Whether a failed call must wait for calls that it has started. */
bool tasks_awaits_descendants(const struct maroon_task *task);
/* Runs the next compensation of a failed call, as its own transaction. */
void tasks_compensate(struct execution *execution, const struct maroon_task *task);
void tasks_compensation_store(struct maroon_task *task, const struct deferred_call *deferred,
                              uint64_t text);
/* Deletes the compensations of a call that has succeeded. */
void tasks_compensations_delete(struct maroon_task *task);
/* Lists them in `facts`, newest first. */
void tasks_compensations_show(const struct maroon_task *task, struct maroon_task_facts *facts);
/* Handles the response to a compensation that is an external call. */
void tasks_compensation_answered(struct runtime *runtime, struct maroon_task *task,
                                 const struct maroon_outside *ask, uint32_t code,
                                 const char *message, uint32_t message_bytes);
/* Its last attempt did not reach the service, so the next one can have the same key. */
void tasks_compensation_unsent(uint64_t task);
/* Abandons what a failed call is waiting for: an external call, or the compensation that was
 * tried last. False: the call is not waiting for `step`. */
bool tasks_compensation_skip(struct runtime *runtime, struct maroon_task *task, uint64_t step);
/* Returns the backoff after this many attempts: 1 s, doubling up to 1 h. */
uint64_t tasks_pause_us(uint32_t attempts);

/* ---- external_calls.c: within module_system, except tasks_external_ends_wait ---- */

/* Whether a response has arrived that ends a wait with these flags. */
bool tasks_external_ends_wait(struct task_step *step, uint32_t flags, uint32_t *ret_place);
/* Records that the response at `place`, if there is one, has ended a wait. */
void tasks_external_notified(const struct maroon_task *task, uint32_t place);
void tasks_external_store(const struct runtime *runtime, struct maroon_task *task,
                          const struct deferred_call *deferred, uint64_t text);
void tasks_external_delete(const struct maroon_outside *ask);
/* Returns the bytes of state to reserve for outstanding responses. */
uint32_t tasks_externals_room(const struct maroon_task *task);

enum task_end {
    TASK_SUCCEEDS, /* pending calls are still made; their responses are dropped */
    TASK_FAILS,    /* all are deleted */
    TASK_UNDOES    /* claimed calls are awaited, because they may have taken effect */
};
/* Deletes the external calls that are no longer needed, and sets task->asks to the number left. */
void tasks_externals_end(struct maroon_task *task, enum task_end how);
/* Whether external calls await deletion; anywhere. */
bool tasks_externals_discarded(const struct runtime *runtime);
/* Deletes an epoch's share of them, in transactions of its own. */
void tasks_externals_sweep(struct runtime *runtime);
void tasks_externals_text(const struct runtime *runtime, const struct maroon_task *task,
                          char text[160]);
void tasks_externals_show(const struct maroon_task *task, struct maroon_task_facts *facts);
/* Makes the next attempts due now, except those of held calls. False: none was waiting. */
bool tasks_externals_retry(const struct maroon_task *task);

/* ---- holds.c: within module_system ---- */

#define TASKS_HOLD_PREFIX "unusable: " /* starts the message by which a gateway holds a call */

/* These three may be called anywhere, and at every level. */
bool tasks_has_hold_message(const struct maroon_outside *ask);
bool tasks_is_held(const struct runtime *runtime, const struct maroon_outside *ask);
uint64_t tasks_held_count(const struct runtime *runtime);
/* Whether the work may have been done before the current claim. */
bool tasks_in_doubt(const struct runtime *runtime, const struct maroon_outside *ask);
/* Fills the fields of `response` that concern holds and doubt, at every level. */
void tasks_hold_show(const struct maroon_outside *ask, struct maroon_ask *response);
/* The call is about to be answered or deleted; at every level. */
void tasks_hold_forget(const struct maroon_outside *ask);

/* The following functions require that tasks_is_legacy is false. */

/* Takes the call from its gateway, and saves it as held. */
void tasks_hold(struct maroon_outside *ask, const char *message);
/* Releases the holds of a durable call's external calls; those that await reconciliation only if the
 * operator has `named` the call. False: it has none. */
bool tasks_holds_release(uint64_t task, bool named);
/* A claim has ended without an answer. `sent`: one of its attempts may have reached the service. */
void tasks_claim_ended(const struct maroon_outside *ask, uint32_t attempts, bool sent);

/* ---- claims.c ---- */

/* Writes the call's Idempotency-Key. */
void tasks_external_key(const struct maroon_outside *ask, char ret_key[65]);

/* Whether the method has no side effects. */
bool tasks_external_reads(const struct maroon_task *task, const struct maroon_outside *ask);

/* CHANGE_RESOLVE, within module_system. Stops the call if it cannot be done. */
void tasks_external_resolve(uint64_t task, const struct maroon_resolution *resolution);

/* Deletes an external call of a call that has failed or ended. Compensations start after the last. */
void tasks_external_settled(struct maroon_task *task, const struct maroon_outside *ask);

/* Time of service at which a gateway can take the next one that none can take now, or should have
 * taken one; UINT64_MAX: never. */
uint64_t tasks_externals_free_us(const struct runtime *runtime);
/* Calls of this service wait, and no gateway takes them: none that runs has it in its file. Names it. */
bool tasks_untaken(const struct runtime *runtime, uint64_t service, char ret_name[200]);
/* The first such service; false: there is none. */
bool tasks_untaken_first(const struct runtime *runtime, char ret_name[200]);

/* ---- list.c ---- */

#define TASKS_NAME_FORMAT "%.120s/%.70s" /* service and method */
/* "shop.v1.Shop/Checkout" */
void tasks_method_name(const struct runtime *runtime, uint32_t code, uint32_t service,
                       uint32_t method, char ret_name[200]);

/* Within module_system or a method of maroon.v1.Tasks: fills in a zeroed line. */
void tasks_line_of(const struct runtime *runtime, const struct maroon_task *task,
                   struct maroon_task_line *line);

#define TASKS_BESIDE_PART_BYTES 1024 /* the other fields of a response that carries a part */

/* Adds the method and version of a running durable call, if the caller may see them and they fit. */
void tasks_describe_owner(const struct runtime *runtime, struct maroon_ask *ask);

/* ---- select.c: within a method of maroon.v1.Tasks ---- */

bool tasks_fits(const struct runtime *runtime, const struct maroon_list_request *which,
                const struct maroon_task *task);
/* Whether the request has no filter, and is the first batch. */
bool tasks_selects_all(const struct maroon_change_request *request);
/* Sets response->unknown_method and response->ambiguous. O(methods of all versions). */
void tasks_selector_check(const struct runtime *runtime, const char *selector,
                          struct maroon_list_response *response);

/* ---- change.c ---- */

/* In place of a code: the call is to begin anew, in the active version. */
#define TASKS_MOVED UINT32_MAX

/* Sets its next turn, also of one that is paused: for when it is resumed. */
void tasks_turn(struct maroon_task *task, uint64_t turn);
/* It was woken, and has not gone on yet. */
bool tasks_woken(const struct maroon_task *task);
/* It failed, and its undo steps run, or do so once it is resumed. */
bool tasks_is_compensating(const struct maroon_task *task);
/* What ends its wait is there: it goes on, or does so once it is resumed. */
void tasks_wake_up(struct runtime *runtime, struct maroon_task *task, uint32_t woken);

/* A watched row of a paused call has changed. */
void tasks_wake_paused(struct runtime *runtime, struct maroon_task *task, uint32_t place);

/* Cancels a child of a failed call. False: it has failed or was canceled already. */
bool tasks_cancel_child(struct runtime *runtime, struct maroon_task *task);

/* ---- the check ---- */

/* What a state from outside must keep to. O(calls). */
const char *tasks_check_head(const struct runtime *runtime);
const char *tasks_check(const struct runtime *runtime);

#endif
