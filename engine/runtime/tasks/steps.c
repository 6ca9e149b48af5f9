/* Runs the steps of a durable call, and saves its method between them. */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "runtime/choice.h"
#include "runtime/crash.h"
#include "runtime/exec/module.h"
#include "runtime/exec/report.h"
#include "runtime/tasks/callers.h"
#include "runtime/tasks/children.h"
#include "runtime/tasks/cleanup.h"
#include "runtime/tasks/external/names.h"
#include "runtime/tasks/ids.h"
#include "runtime/tasks/markers.h"
#include "runtime/tasks/observe.h"
#include "runtime/tasks/repair/blocked.h"
#include "runtime/tasks/repair/checkpoints.h"
#include "runtime/tasks/repair/history.h"
#include "runtime/tasks/repair/misread.h"
#include "runtime/tasks/repair/seen_rows.h"
#include "runtime/tasks/restored.h"
#include "runtime/tasks/room.h"
#include "runtime/tasks/tasks.h"
#include "runtime/tasks/traces.h"
#include "wasm/limits.h"

#define COMPARED_MIN_BYTES 1024 /* a smaller saved call is written as a whole */

/* ---- suspending a method ---- */

struct task_step *tasks_step_new(void) {
    return calloc(1, sizeof(struct task_step));
}

bool tasks_step_is_stored(const struct task_step *step) {
    return step->stored;
}

bool tasks_step_is_restartable(const struct task_step *step) {
    return call_get(&step->task, CALL_IS_RESTARTABLE);
}

void tasks_step_has_effect(struct task_step *step) {
    call_set(&step->task, CALL_IS_RESTARTABLE, false);
}

/* The method starts from its request. */
static void note_start(const struct runtime *runtime, struct task_step *step,
                       const struct method_entry *method) {
    tasks_step_has_effect(step);
    if (tasks_pauses_on_bugs(runtime, method->application->schema))
        call_set(&step->task, CALL_IS_RESTARTABLE, true);
}

void tasks_step_begin(struct runtime *runtime, uint64_t id, const struct method_entry *method,
                      const void *request, uint32_t request_bytes,
                      const struct wire_body_extension *key, const struct key_marker *marker) {
    struct task_step *step = runtime->deployment->step;
    assert(method->schema->durable);
    step->task = call_new(runtime, id, method->ids, method->application->code, request_bytes);
    note_start(runtime, step, method);
    tasks_deferred_reset(step);
    step->stored = false;
    step->place = 0;
    step->request = request;
    step->loaded = NULL;
    step->key = key;
    step->marker = marker;
    step->history.is_recording = false;
    step->error_count = 0;
    step->watch_count = 0;
    runtime->context.step = step;
}

static uint64_t turn_of(struct runtime *runtime, const struct task_step *step) {
    if (step->limit_us == UINT64_MAX)
        return TURN_NEVER;
    if (step->limit_us == 0) /* it goes on at once, behind those that wait for their turn */
        return call_turn_now(runtime);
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
    tasks_marker_add(module_current->runtime, step->task.id, step->marker);
}

void tasks_step_accept(struct runtime *runtime, struct task_step *step) {
    struct maroon_task *task = &step->task;
    if (tasks_id_is_assigned(runtime, task->id)) /* it was pinned: nobody is given one */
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
    call_accept(runtime, task, step->request);
}

