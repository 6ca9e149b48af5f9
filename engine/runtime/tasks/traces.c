#include "runtime/tasks/traces.h"

#include <string.h>

#include "common/mutant.h"
#include "runtime/exec/module.h"
#include "runtime/exec/read.h"
#include "runtime/tasks/external/keys.h"

#define STATE_AT ((uint32_t)offsetof(struct runtime_trace, state))
static_assert(STATE_AT == 40, "it is stored, and has no padding");

void runtime_on_span(struct runtime *runtime, runtime_span_callback callback, void *user) {
    runtime->on_span = callback;
    runtime->on_span_user = user;
}

/* ---- storing ---- */

static void store(uint64_t id, const struct runtime_trace *trace) {
    pieces_write(id, PIECE_TRACE, 0, trace, STATE_AT + wire_trace_state_bytes(&trace->state));
}

/* Reads a struct that ends with a state. A piece has zeros after its end, which is the state that is left out.
 * Returns the stored length. */
static uint32_t read_stored(const struct runtime *runtime, uint64_t id, enum piece_kind kind,
                            uint32_t state_at, void *ret_struct) {
    struct wire_trace_state *state = (void *)((uint8_t *)ret_struct + state_at);
    const uint32_t text_at = state_at + WIRE_TRACE_STATE_HEAD_BYTES;
    pieces_read(runtime, id, kind, 0, ret_struct, text_at);
    assert(state->text_bytes <= sizeof state->text);
    pieces_read(runtime, id, kind, text_at, state->text, state->text_bytes);
    return state_at + wire_trace_state_bytes(state);
}

uint32_t tasks_trace_bytes(const struct runtime *runtime, const struct maroon_task *task) {
    struct runtime_trace trace;
    return tasks_is_traced(task) ? read_stored(runtime, task->id, PIECE_TRACE, STATE_AT, &trace)
                                 : 0;
}

uint32_t tasks_trace_external_bytes(const struct runtime *runtime,
                                    const struct maroon_outside *external) {
    struct wire_trace_context context;
    return external_label(external).is_traced
               ? read_stored(runtime, external->id, PIECE_ASK_TRACE, sizeof context.ids, &context)
               : 0;
}

/* Returns false if the call has no trace, or has left it. */
static bool load(const struct runtime *runtime, const struct maroon_task *task,
                 struct runtime_trace *ret_trace) {
    if (!tasks_is_traced(task))
        return false;
    (void)read_stored(runtime, task->id, PIECE_TRACE, STATE_AT, ret_trace);
    return task->steps < TRACE_STEPS_MAX && ret_trace->hops <= TRACE_HOPS_MAX;
}

void tasks_trace_adopt(struct runtime *runtime, struct maroon_task *task) {
    store(task->id, &runtime->context.trace);
    call_set(task, CALL_IS_TRACED, true);
    runtime->context.trace.parent = task->id;
}

void tasks_trace_inherit(struct runtime *runtime, struct maroon_task *task) {
    struct runtime_trace trace = runtime->context.trace;
    if (++trace.hops > TRACE_HOPS_MAX)
        return;
    store(task->id, &trace);
    call_set(task, CALL_IS_TRACED, true);
}

void tasks_trace_external(const struct runtime *runtime, const struct maroon_outside *external) {
    const struct wire_trace_context context = {runtime->context.trace.request,
                                               runtime->context.trace.state};
    pieces_write(external->id, PIECE_ASK_TRACE, 0, &context, wire_trace_context_bytes(&context));
}

void tasks_trace_checkpoint(struct runtime *runtime, const struct maroon_task *task) {
    struct runtime_trace trace;
    (void)read_stored(runtime, task->id, PIECE_TRACE, STATE_AT, &trace);
    trace.hops++;
    store(task->id, &trace);
}

void tasks_trace_delete(const struct maroon_task *task) {
    if (tasks_is_traced(task))
        pieces_cut(task->id, PIECE_TRACE, tasks_trace_bytes(module_current->runtime, task), 0);
}

void tasks_trace_delete_external(const struct maroon_outside *external) {
    pieces_cut(external->id, PIECE_ASK_TRACE,
               tasks_trace_external_bytes(module_current->runtime, external), 0);
}

