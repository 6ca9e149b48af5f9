/* A durable call from its first wait to its end. */
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "runtime/choice.h"
#include "runtime/crash.h"
#include "runtime/exec/failure_body.h"
#include "runtime/exec/module.h"
#include "runtime/exec/report.h"
#include "runtime/tasks/blocked.h"
#include "runtime/tasks/callers.h"
#include "runtime/tasks/checkpoints.h"
#include "runtime/tasks/children.h"
#include "runtime/tasks/cleanup.h"
#include "runtime/tasks/finished.h"
#include "runtime/tasks/keys.h"
#include "runtime/tasks/observe.h"
#include "runtime/tasks/orphans.h"
#include "runtime/tasks/queues.h"
#include "runtime/tasks/restored.h"
#include "runtime/tasks/room.h"
#include "runtime/tasks/tasks.h"
#include "runtime/tasks/traces.h"
#include "wasm/limits.h"

#define COMPARED_MIN_BYTES 1024 /* a smaller saved call is written as a whole */

/* ---- what a call counts ---- */

/* Room is kept for what the call may need to end; what it has already counts. */
void tasks_reserve(struct runtime *runtime, struct maroon_task *task, uint32_t bytes) {
    int64_t more = (int64_t)bytes - (int64_t)task->reserved_bytes;
    if (more == 0)
        return;
    struct tasks_head *head = tasks_head_write(runtime);
    head->reserved_bytes = (uint64_t)((int64_t)head->reserved_bytes + more);
    runtime->state.budget_left_bytes -= more;
    task->reserved_bytes = bytes;
}

static void count_living(struct runtime *runtime, const struct maroon_task *task, int32_t more) {
    struct tasks_head *head = tasks_head_write(runtime);
    head->living = (uint64_t)((int64_t)head->living + more);
    if (task->code != 0)
        runtime_code_calls_add(runtime, head, task->code - 1, more);
}

void tasks_change_version(struct runtime *runtime, struct maroon_task *task, uint32_t code) {
    count_living(runtime, task, -1);
    task->code = code;
    count_living(runtime, task, 1);
}

uint64_t tasks_cluster(const struct runtime *runtime) {
    uint64_t cluster;
    memcpy(&cluster, runtime->config.genesis_hash.bytes, sizeof cluster);
    return cluster;
}

/* ---- it waits ---- */

struct task_step *tasks_step_new(void) {
    return calloc(1, sizeof(struct task_step));
}

bool tasks_step_is_stored(const struct task_step *step) {
    return step->stored;
}

bool tasks_step_is_restartable(const struct task_step *step) {
    return (step->task.children & TASKS_RESTARTABLE) != 0;
}

void tasks_step_has_effect(struct task_step *step) {
    step->task.children &= ~TASKS_RESTARTABLE;
}

/* The method starts from its request. */
static void note_start(const struct runtime *runtime, struct task_step *step,
                       const struct method_entry *method) {
    tasks_step_has_effect(step);
    if (tasks_pauses_on_bugs(runtime, method->application->schema))
        step->task.children |= TASKS_RESTARTABLE;
}

void tasks_step_begin(struct runtime *runtime, uint64_t id, const struct method_entry *method,
                      const void *request, uint32_t request_bytes,
                      const struct wire_body_extension *key) {
    struct task_step *step = runtime->deployment->step;
    assert(method->schema->durable);
    step->task = (struct maroon_task){.id = id,
                                      .begun_us = region(runtime)->logical_time_us,
                                      .service = (uint32_t)(method->ids >> 32),
                                      .method = (uint32_t)method->ids,
                                      .code = method->application->code,
                                      .stage = MAROON_STAGE_WAITING,
                                      .request_bytes = request_bytes,
                                      .cluster = tasks_cluster(runtime),
                                      .children = tasks_first_key(runtime)};
    note_start(runtime, step, method);
    tasks_deferred_reset(step);
    step->stored = false;
    step->place = 0;
    step->request = request;
    step->loaded = NULL;
    step->key = key;
    step->watch_count = 0;
    runtime->context.step = step;
}