void tasks_store_unstarted(struct runtime *runtime, struct task_step *step) {
    tasks_step_accept(runtime, step);
    call_start_at(runtime, &step->task, TURN_NEVER);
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

uint32_t tasks_result_room(const struct maroon_task *task, uint32_t length_bytes) {
    const uint32_t has = pieces_room(task->request_bytes + task->saved_bytes);
    return pieces_room(length_bytes) > has ? pieces_room(length_bytes) - has : 0;
}

static uint32_t result_room(const struct suspension *s, const struct maroon_task *task) {
    uint32_t bytes = s->method->response->bytes;
    if (bytes > PARTS_PART_BYTES)
        bytes = PARTS_PART_BYTES;
    if (bytes < TASKS_MESSAGE_MAX_BYTES || s->runtime->admits) /* the last step can park */
        bytes = TASKS_MESSAGE_MAX_BYTES;
    return tasks_result_room(task, bytes);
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
        tasks_step_accept(runtime, step);
    else if (s->application->code != call_version(task)) /* it has begun */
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

    const uint64_t turn = turn_of(runtime, step);
    task->woken = step->ready;
    task->waits_for = step->flags;
    const bool continues = step->continues; /* which tasks_deferred_store resets */
    if (continues)
        seen_rows_collect(step, s->application);
    step->history.is_recording &= !continues; /* a checkpoint deletes the history */
    store_watches(runtime, step);
    tasks_deferred_store(runtime, step, false);
    tasks_take_back(runtime, task);
    history_commit(runtime, step);
    if (continues)
        seen_rows_store(runtime, step);
    call_suspend(runtime, task, step->place, turn,
                 result_room(s, task) + tasks_externals_room(task));
    tasks_check_room(runtime);
    step->stored = true;
    if (tasks_observed(runtime))
        tasks_observe_wait(runtime, task);
}

enum mrn_code tasks_suspend(struct mrn_context *context,
                            const struct row_application *application) {
    struct suspension s = {context->runtime, application, context->method->schema};
    assert(context->step == context->runtime->deployment->step);
    if (context->step->is_rehearsal)
        return MRN_CODE_OK;

    enum mrn_code code = module_system(context, suspend, &s);
    if (code != MRN_CODE_OK)
        return code;
    (void)mrn_respond_bytes(context, &context->id, sizeof context->id);
    context->waits = true;
    return (enum mrn_code)WIRE_CODE_BEGUN;
}

/* ---- calls that no client submits ---- */

/* A compensation has an id of its own, and the runtime's own transactions have none. */
static uint64_t creator_of_call(const struct runtime *runtime) {
    const bool is_for_stored_call =
        runtime->context.compensates || module_current->method->name == NULL;
    return is_for_stored_call ? runtime->deployment->step->task.id : runtime->context.id;
}

uint64_t tasks_begin(struct runtime *runtime, uint32_t service, uint32_t method, uint32_t code,
                     const void *request, uint32_t request_bytes, uint64_t turn) {
    uint64_t id = tasks_id(runtime);
    id = RUNTIME_CHOOSE(runtime, id, .kind = RUNTIME_CHOICE_CALL, wire_method_key(service, method),
                        .request = request, .request_bytes = request_bytes);
    struct maroon_task task =
        call_new(runtime, id, (uint64_t)service << 32 | method, code, request_bytes);
    if (runtime->deployment->step->origin != 0)
        tasks_origin_store(&task, runtime->deployment->step->origin);
    if (runtime->deployment->step->moves != 0)
        tasks_moves_inherit(&task, runtime->deployment->step->moves);
    if (runtime->context.caller_bytes > 0)
        tasks_caller_store(runtime, &task);
    if (runtime->context.traced && turn_kind(turn) != TURN_TIME)
        tasks_trace_inherit(runtime, &task);
    call_accept(runtime, &task, request);
    if (runtime->state.budget_left_bytes < pieces_room(TASKS_MESSAGE_MAX_BYTES) && !runtime->admits)
        module_stop_reason(REASON_NO_ROOM_TO_WAIT,
                           "the state has no room for one more durable call: raise state-bytes",
                           "%" PRIu64, runtime->rules.state_bytes);
    call_start_at(runtime, &task, turn);
    if (tasks_observed(runtime))
        tasks_observe_method(runtime,
                             (struct runtime_event){.kind = RUNTIME_EVENT_CREATED,
                                                    .call = task.id,
                                                    .other = creator_of_call(runtime),
                                                    .number = module_current->method->name == NULL,
                                                    .message = request,
                                                    .message_bytes = request_bytes,
                                                    .delay_us = tasks_delay_us(runtime, turn)},
                             code, service, method);
    return task.id;
}

/* ---- a step ---- */

/* Its wait is over. */
static void end_wait(void *user) {
    struct task_step *step = user;
    tasks_unwatch(&step->task);
    tasks_external_notified(step);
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

/* The call continues from a checkpoint of another version. */
static void check_stored_messages(void *user) {
    const struct method_entry *target = user;
    struct runtime *runtime = module_current->runtime;
    const struct maroon_task *task = &runtime->deployment->step->task;
    const struct schema_field *field = misread_request(runtime, task, target);
    if (field == NULL)
        field = misread_response(task, target);
    if (field == NULL)
        return;

    char message[TASKS_MESSAGE_MAX_BYTES];
    snprintf(message, sizeof message,
             "the call cannot continue from its checkpoint: the stored field %.60s " MISREAD_TEXT
             "; roll back, or give the field its old type, and run `maroonctl task resume`",
             field->name);
    module_stop(MRN_CODE_FAILED_PRECONDITION, message);
}

/* A handler that resumes the method from its saved memory, or starts it from its request. */
static enum mrn_code run_method(struct mrn_context *context, const void *request,
                                size_t request_bytes) {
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
    enum mrn_code code = MRN_CODE_OK;
    if (!resumes) {
        struct method_entry target = *context->method;
        if (tasks_has_checkpoint(task) && target.application->code != call_version(task) &&
            runtime_has(runtime, FEATURE_EXACT_HISTORIES))
            code = module_system(context, check_stored_messages, &target);
        note_start(runtime, step, context->method);
        return code != MRN_CODE_OK ? code : runtime->module_call(context, bytes, length_bytes);
    }
    if (length_bytes >= COMPARED_MIN_BYTES)
        step->loaded = bytes;
    if (task->watches > 0 || task->asks > 0 || tasks_open_children(task) > 0)
        code = module_system(context, end_wait, step);
    return code != MRN_CODE_OK ? code
                               : runtime_module_resume(context, bytes, length_bytes, step->woken);
}

struct waking {
    struct runtime *runtime;
    struct maroon_task *task;
    uint32_t woken;
};

static void wake_paused(void *user) {
    const struct waking *o = user;
    tasks_wake_paused(o->runtime, o->task, o->woken);
}

/* Returns false if the turn is for a step of the method. */
static bool take_turn_without_step(struct execution *execution, struct maroon_task *task,
                                   uint32_t woken) {
    struct runtime *runtime = execution->runtime;
    struct waking waking = {runtime, task, woken};
    if (call_state_of(task) == CALL_SCHEDULE) {
        tasks_schedule_run(runtime, task);
        return true;
    }
    if (call_is_paused(task)) {
        tasks_transact_turn(runtime, wake_paused, &waking);
        return true;
    }
    if (call_state_of(task) == CALL_COMPENSATING) {
        tasks_compensate(execution, task);
        return true;
    }
    if (task->result == MRN_CODE_OK)
        return false;
    uint64_t id = task->id;
    tasks_explain_cancellation(runtime, task);
    tasks_fail(runtime, (enum mrn_code)task->result);
    tasks_report_end(execution, id);
    return true;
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
                                      .undoes = call_state_of(&step->task) == CALL_COMPENSATING};
    if (turn_is_parked(step->task.turn))
        tasks_offer_favor(runtime, &step->task);
    if (tasks_observed(runtime))
        tasks_observe_turn(runtime, &step->task);
    if (tasks_caller_bytes(&step->task) > 0)
        tasks_caller_load(runtime, &step->task);
    if (tasks_is_traced(&step->task))
        tasks_trace_begin_turn(runtime, &step->task);
    if (call_first_cluster(&step->task) != tasks_cluster(runtime) ||
        tasks_is_unreconciled(&step->task))
        step->origin = tasks_origin(runtime, &step->task);
    if (tally_get(&step->task, TALLY_HAS_MOVES))
        step->moves = tasks_moves(runtime, &step->task);
    step->error_count = 0;
    step->fault_code = MRN_CODE_OK;
    crash_note_step(id, call_version(&step->task), step->task.service, step->task.method);
    /* Timers run before woken calls, so a change may still be queued behind a pause or a backlog. */
    if (step->task.watches > 0 && woken == MRN_WAIT_OVER &&
        runtime_has(runtime, FEATURE_TIMELY_WAKES))
        woken = tasks_first_change(runtime, &step->task, UINT64_MAX, MRN_WAIT_OVER);
    if (take_turn_without_step(execution, &step->task, woken)) {
        crash_site.activity = CRASH_UPKEEP;
        return;
    }
    context->response_bytes = 0;
    context->returned = MRN_CODE_OK;
    tasks_deferred_reset(step);
    step->parks = 0;
    step->in_turn = 0;
    step->woken = woken;
    step->history.is_recording = false;
    const struct schema *schema = NULL;
    enum mrn_code code = MRN_CODE_UNIMPLEMENTED;
    runtime_state_transaction_begin(&runtime->state);
    if (tasks_method(runtime, &step->task, &method)) {
        schema = method.application->schema;
        method.handler = run_method;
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
        code = recording_handle(context, NULL, 0);
    } else if (tasks_has_checkpoint(&step->task)) {
        code = runtime_fail_reason(context, REASON_CHECKPOINT_GONE, NULL, "%" PRIu64, id);
    } else {
        (void)mrn_fail(context, code, "its method is gone");
    }
    if (code == MRN_CODE_OK)
        code = tasks_succeed(context);

    bool waits = (uint32_t)code == WIRE_CODE_BEGUN;
    runtime_transaction_end(runtime, code);
    if (!waits && code != MRN_CODE_OK && !tasks_park(runtime, step, code) &&
        !tasks_block(runtime, step, schema, code)) {
        tasks_deferred_report(runtime, step);
        tasks_fail(runtime, code);
    }
    if (!waits)
        tasks_report_end(execution, id);
    report_time(
        runtime,
        report_stats(runtime, call_version(&step->task), ret_step->service, ret_step->method), 1);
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