/* A compensation cannot outlive its call, so it needs no copy. */
void tasks_trace_show(const struct runtime *runtime, const struct maroon_outside *external,
                      struct maroon_ask *response) {
    struct maroon_task task;
    struct runtime_trace trace;
    struct wire_trace_context context;
    if (external_label(external).is_traced)
        (void)read_stored(runtime, external->id, PIECE_ASK_TRACE, sizeof context.ids, &context);
    else if (external->undoes && tasks_read(runtime, external->task, &task) &&
             load(runtime, &task, &trace))
        context = (struct wire_trace_context){trace.request, trace.state};
    else
        return;

    const uint32_t other_bytes = response->request_bytes + TASKS_BESIDE_PART_BYTES;
    if (other_bytes + wire_trace_state_bytes(&context.state) > runtime->config.max_result_bytes)
        return;
    static_assert(sizeof response->trace == sizeof context, "Ask.trace holds a whole context");
    response->trace_bytes = wire_trace_context_bytes(&context);
    memcpy(response->trace, &context, response->trace_bytes);
}

/* ---- spans ---- */

static void report(const struct runtime *runtime, const struct maroon_task *task,
                   struct runtime_span span) {
    if (span.trace->state.unsampled)
        return;
    span.call = task->id;
    span.version = call_version(task) != 0
                       ? runtime_version_record(runtime, call_version(task) - 1)->version
                       : 0;
    span.code = span.code < MRN_CODE_COUNT ? span.code : MRN_CODE_OK; /* TASKS_MOVED */
    span.end_us = region(runtime)->logical_time_us;
    span.epoch = region(runtime)->exec_seq + 1;
    runtime->on_span(runtime->on_span_user, &span);
}

void tasks_trace_begin_turn(struct runtime *runtime, const struct maroon_task *task) {
    struct mrn_context *context = &runtime->context;
    context->traced = load(runtime, task, &context->trace) && !MUTANT(trace_lost_in_wait);
    context->trace.parent = task->id;
    if (runtime->on_span != NULL)
        runtime->deployment->step->before = *task;
}

void tasks_trace_end_turn(struct runtime *runtime) {
    const struct maroon_task *before = &runtime->deployment->step->before;
    struct maroon_task task;
    struct runtime_trace trace = {0};
    char name[200];
    runtime->context.traced = false;
    if (runtime->on_span == NULL || call_has_ended(before) ||
        !tasks_read(runtime, before->id, &task))
        return;
    const bool stays = load(runtime, &task, &trace), ended = call_has_ended(&task);
    const bool paused = call_is_paused(&task);
    tasks_method_name(runtime, call_version(&task), task.service, task.method, name);
    if (before->stage == MAROON_STAGE_WAITING && !turn_is_parked(task.turn))
        report(runtime, &task,
               (struct runtime_span){.kind = RUNTIME_SPAN_STEP,
                                     .trace = &trace,
                                     .method = name,
                                     .step = before->steps + 1,
                                     .code = paused ? MRN_CODE_INTERNAL : task.result,
                                     .start_us = before->changed_us});
    if (ended || !stays)
        report(runtime, &task,
               (struct runtime_span){.kind = RUNTIME_SPAN_CALL,
                                     .trace = &trace,
                                     .method = name,
                                     .code = task.result,
                                     .continues = !ended,
                                     .start_us = task.begun_us});
}

void tasks_trace_compensation(const struct runtime *runtime, const struct maroon_task *task,
                              const struct maroon_on_failure *compensation,
                              const struct maroon_outside *external, uint32_t code) {
    struct runtime_trace trace;
    char name[RUNTIME_OUTSIDE_NAME_BYTES];
    if (runtime->on_span == NULL || !load(runtime, task, &trace))
        return;
    if (external != NULL)
        runtime_outside_name(runtime, external->text, external->names_bytes, name);
    else
        tasks_method_name(runtime, call_version(task), compensation->service, compensation->method,
                          name);
    report(runtime, task,
           (struct runtime_span){.kind = RUNTIME_SPAN_COMPENSATION,
                                 .trace = &trace,
                                 .method = name,
                                 .code = code,
                                 .start_us = external != NULL ? external->begun_us
                                                              : region(runtime)->logical_time_us});
}