static uint64_t turn_of(struct runtime *runtime, const struct task_step *step) {
    if (step->limit_us == UINT64_MAX)
        return TURN_NEVER;
    if (step->limit_us == 0) /* it goes on at once, behind those that wait for their turn */
        return turn_make(TURN_WOKEN, tasks_queue(runtime));
    uint64_t limit_us = step->limit_us < TURN_AT_MAX / 2 ? step->limit_us : TURN_AT_MAX / 2;
    if (step->flags & MRN_WAIT_SLEEP)
        return turn_make(TURN_TIME, region(runtime)->logical_time_us + limit_us);
    return turn_make(TURN_SERVICE, tasks_service_us(runtime) + limit_us);
}

static void join_key(struct task_step *step) {
    struct maroon_joined joined = {.task = step->task.id};
    memcpy(&joined.key_low, step->key->idempotency_key, 8);
    memcpy(&joined.key_high, step->key->idempotency_key + 8, 8);
    memcpy(&joined.hash_low, step->key->request_hash, 8);
    memcpy(&joined.hash_high, step->key->request_hash + 8, 8);
    step->task.key_low = joined.key_low;
    step->task.key_high = joined.key_high;
    maroon_joined_insert(&joined);
}

static void store_first(struct runtime *runtime, struct task_step *step) {
    struct maroon_task *task = &step->task;
    if (wire_tx_range(task->id) >= WIRE_TASK_RANGE_FIRST) /* it was pinned: nobody is given one */
        module_stop(
            MRN_CODE_FAILED_PRECONDITION,
            "ids of this key-range are for calls that begin by themselves: give the gateway "
            "a lower one");
    if (step->key != NULL)
        join_key(step);
    if (runtime->context.caller_bytes > 0)
        tasks_caller_store(runtime, task);
    if (runtime->context.traced)
        tasks_trace_adopt(runtime, task);
    pieces_write(task->id, PIECE_TASK, 0, step->request, task->request_bytes);
    count_living(runtime, task, 1);
}

void tasks_store_unstarted(struct runtime *runtime, struct task_step *step) {
    store_first(runtime, step);
    step->task.changed_us = step->task.begun_us;
    step->task.turn = TURN_NEVER;
    tasks_reserve(runtime, &step->task, pieces_room(TASKS_MESSAGE_MAX_BYTES));
    tasks_store(runtime, &step->task);
}

static void store_watches(struct runtime *runtime, struct task_step *step) {
    assert(step->watch_count <= TASKS_WATCHES_MAX);
    step->task.watches = 0;
    for (uint32_t i = 0; i < step->watch_count; i++) {
        struct maroon_watch *watch = &step->watches[i].row;
        if (!tasks_waits_for(step->flags, watch->place))
            continue;
        watch->number = tasks_queue(runtime);
        if (step->task.watches++ == 0)
            step->task.first_watch = watch->number;
        maroon_watch_insert(watch);
    }
}

struct suspension {
    struct runtime *runtime;
    const struct row_application *application;
    const struct schema_method *method;
};

/* What the call has counts: its memory goes when it ends. */
static uint32_t to_end(const struct suspension *s, const struct maroon_task *task) {
    uint32_t bytes = s->method->response->bytes, has;
    if (bytes > PARTS_PART_BYTES)
        bytes = PARTS_PART_BYTES;
    if (bytes < TASKS_MESSAGE_MAX_BYTES || s->runtime->admits) /* the last step can park */
        bytes = TASKS_MESSAGE_MAX_BYTES;
    has = pieces_room(task->request_bytes + task->saved_bytes);
    bytes = pieces_room(bytes);
    return bytes > has ? bytes - has : 0;
}

/* Returns the memory of the waiting method, in memory of the call. */
static const uint8_t *save(const struct suspension *s, uint32_t *ret_saved_bytes) {
    struct runtime *runtime = s->runtime;
    bool large = s->application->schema->abi == 2 && tasks_has_large_calls(runtime);
    uint32_t room_bytes = large ? WASM_V2_SAVED_MAX_BYTES : TASKS_SAVED_MAX_BYTES;
    void *buffer = large ? module_scratch(room_bytes) : mrn_alloc(&runtime->context, room_bytes);
    const char *legacy = "the call waits, and has more than 64 KiB of memory in use";
    if (buffer == NULL)
        module_stop_reason(REASON_CALL_MEMORY_LIMIT, legacy, "%" PRIu64,
                           runtime->context.arena_bytes);
    *ret_saved_bytes = s->application->machine.save(s->application->instance, buffer, room_bytes);
    if (*ret_saved_bytes > room_bytes)
        module_stop_reason(REASON_SAVED_LIMIT, legacy, "%u|%u", *ret_saved_bytes, room_bytes);
    if (large && runtime->context.counts_work) /* bounds the bytes that an epoch saves */
        runtime->context.spent += *ret_saved_bytes;
    return buffer;
}

