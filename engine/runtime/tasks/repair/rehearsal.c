#include "runtime/tasks/repair/rehearsal.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "runtime/exec/module.h"
#include "runtime/tasks/repair/misread.h"
#include "runtime/tasks/repair/playback.h"

struct attempt {
    const struct maroon_task *task;
    struct method_entry target;
    struct rehearsal result;
};

static void note_error(struct attempt *attempt, const struct mrn_context *context, const char *what,
                       enum mrn_code code) {
    char error[PLAYBACK_TEXT_BYTES];
    playback_error_text(context, code, error);
    snprintf(attempt->result.obstacle, REHEARSAL_TEXT_BYTES, "%.20s would fail with %s", what,
             error);
}

/* Runs a method with a stored request. */
static enum mrn_code run(struct attempt *attempt, struct mrn_context *context, uint64_t owner,
                         enum piece_kind kind, uint32_t request_bytes) {
    const uint64_t arena_mark = context->arena_used_bytes, mark = module_scratch_mark();
    struct module_call *outer = module_current;
    uint8_t *request = module_scratch(request_bytes + 1);
    pieces_read(context->runtime, owner, kind, 0, request, request_bytes);

    context->response_bytes = 0;
    context->returned = MRN_CODE_OK;
    context->spent = 0;
    const enum mrn_code code = runtime_module_call(context, request, request_bytes);
    module_current = outer;
    module_scratch_release(mark);
    runtime_arena_release(context, arena_mark);
    attempt->result.work += context->spent;
    return code;
}

/* It leaves out those that only an older version can run, which may not be loaded. */
static bool compensate(struct attempt *attempt, struct mrn_context *context) {
    const struct maroon_task *task = attempt->task;
    for (uint32_t number = task->undos; number-- > 0 && attempt->result.work < PLAYBACK_WORK_MAX;) {
        struct maroon_on_failure compensation;
        (void)maroon_on_failure_get(task->id, number, &compensation);
        const struct method_entry *active =
            runtime_method_find(context->runtime, compensation.service, compensation.method);
        if (compensation.names_bytes > 0 ||
            compensation_get(&compensation, COMPENSATION_AWAITS_CALL) || active == NULL ||
            active->schema == NULL || active->schema->durable ||
            misread_compensation(context->runtime, task, &compensation, active->schema) != NULL)
            continue;

        struct method_entry method = *active;
        method.lookahead_slot = 0;
        context->method = &method;
        context->id = tasks_id(context->runtime);
        const enum mrn_code code =
            run(attempt, context, compensation.text, PIECE_ASK, compensation.request_bytes);
        context->method = &attempt->target;
        if (code != MRN_CODE_OK) {
            note_error(attempt, context, "a compensation", code);
            return false;
        }
    }
    return true;
}

/* Writes a row whose key is the call's id. Returns false if the table has another kind of key. */
static bool make_own_row(const struct schema_table *table, uint64_t id,
                         uint64_t ret_row[ROW_WORDS]) {
    const struct schema_field *key = table->key[0];
    uint8_t *at = (uint8_t *)memset(ret_row, 0, table->message->bytes) + key->offset;
    if (table->key_count != 1)
        return false;
    if (key->kind == SCHEMA_TEXT)
        return (uint32_t)snprintf((char *)at, key->max_bytes + 1, "%" PRIu64, id) <= key->max_bytes;
    if (key->kind != SCHEMA_INT64 && key->kind != SCHEMA_UINT64)
        return false;

    memcpy(at, &id, sizeof id);
    return true;
}

/* Whether a step after the first has created the row without reading it before. */
static bool is_inserted_later(struct bytes history, const struct row_table *table,
                              const void *row) {
    struct history_entry entry;
    struct bytes key;
    if (!history_key(table, row, module_scratch(HISTORY_MAX_BYTES), &key))
        return false;

    for (uint32_t steps = 0; history_next(&history, &entry); steps += entry.kind == HISTORY_STEP)
        if (history_is_about_row(&entry, table, key))
            return steps > 1 && entry.kind == HISTORY_SAVE;
    return false;
}

static bool check_later_steps(struct attempt *attempt, const struct runtime *runtime) {
    const struct row_application *version = attempt->target.application;
    const struct bytes history = history_read(runtime, attempt->task);
    uint64_t row[ROW_WORDS], stored[ROW_WORDS];
    for (uint32_t i = 0; i < version->schema->table_count; i++) {
        const struct row_table *table = &version->tables[i];
        if (!make_own_row(table->code, attempt->task->id, row) ||
            !module_read_stored(table, row, stored) || !is_inserted_later(history, table, row))
            continue;

        snprintf(attempt->result.obstacle, REHEARSAL_TEXT_BYTES,
                 "it has inserted a row of %.200s under its id, and no compensation deletes it",
                 table->code->message->name);
        return false;
    }
    return true;
}

/* A failure that the method decides on would end the call, and is no obstacle. */
static void restart(struct attempt *attempt, struct mrn_context *context) {
    const struct maroon_task *task = attempt->task;
    struct task_step *step = context->runtime->deployment->step;
    context->id = task->id;
    if (attempt->target.schema->durable) {
        tasks_step_begin(context->runtime, task->id, &attempt->target, NULL, 0, NULL, NULL);
        step->task.places = task->places; /* its open calls have the lower ones */
        step->stored = true;
        step->plain = false;
    }

    step->is_rehearsal = true;
    const enum mrn_code code = run(attempt, context, task->id, PIECE_TASK, task->request_bytes);
    step->is_rehearsal = false;
    if (code != MRN_CODE_OK && code != context->returned)
        note_error(attempt, context, "its restart", code);
}

static void rehearse(struct mrn_context *context, void *user) {
    struct attempt *attempt = user;
    context->method = &attempt->target;
    if (compensate(attempt, context) && check_later_steps(attempt, context->runtime))
        restart(attempt, context);
}

struct rehearsal rehearsal_run(struct runtime *runtime, const struct maroon_task *task) {
    const struct method_entry *active = runtime_method_find(runtime, task->service, task->method);
    if (active == NULL || active->schema == NULL || !tasks_has_rule(runtime, FEATURE_DECISIONS))
        return (struct rehearsal){0};

    struct attempt attempt = {.task = task, .target = *active};
    const struct schema_field *misread = misread_request(runtime, task, active);
    if (misread != NULL)
        snprintf(attempt.result.obstacle, REHEARSAL_TEXT_BYTES,
                 "its request has a value in %.60s, which " MISREAD_TEXT, misread->name);
    if (misread != NULL || task->steps == 0)
        return attempt.result;

    const uint64_t mark = module_scratch_mark();
    attempt.target.lookahead_slot = 0;
    runtime_transaction_end(runtime, MRN_CODE_OK);
    runtime_state_transaction_begin(&runtime->state);
    playback_borrow_context(task, rehearse, &attempt);
    runtime_transaction_end(runtime, MRN_CODE_ABORTED);
    runtime_state_transaction_begin(&runtime->state);
    module_scratch_release(mark);
    return attempt.result;
}
