#include "runtime/stored_calls.h"

#include <stdio.h>
#include <string.h>

#include "runtime/exec/module.h"
#include "runtime/exec/read.h"
#include "runtime/tasks/blocked.h"
#include "runtime/tasks/callers.h"
#include "runtime/tasks/children.h"
#include "runtime/tasks/tasks.h"

/* Positions of indexes in tables.proto. */
enum { TASK_BY_ID = 1, CHILD_BY_PARENT = 0, OUTSIDE_BY_TASK = 1 };

#define EXTERNAL_CALL_DISCARDED 3 /* in Outside.answered */

static_assert(STORED_CALL_TEXT_BYTES >= REASON_TEXT_BYTES &&
                  sizeof(struct stored_external_call){0}.method >= RUNTIME_OUTSIDE_NAME_BYTES,
              "every text fits");

/* ---- scans ---- */

/* False: the cluster's level has no such table, and the scan is empty. */
static bool scan_open(struct stored_call_scan *scan, const struct runtime *runtime, uint32_t table,
                      enum stored_call_scan_kind kind) {
    scan->kind = STORED_SCAN_NONE;
    if (runtime->deployment == NULL || table >= tasks_application(runtime)->table_count)
        return false;
    const struct row_table *rows = tasks_table(runtime, table);
    scan->kind = kind;
    scan->position = 0;
    scan->table = (struct stored_table){.runtime = runtime,
                                        .key_bytes = rows->schema->key_bytes,
                                        .row_bytes = rows->schema->message->bytes,
                                        .stored = rows->schema,
                                        .rows = rows};
    return true;
}

/* Both bounds are the first field of the index. */
static void scan_range(struct stored_call_scan *scan, uint32_t index, const void *low,
                       const void *high, bool descending) {
    stored_scan_begin(&scan->index, &scan->table, index, (struct stored_bound){low, 1},
                      (struct stored_bound){high, 1}, descending);
}

static const void *scan_next(struct stored_call_scan *scan) {
    const struct maroon_child *link;
    switch (scan->kind) {
    case STORED_SCAN_NONE: break;
    case STORED_SCAN_ONE:
        scan->kind = STORED_SCAN_NONE;
        return stored_find(&scan->table, &scan->position, scan->buffer);
    case STORED_SCAN_ROWS:
        if (scan->position == stored_row_count(&scan->table))
            break;
        return memmove(scan->buffer, stored_at(&scan->table, scan->position++, scan->buffer),
                       scan->table.row_bytes);
    case STORED_SCAN_INDEX: return stored_scan_next(&scan->index, scan->buffer);
    case STORED_SCAN_CHILDREN:
        while ((link = stored_scan_next(&scan->index, scan->buffer)) != NULL) {
            const uint64_t id = link->id;
            if (runtime_generations_read(&tasks_table(scan->table.runtime, TASKS_TABLE_TASK)->rows,
                                         &id, scan->buffer))
                return scan->buffer;
        }
        break;
    }
    return NULL;
}

/* ---- durable calls ---- */

void stored_calls_by_id(struct stored_call_scan *ret_scan, const struct runtime *runtime,
                        uint64_t low, uint64_t high, bool descending) {
    if (scan_open(ret_scan, runtime, TASKS_TABLE_TASK, STORED_SCAN_INDEX))
        scan_range(ret_scan, TASK_BY_ID, &(struct maroon_task){.id = low},
                   &(struct maroon_task){.id = high}, descending);
}

void stored_calls_by_parent(struct stored_call_scan *ret_scan, const struct runtime *runtime,
                            uint64_t parent) {
    const struct maroon_child link = {.parent = parent};
    if (scan_open(ret_scan, runtime, TASKS_TABLE_CHILD, STORED_SCAN_CHILDREN))
        scan_range(ret_scan, CHILD_BY_PARENT, &link, &link, false);
}

static const char *stage_name(uint32_t stage) {
    switch (stage) {
    case MAROON_STAGE_WAITING: return "waiting";
    case MAROON_STAGE_UNDOING: return "undoing";
    case MAROON_STAGE_PAUSED: return "paused";
    default: return "ended"; /* `stage` is a plain number */
    }
}

static uint64_t wakes_us(const struct runtime *runtime, uint64_t turn) {
    if (turn_kind(turn) == TURN_SERVICE)
        return turn_at(turn) + tasks_head(runtime)->leaped_us;
    return turn_kind(turn) == TURN_TIME ? turn_at(turn) : 0;
}

bool stored_calls_next(struct stored_call_scan *scan, struct stored_call *ret_call) {
    const struct maroon_task *task;
    do
        scan->row = task = scan_next(scan);
    while (task != NULL && task->stage == TASKS_SCHEDULE);
    if (task == NULL)
        return false;
    *ret_call = (struct stored_call){.id = task->id,
                                     .stage = stage_name(task->stage),
                                     .started_us = task->begun_us,
                                     .changed_us = task->changed_us,
                                     .wakes_us = wakes_us(scan->table.runtime, task->turn),
                                     .code = task->result,
                                     .steps = task->steps,
                                     .open_children = tasks_open_children(task),
                                     .external_calls = task->asks,
                                     .compensations = task->undos,
                                     .watched_rows = task->watches,
                                     .saved_bytes = task->saved_bytes,
                                     .ended = task->stage == MAROON_STAGE_ENDED,
                                     .blocked = task->turn == TURN_BLOCKED};
    const struct catalogue *catalogue = runtime_catalogue(scan->table.runtime);
    const struct code_record *code =
        task->code != 0 ? runtime_code_record(scan->table.runtime, task->code - 1) : NULL;
    if (code != NULL && code->application != 0) {
        ret_call->application = catalogue->applications[code->application - 1].name;
        ret_call->version = code->version;
    }
    return true;
}