static void suspend(void *user) {
    const struct suspension *s = user;
    struct runtime *runtime = s->runtime;
    struct task_step *step = runtime->deployment->step;
    struct maroon_task *task = &step->task;
    uint32_t saved_bytes = 0;
    const uint8_t *buffer = step->continues ? (const uint8_t *)"" : save(s, &saved_bytes);
    if (!step->stored)
        store_first(runtime, step);
    else if (s->application->code != task->code) /* it has begun */
        tasks_change_version(runtime, task, s->application->code);
    if (step->loaded != NULL)
        pieces_update(task->id, PIECE_TASK, task->request_bytes, step->loaded, task->saved_bytes,
                      buffer, saved_bytes);
    else
        pieces_write(task->id, PIECE_TASK, task->request_bytes, buffer, saved_bytes);
    pieces_cut(task->id, PIECE_TASK, task->request_bytes + task->saved_bytes,
               task->request_bytes + saved_bytes);
    task->saved_bytes = saved_bytes;
    task->steps += task->steps < UINT32_MAX; /* 0: it has not begun */
    task->changed_us = region(runtime)->logical_time_us;
    task->turn = turn_of(runtime, step);
    task->woken = step->ready;
    task->waits_for = step->flags;
    store_watches(runtime, step);
    tasks_deferred_store(runtime, step, false);
    tasks_take_back(runtime, task);
    tasks_reserve(runtime, task, to_end(s, task) + tasks_externals_room(task));
    tasks_store_at(runtime, task, step->place);
    tasks_check_room(runtime);
    step->stored = true;
    if (tasks_observed(runtime))
        tasks_observe_wait(runtime, task);
}

enum mrn_code tasks_suspend(struct mrn_context *context,
                            const struct row_application *application) {
    struct suspension s = {context->runtime, application, context->method->schema};
    assert(context->step == context->runtime->deployment->step);
    enum mrn_code code = module_system(context, suspend, &s);
    if (code != MRN_CODE_OK)
        return code;
    (void)mrn_respond_bytes(context, &context->id, sizeof context->id);
    context->waits = true;
    return (enum mrn_code)WIRE_CODE_BEGUN;
}

/* ---- it begins by itself ---- */

uint64_t tasks_begin(struct runtime *runtime, uint32_t service, uint32_t method, uint32_t code,
                     const void *request, uint32_t request_bytes, uint64_t turn) {
    uint64_t now_us = region(runtime)->logical_time_us;
    uint64_t id = tasks_id(runtime);
    id = RUNTIME_CHOOSE(runtime, id, .kind = RUNTIME_CHOICE_CALL, wire_method_key(service, method),
                        .request = request, .request_bytes = request_bytes);
    struct maroon_task task = {.id = id,
                               .turn = turn,
                               .begun_us = now_us,
                               .changed_us = now_us,
                               .service = service,
                               .method = method,
                               .code = code,
                               .stage = MAROON_STAGE_WAITING,
                               .request_bytes = request_bytes,
                               .cluster = tasks_cluster(runtime),
                               .children = tasks_first_key(runtime)};
    if (runtime->deployment->step->origin != 0)
        tasks_origin_store(&task, runtime->deployment->step->origin);
    if (runtime->context.caller_bytes > 0)
        tasks_caller_store(runtime, &task);
    if (runtime->context.traced && turn_kind(turn) != TURN_TIME)
        tasks_trace_inherit(runtime, &task);
    pieces_write(task.id, PIECE_TASK, 0, request, request_bytes);
    count_living(runtime, &task, 1);
    tasks_reserve(runtime, &task, pieces_room(TASKS_MESSAGE_MAX_BYTES));
    if (runtime->state.budget_left_bytes < 0 && !runtime->admits)
        module_stop_reason(REASON_NO_ROOM_TO_WAIT,
                           "the state has no room for one more durable call: raise state-bytes",
                           "%" PRIu64, runtime->rules.state_bytes);
    tasks_store(runtime, &task);
    if (tasks_observed(runtime))
        tasks_observe_method(runtime,
                             (struct runtime_event){.kind = RUNTIME_EVENT_CREATED,
                                                    .call = task.id,
                                                    .number = module_current->method->name == NULL,
                                                    .message = request,
                                                    .message_bytes = request_bytes},
                             code, service, method);
    return task.id;
}

