#include "runtime/tasks/callers.h"

#include <assert.h>
#include <string.h>

#include "common/mutant.h"
#include "runtime/exec/callers.h"
#include "runtime/tasks/ids.h"

#define CALLER_AT ((uint32_t)sizeof(uint64_t)) /* behind the gateway's token */

void tasks_caller_store(struct runtime *runtime, struct maroon_task *task) {
    const struct mrn_context *context = &runtime->context;
    uint8_t stored[CALLER_AT + MRN_CALLER_MAX_BYTES];
    uint64_t place = runtime_range_place(runtime, wire_tx_range(task->id)), gateway = 0;
    assert(context->caller_bytes > 0 && tasks_caller_bytes(task) == 0);
    if (place != 0)
        gateway = ((const struct range_record *)runtime_state_at(&runtime->state, place))->owner;
    memcpy(stored, &gateway, sizeof gateway);
    memcpy(stored + CALLER_AT, context->caller, context->caller_bytes);
    pieces_write(task->id, PIECE_CALLER, 0, stored, CALLER_AT + context->caller_bytes);
    static_assert(MRN_CALLER_MAX_BYTES < 1 << (CALL_CALLER_BYTES >> 8), "the length fits");
    call_set(task, CALL_CALLER_BYTES, context->caller_bytes);
}

void tasks_caller_load(struct runtime *runtime, const struct maroon_task *task) {
    struct mrn_context *context = &runtime->context;
    if (MUTANT(caller_lost_in_wait))
        return;
    context->caller_bytes = tasks_caller_bytes(task);
    assert(context->caller_bytes <= sizeof context->caller);
    pieces_read(runtime, task->id, PIECE_CALLER, CALLER_AT, context->caller, context->caller_bytes);
}

void tasks_caller_id(const struct runtime *runtime, const struct maroon_task *task,
                     char ret_id[MRN_CALLER_ID_MAX_BYTES + 1]) {
    char start[MRN_CALLER_ID_MAX_BYTES + 1] = "";
    uint32_t length_bytes = tasks_caller_bytes(task);
    pieces_read(runtime, task->id, PIECE_CALLER, CALLER_AT, start,
                length_bytes < MRN_CALLER_ID_MAX_BYTES ? length_bytes : MRN_CALLER_ID_MAX_BYTES);
    memcpy(ret_id, start, strlen(start) + 1);
}

uint64_t tasks_caller_gateway(const struct runtime *runtime, const struct maroon_task *task) {
    uint64_t gateway;
    pieces_read(runtime, task->id, PIECE_CALLER, 0, &gateway, sizeof gateway);
    return gateway;
}

/* A call that the application has started inherits its caller, who may have no right to its method. */
static bool is_closed_to_caller(const struct runtime *runtime, const struct maroon_task *task) {
    if (!runtime_has(runtime, FEATURE_SIGNED_IDS) || !tasks_id_is_assigned(runtime, task->id))
        return false;
    const struct method_entry *method = runtime_method_find(runtime, task->service, task->method);
    return method == NULL || method->schema == NULL || method->schema->internal ||
           (runtime_has_rules(method) && !runtime_rules_admit(&runtime->context, method));
}

bool tasks_is_visible(const struct runtime *runtime, const struct maroon_task *task) {
    const struct mrn_context *context = &runtime->context;
    char id[MRN_CALLER_ID_MAX_BYTES + 1];
    if (tasks_caller_bytes(task) == 0 || context->local_read || MUTANT(durable_call_not_withheld) ||
        caller_has_role(context->caller, context->caller_bytes, CALLER_ROLE_OPERATOR))
        return true;
    tasks_caller_id(runtime, task, id);
    return strcmp(id, caller_id(context->caller, context->caller_bytes)) == 0 &&
           !is_closed_to_caller(runtime, task);
}

bool tasks_caller_is_valid(const struct runtime *runtime, const struct maroon_task *task) {
    char caller[MRN_CALLER_MAX_BYTES];
    uint32_t length_bytes = tasks_caller_bytes(task);
    if (length_bytes > sizeof caller)
        return false;
    pieces_read(runtime, task->id, PIECE_CALLER, CALLER_AT, caller, length_bytes);
    return caller_is_valid(caller, length_bytes);
}