uint64_t stored_call_parent(const struct stored_call_scan *scan) {
    const struct maroon_task *task = scan->row;
    struct maroon_child link;
    return tasks_child_link(scan->table.runtime, task->id, &link) ? link.parent : 0;
}

struct describing {
    const struct runtime *runtime;
    const struct maroon_task *task;
    struct maroon_task_line line;
};

static void describe(void *user) {
    struct describing *describing = user;
    tasks_line_of(describing->runtime, describing->task, &describing->line);
}

static void write_waits_for(const struct runtime *runtime, const struct maroon_task *task,
                            char ret_text[STORED_CALL_TEXT_BYTES]) {
    struct describing describing = {.runtime = runtime, .task = task};
    /* This writes only scratch memory and caches, which are not part of the state. */
    (void)module_system((struct mrn_context *)&runtime->context, describe, &describing);
    memcpy(ret_text, describing.line.waits_for, sizeof describing.line.waits_for);
}

static void write_message(const struct runtime *runtime, const struct maroon_task *task,
                          char ret_text[STORED_CALL_TEXT_BYTES]) {
    char stored[REASON_STORED_BYTES] = "";
    struct reason_message formatted;
    if (task->stage == MAROON_STAGE_ENDED && task->result != MRN_CODE_OK)
        pieces_read(runtime, task->id, PIECE_TASK, 0, stored,
                    task->saved_bytes < sizeof stored ? task->saved_bytes : sizeof stored - 1);
    tasks_blocked_reason(runtime, task, stored);
    snprintf(ret_text, STORED_CALL_TEXT_BYTES, "%s", reason_text(task->result, stored, &formatted));
}

void stored_call_text(const struct stored_call_scan *scan, enum stored_call_text which,
                      char ret_text[STORED_CALL_TEXT_BYTES]) {
    const struct runtime *runtime = scan->table.runtime;
    const struct maroon_task *task = scan->row;
    ret_text[0] = '\0';
    switch (which) {
    case STORED_CALL_METHOD:
        tasks_method_name(runtime, task->code, task->service, task->method, ret_text);
        break;
    case STORED_CALL_WAITS_FOR: write_waits_for(runtime, task, ret_text); break;
    case STORED_CALL_MESSAGE: write_message(runtime, task, ret_text); break;
    case STORED_CALL_CALLER:
        if (tasks_caller_bytes(task) > 0)
            tasks_caller_id(runtime, task, ret_text);
        break;
    }
}

/* ---- external calls ---- */

void stored_external_calls_all(struct stored_call_scan *ret_scan, const struct runtime *runtime) {
    (void)scan_open(ret_scan, runtime, TASKS_TABLE_OUTSIDE, STORED_SCAN_ROWS);
}

void stored_external_calls_by_id(struct stored_call_scan *ret_scan, const struct runtime *runtime,
                                 uint64_t id) {
    if (scan_open(ret_scan, runtime, TASKS_TABLE_OUTSIDE, STORED_SCAN_ONE))
        ret_scan->position = id;
}

void stored_external_calls_by_task(struct stored_call_scan *ret_scan, const struct runtime *runtime,
                                   uint64_t task) {
    const struct maroon_outside call = {.task = task};
    if (scan_open(ret_scan, runtime, TASKS_TABLE_OUTSIDE, STORED_SCAN_INDEX))
        scan_range(ret_scan, OUTSIDE_BY_TASK, &call, &call, false);
}

static const char *external_state(const struct runtime *runtime,
                                  const struct maroon_outside *call) {
    if (call->answered != 0)
        return "answered";
    if (tasks_is_held(runtime, call))
        return "held";
    return call->gateway != 0 && call->free_us > tasks_service_us(runtime) ? "claimed" : "pending";
}

bool stored_external_calls_next(struct stored_call_scan *scan,
                                struct stored_external_call *ret_call) {
    const struct maroon_outside *call;
    do
        call = scan_next(scan);
    while (call != NULL && call->answered == EXTERNAL_CALL_DISCARDED);
    if (call == NULL)
        return false;
    const struct runtime *runtime = scan->table.runtime;
    struct maroon_delivery delivery = {0};
    if (!tasks_is_legacy(runtime))
        (void)runtime_generations_read(&tasks_table(runtime, TASKS_TABLE_DELIVERY)->rows, &call->id,
                                       &delivery);
    *ret_call = (struct stored_external_call){
        .id = call->id,
        .task = call->task,
        .state = external_state(runtime, call),
        .started_us = call->begun_us,
        .due_us = call->free_us != UINT64_MAX ? call->free_us + tasks_head(runtime)->leaped_us : 0,
        .attempts = delivery.attempts,
        .code = call->code,
        .answered = call->answered != 0,
        .in_doubt = call->answered == 0 && tasks_in_doubt(runtime, call),
        .compensation = call->undoes != 0};
    runtime_outside_name(runtime, call->text, call->names_bytes, ret_call->method);
    tasks_external_key(runtime, call, ret_call->idempotency_key);
    snprintf(ret_call->message, sizeof ret_call->message, "%s", call->message);
    return true;
}