/* ---- it ends ---- */

/* In the active version, with its first request. */
static void begin_anew(struct runtime *runtime, struct maroon_task *task) {
    const struct method_entry *active = runtime_method_find(runtime, task->service, task->method);
    if (active != NULL && active->application->code != task->code)
        tasks_change_version(runtime, task, active->application->code);
    tasks_child_unlink(runtime, task->id);
    task->stage = MAROON_STAGE_WAITING;
    task->result = MRN_CODE_OK;
    task->steps = 0;
    task->changed_us = region(runtime)->logical_time_us;
    task->turn = turn_make(TURN_WOKEN, tasks_queue(runtime));
    tasks_reserve(runtime, task, pieces_room(TASKS_MESSAGE_MAX_BYTES));
    tasks_store(runtime, task);
}

/* A failed call keeps the external calls that may have been sent if a compensation may follow them. */
static enum task_end failure_of(const struct runtime *runtime, const struct maroon_task *task) {
    return task->undos > 0 || tasks_has_guardian(runtime, task->id) ? TASK_UNDOES : TASK_FAILS;
}

void tasks_end(struct runtime *runtime, struct maroon_task *task, uint32_t code) {
    if (task->stage == MAROON_STAGE_UNDOING)
        tasks_head_write(runtime)->undoing--;
    tasks_unwatch(task);
    tasks_externals_end(task, code == MRN_CODE_OK ? TASK_SUCCEEDS : failure_of(runtime, task));
    if (tasks_open_children(task) > 0)
        tasks_children_release(runtime, task);
    if (code == TASKS_MOVED) {
        begin_anew(runtime, task);
        return;
    }
    tasks_checkpoint_delete(task);
    task->stage = MAROON_STAGE_ENDED;
    task->result = code;
    task->changed_us = region(runtime)->logical_time_us;
    task->turn = tasks_forget_turn(runtime, task);
    tasks_queue_leave(runtime, task->id);
    tasks_child_ended(runtime, task);
    if (runtime_has(runtime, FEATURE_SETTLED_CHILDREN))
        tasks_wind_down(runtime, task);
    tasks_count_finished(runtime, task);
    count_living(runtime, task, -1);
    tasks_reserve(runtime, task, 0);
    tasks_store(runtime, task);
}

struct ending {
    struct runtime *runtime;
    struct maroon_task *task;
    const void *bytes;
    uint32_t length_bytes;
    uint32_t code;
};

/* In place of its request and its memory: the answer, or why there is none. */
static void keep_answer(const struct ending *e) {
    struct maroon_task *task = e->task;
    uint32_t had_bytes = task->request_bytes + task->saved_bytes;
    if (e->code == TASKS_MOVED) {
        pieces_cut(task->id, PIECE_TASK, had_bytes, task->request_bytes);
        task->saved_bytes = 0;
        return;
    }
    pieces_cut(task->id, PIECE_TASK, had_bytes, e->length_bytes);
    pieces_write(task->id, PIECE_TASK, 0, e->bytes, e->length_bytes);
    task->request_bytes = 0;
    task->saved_bytes = e->length_bytes;
}

static void start_compensating(struct runtime *runtime, struct maroon_task *task, uint32_t code) {
    tasks_unwatch(task);
    tasks_externals_end(task, code == MRN_CODE_OK ? TASK_SUCCEEDS : failure_of(runtime, task));
    if (code == MRN_CODE_OK && tasks_open_children(task) > 0)
        tasks_children_release(runtime, task);
    tasks_head_write(runtime)->undoing++;
    task->stage = MAROON_STAGE_UNDOING;
    task->result = code;
    task->changed_us = region(runtime)->logical_time_us;
    task->turn = turn_make(TURN_WOKEN, tasks_queue(runtime));
    tasks_reserve(runtime, task, pieces_room(TASKS_MESSAGE_MAX_BYTES));
    tasks_store(runtime, task);
}

static void succeed(void *user) {
    const struct ending *e = user;
    tasks_take_back(e->runtime, e->task);
    tasks_reserve(e->runtime, e->task, 0);
    tasks_compensations_delete(e->task);
    keep_answer(e);
    if (e->task->undos > 0)
        start_compensating(e->runtime, e->task, MRN_CODE_OK);
    else
        tasks_end(e->runtime, e->task, MRN_CODE_OK);
    const struct schema_message *response = e->runtime->context.method->schema->response;
    bool unreserved =
        e->length_bytes > (response->spans ? TASKS_MESSAGE_MAX_BYTES : PARTS_PART_BYTES);
    if (unreserved || e->runtime->admits)
        tasks_check_room(e->runtime);
    if (tasks_has_key(e->task) && e->runtime->admits && e->runtime->deployment->step->stored)
        tasks_check_key_room(e->runtime, e->length_bytes);
}

static void fail(void *user) {
    const struct ending *e = user;
    struct maroon_task *task = e->task;
    tasks_reserve(e->runtime, task, 0);
    keep_answer(e);
    if (tasks_open_children(task) > 0)
        tasks_children_cancel(e->runtime, task);
    if (tasks_awaits_requests(task) || tasks_awaits_descendants(task))
        start_compensating(e->runtime, task, e->code);
    else
        tasks_end(e->runtime, task, e->code);
}

/* Leaves the result in the context's response. */
static void report_end(struct execution *execution, struct maroon_task task) {
    struct runtime *runtime = execution->runtime;
    struct mrn_context *context = &runtime->context;
    const uint64_t id = task.id;
    uint8_t *bytes = context->response + sizeof task.result;
    pieces_read(runtime, id, PIECE_TASK, 0, bytes, task.saved_bytes);
    memcpy(context->response, &task.result, sizeof task.result);
    execution->progress.digest = wire_digest_add(
        execution->progress.digest, wire_hash_body(&runtime->digest_key, id, context->response,
                                                   sizeof task.result + task.saved_bytes));
    execution->progress.transaction_count++;
    runtime->counters.by_code[task.result]++;
    report_task_ended(runtime, &task);
    if (execution->callback == NULL)
        return;
    uint64_t range_offset = runtime_range_place(runtime, wire_tx_range(id));
    const struct range_record *range = runtime_state_at(&runtime->state, range_offset);
    struct runtime_result result = {.id = id,
                                    .owner = range_offset != 0 ? range->owner : 0,
                                    .epoch_seq = execution->epoch->seq,
                                    .logical_time_us = execution->epoch->logical_time_us,
                                    .code = task.result,
                                    .method_key = wire_method_key(task.service, task.method),
                                    .length_bytes = task.saved_bytes,
                                    .bytes = bytes,
                                    .ended = true};
    if (tasks_caller_bytes(&task) > 0) {
        result.has_caller = true;
        if (result.owner != tasks_caller_gateway(runtime, &task))
            result.owner = 0; /* a pinned range has passed to another gateway */
    }
    execution->callback(execution->user, &result);
}

void tasks_tell(struct execution *execution, uint64_t id) {
    struct runtime *runtime = execution->runtime;
    struct maroon_task task;
    if (!tasks_read(runtime, id, &task) || task.stage != MAROON_STAGE_ENDED)
        return;
    report_end(execution, task);
    if (tasks_head(runtime)->favored == id)
        tasks_head_write(runtime)->favored_until_us = 0;
    tasks_store_key(runtime, &task, runtime->context.response + sizeof task.result);
}

/* ---- a step ---- */

/* Its wait is over. */
static void end_wait(void *user) {
    struct task_step *step = user;
    tasks_unwatch(&step->task);
    tasks_external_notified(&step->task, step->woken);
    tasks_child_notified(&step->task, step->woken);
}

struct loading {
    uint32_t length_bytes;
    uint8_t *bytes;
};

static void allocate_large(void *user) {
    struct loading *loading = user;
    loading->bytes = module_scratch(loading->length_bytes);
}

/* Returns memory for a stored request or a saved call, or NULL. Large ones stay out of the arena,
 * whose size depends on max-transaction-bytes. */
static uint8_t *allocate(struct mrn_context *context, uint32_t length_bytes) {
    struct loading loading = {length_bytes, NULL};
    if (length_bytes <= TASKS_SAVED_MAX_BYTES || length_bytes > WASM_V2_SAVED_MAX_BYTES ||
        !tasks_has_large_calls(context->runtime))
        return mrn_alloc(context, length_bytes + 1);
    (void)module_system(context, allocate_large, &loading);
    return loading.bytes;
}

/* As a handler: the method goes on where it waited, or begins. */
static enum mrn_code go_on(struct mrn_context *context, const void *request, size_t request_bytes) {
    struct runtime *runtime = context->runtime;
    struct task_step *step = context->step;
    struct maroon_task *task = &step->task;
    const bool resumes = task->steps > 0 && !(task->saved_bytes == 0 && tasks_has_checkpoint(task));
    uint32_t length_bytes = resumes ? task->saved_bytes : task->request_bytes;
    uint32_t from_bytes = resumes ? task->request_bytes : 0;
    uint8_t *bytes = allocate(context, length_bytes);
    (void)request, (void)request_bytes;
    if (bytes == NULL)
        return runtime_fail_memory(context, "the call takes too much memory");
    tasks_lend(runtime, task);
    pieces_read(runtime, task->id, PIECE_TASK, from_bytes, bytes, length_bytes);
    if (!resumes) {
        note_start(runtime, step, context->method);
        return runtime->module_call(context, bytes, length_bytes);
    }
    enum mrn_code code = MRN_CODE_OK;
    if (length_bytes >= COMPARED_MIN_BYTES)
        step->loaded = bytes;
    if (task->watches > 0 || task->asks > 0 || tasks_open_children(task) > 0)
        code = module_system(context, end_wait, step);
    return code != MRN_CODE_OK ? code
                               : runtime_module_resume(context, bytes, length_bytes, step->woken);
}

/* With the steps of this turn, which are not all stored (inline_steps.c). */
static void read_again(const struct runtime *runtime, struct maroon_task *task) {
    const struct maroon_task *stepped = &runtime->deployment->step->task;
    bool there = tasks_read(runtime, stepped->id, task);
    assert(there);
    (void)there;
    task->steps = stepped->steps;
}

/* Room was kept for the call's message, but not for a long body. */
static bool has_room_to_fail(const struct runtime *runtime, const struct maroon_task *task) {
    const uint32_t length_bytes = runtime->context.response_bytes;
    if (length_bytes <= TASKS_MESSAGE_MAX_BYTES || !runtime_has(runtime, FEATURE_LARGE_FAILURES))
        return true;
    return runtime->state.budget_left_bytes >= (int64_t)pieces_room(length_bytes) &&
           (!tasks_has_key(task) || runtime_key_store_fits_call(runtime, length_bytes));
}

/* What the step wrote is undone: that the call has failed is a transaction of its own. Room was kept for it;
 * should there be none all the same, it fails without a word, as steps before this one may be done. */
static void failed(struct execution *execution, enum mrn_code code) {
    struct runtime *runtime = execution->runtime;
    struct mrn_context *context = &runtime->context;
    struct maroon_task task;
    read_again(runtime, &task);
    if (!has_room_to_fail(runtime, &task)) {
        static const char WHY[] = "the body of the failure is left out: there is no room for it; "
                                  "raise state-bytes or idempotency-bytes";
        report_task_failed(runtime, &task, code, WHY, sizeof WHY - 1);
        failure_body_drop(context);
    }

    char message[MRN_FAILURE_MAX_BYTES + 1];
    const uint8_t *stored = context->response + sizeof(uint32_t);
    const uint32_t max_bytes = TASKS_MESSAGE_MAX_BYTES +
                               failure_body_extra_bytes(runtime, stored, context->response_bytes);
    uint32_t length_bytes =
        tasks_copy_message(message, max_bytes + 1, stored, context->response_bytes);
    struct ending ending = {runtime, &task, message, length_bytes, (uint32_t)code};
    if (task.woken != TASKS_CANCELED_BY_CODE)
        report_task_failed(runtime, &task, code, message, length_bytes);
    tasks_observe(runtime, (struct runtime_event){.kind = RUNTIME_EVENT_FAILURE,
                                                  .call = task.id,
                                                  .code = (uint32_t)code,
                                                  .text = message,
                                                  .text_bytes = length_bytes});
    if (tasks_try(runtime, fail, &ending))
        return;
    ending.length_bytes = 0;
    read_again(runtime, &task);
    tasks_transact_turn(runtime, fail, &ending);
}

/* The call is paused. */
struct other {
    struct runtime *runtime;
    struct maroon_task *task;
    uint32_t woken;
};

static void not_now(void *user) {
    const struct other *o = user;
    tasks_wake_paused(o->runtime, o->task, o->woken);
}

/* True: it was done, or is to be. */
static bool step_other(struct execution *execution, struct maroon_task *task, uint32_t woken) {
    struct runtime *runtime = execution->runtime;
    struct other other = {runtime, task, woken};
    if (task->stage == TASKS_SCHEDULE) {
        tasks_schedule_run(runtime, task);
        return true;
    }
    if (task->stage == MAROON_STAGE_PAUSED) {
        tasks_transact_turn(runtime, not_now, &other);
        return true;
    }
    if (task->stage == MAROON_STAGE_UNDOING) {
        tasks_compensate(execution, task);
        return true;
    }
    if (task->result == MRN_CODE_OK)
        return false;
    uint64_t id = task->id;
    tasks_explain_cancellation(runtime, task);
    failed(execution, (enum mrn_code)task->result);
    tasks_tell(execution, id);
    return true;
}

static enum mrn_code check_long_response(struct mrn_context *context) {
    uint32_t most_bytes =
        tasks_has_large_calls(context->runtime) ? PARTS_MESSAGE_BYTES : PARTS_PART_BYTES;
    if (context->response_bytes <= most_bytes)
        return MRN_CODE_OK;
    return runtime_fail_reason(context, REASON_DURABLE_RESPONSE_LIMIT,
                               "the response is larger than 60 KiB, which a durable call may give",
                               "%u|%u", context->response_bytes, most_bytes);
}

static void store_finishing(void *user) {
    const struct ending *e = user;
    store_first(e->runtime, e->runtime->deployment->step);
    e->task->steps = 1;
    succeed(user);
    if (tasks_observed(e->runtime))
        tasks_observe_wait(e->runtime, e->task);
}

enum mrn_code tasks_step_finish(struct mrn_context *context) {
    struct maroon_task *task = &context->step->task;
    if (task->undos == 0)
        return MRN_CODE_OK;
    struct ending ending = {context->runtime, task, context->response + sizeof(uint32_t),
                            context->response_bytes, MRN_CODE_OK};
    enum mrn_code code = check_long_response(context);
    if (code == MRN_CODE_OK)
        code = module_system(context, store_finishing, &ending);
    if (code != MRN_CODE_OK)
        return code;
    (void)mrn_respond_bytes(context, &context->id, sizeof context->id);
    context->waits = true;
    return (enum mrn_code)WIRE_CODE_BEGUN;
}

void tasks_step(struct execution *execution, uint64_t id, uint32_t woken,
                struct runtime_step *ret_step) {
    struct runtime *runtime = execution->runtime;
    struct mrn_context *context = &runtime->context;
    struct task_step *step = runtime->deployment->step;
    struct method_entry method;
    assert(module_current == NULL); /* steps do not nest: there is one task_step */
    bool there = tasks_find(runtime, id, &step->task, &step->place);
    assert(there);
    (void)there;
    const uint64_t now_us = execution->epoch->logical_time_us, since_us = step->task.changed_us;
    *ret_step = (struct runtime_step){.id = id,
                                      .service = step->task.service,
                                      .method = step->task.method,
                                      .waited_us = now_us > since_us ? now_us - since_us : 0,
                                      .undoes = step->task.stage == MAROON_STAGE_UNDOING};
    if (turn_is_parked(step->task.turn))
        tasks_offer_favor(runtime, &step->task);
    if (tasks_observed(runtime))
        tasks_observe_turn(runtime, &step->task);
    if (tasks_caller_bytes(&step->task) > 0)
        tasks_caller_load(runtime, &step->task);
    if (tasks_is_traced(&step->task))
        tasks_trace_begin_turn(runtime, &step->task);
    if (step->task.cluster != tasks_cluster(runtime) || tasks_is_unreconciled(&step->task))
        step->origin = tasks_origin(runtime, &step->task);
    crash_note_step(id, step->task.code, step->task.service, step->task.method);
    /* Timers run before woken calls, so a change may still be queued behind a pause or a backlog. */
    if (step->task.watches > 0 && woken == MRN_WAIT_OVER &&
        runtime_has(runtime, FEATURE_TIMELY_WAKES))
        woken = tasks_first_change(runtime, &step->task, UINT64_MAX, MRN_WAIT_OVER);
    if (step_other(execution, &step->task, woken)) {
        crash_site.activity = CRASH_UPKEEP;
        return;
    }
    context->response_bytes = 0;
    context->returned = MRN_CODE_OK;
    step->parks = 0;
    step->in_turn = 0;
    step->woken = woken;
    const struct schema *schema = NULL;
    enum mrn_code code = MRN_CODE_UNIMPLEMENTED;
    runtime_state_transaction_begin(&runtime->state);
    if (tasks_method(runtime, &step->task, &method)) {
        schema = method.application->schema;
        method.handler = go_on;
        runtime_context_begin(context, &method, id, execution->epoch->logical_time_us,
                              execution->seed + step->task.steps);
        context->step = step;
        context->counts_work = true;
        step->stored = true;
        step->plain = step->task.watches == 0 && step->task.asks == 0 &&
                      tasks_open_children(&step->task) == 0 &&
                      !tasks_may_block(runtime, method.application);
        step->made = ret_step;
        step->loaded = NULL;
        step->watch_count = 0;
        tasks_deferred_reset(step);
        code = runtime_handle(context, NULL, 0);
    } else if (tasks_has_checkpoint(&step->task)) {
        code = runtime_fail_reason(context, REASON_CHECKPOINT_GONE, NULL, "%" PRIu64, id);
    } else {
        (void)mrn_fail(context, code, "its method is gone");
    }
    if (code == MRN_CODE_OK && context->response_bytes > PARTS_PART_BYTES)
        code = check_long_response(context);
    if (code == MRN_CODE_OK) {
        struct ending ending = {runtime, &step->task, context->response + sizeof(uint32_t),
                                context->response_bytes, MRN_CODE_OK};
        code = module_system(context, succeed, &ending);
    }
    bool waits = (uint32_t)code == WIRE_CODE_BEGUN;
    runtime_transaction_end(runtime, code);
    if (!waits && code != MRN_CODE_OK && !tasks_park(runtime, step, code) &&
        !tasks_block(runtime, step, schema, code))
        failed(execution, code);
    if (!waits)
        tasks_tell(execution, id);
    report_time(runtime,
                report_stats(runtime, step->task.code, ret_step->service, ret_step->method), 1);
    crash_site.activity = CRASH_UPKEEP;
}

bool tasks_try(struct runtime *runtime, void (*function)(void *user), void *user) {
    assert(module_current == NULL); /* a running method would lose its arena and its undo log */
    runtime_state_transaction_begin(&runtime->state);
    runtime_arena_release(&runtime->context, 0);
    enum mrn_code code = module_system(&runtime->context, function, user);
    runtime_transaction_end(runtime, code);
    if (code == MRN_CODE_OK)
        tasks_observe_kept(runtime);
    return code == MRN_CODE_OK;
}

void tasks_transact(struct runtime *runtime, void (*function)(void *user), void *user) {
    bool done = tasks_try(runtime, function, user);
    assert(done || runtime->state.failed);
    (void)done;
}

void tasks_transact_turn(struct runtime *runtime, void (*function)(void *user), void *user) {
    if (!tasks_try(runtime, function, user))
        runtime->deployment->task_stuck = true;
}

/* ---- idempotency keys ---- */

const struct maroon_joined *tasks_joined(const struct runtime *runtime, const uint8_t key[16],
                                         struct maroon_joined *room) {
    const struct row_table *table = tasks_table(runtime, TASKS_TABLE_JOINED);
    return runtime_generations_read(&table->rows, key, room) ? room : NULL;
}
