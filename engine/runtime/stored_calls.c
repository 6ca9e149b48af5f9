#include "runtime/stored_calls.h"
#include "runtime/tasks/record.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "runtime/exec/callers.h"
#include "runtime/exec/module.h"
#include "runtime/exec/read.h"
#include "runtime/tasks/callers.h"
#include "runtime/tasks/children.h"
#include "runtime/tasks/finished.h"
#include "runtime/tasks/repair/blocked.h"
#include "runtime/tasks/repair/history.h"
#include "runtime/tasks/tasks.h"
#include "runtime/upcalls.h"

/* Positions of indexes in tables.proto. */
enum { TASK_BY_ID = 1, CHILD_BY_PARENT = 0, OUTSIDE_BY_TASK = 1, WATCH_BY_ROW = 0 };

#define PROBLEM_EXAMINED_MAX 1000
#define PROBLEM_DEPTH_MAX 8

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
    const void *link;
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
    case STORED_SCAN_WATCHERS:
        while ((link = stored_scan_next(&scan->index, scan->buffer)) != NULL) {
            const uint64_t id = scan->kind == STORED_SCAN_CHILDREN
                                    ? ((const struct maroon_child *)link)->id
                                    : ((const struct maroon_watch *)link)->task;
            if (runtime_generations_read(&tasks_table(scan->table.runtime, TASKS_TABLE_TASK)->rows,
                                         &id, scan->buffer))
                return scan->buffer;
        }
        break;
    }
    return NULL;
}

uint64_t stored_row_hash(const struct stored_table *table, const void *key) {
    return tasks_row_hash(table->runtime, table->rows, key);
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

void stored_calls_by_row(struct stored_call_scan *ret_scan, const struct runtime *runtime,
                         uint64_t row_hash) {
    const struct maroon_watch watch = {.row = row_hash};
    if (scan_open(ret_scan, runtime, TASKS_TABLE_WATCH, STORED_SCAN_WATCHERS))
        scan_range(ret_scan, WATCH_BY_ROW, &watch, &watch, false);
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
    while (task != NULL && call_state_of(task) == CALL_SCHEDULE);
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
                                     .ended = call_has_ended(task),
                                     .blocked = call_state_of(task) == CALL_BLOCKED};
    const struct catalogue *catalogue = runtime_catalogue(scan->table.runtime);
    const struct code_record *code =
        call_version(task) != 0
            ? runtime_version_record(scan->table.runtime, call_version(task) - 1)
            : NULL;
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
    struct reason_message formatted;
    snprintf(ret_text, STORED_CALL_TEXT_BYTES, "%s",
             reason_text(describing.line.blocked ? MRN_CODE_UNKNOWN : MRN_CODE_OK,
                         describing.line.waits_for, &formatted));
}

static void write_message(const struct runtime *runtime, const struct maroon_task *task,
                          char ret_text[STORED_CALL_TEXT_BYTES]) {
    char stored[REASON_STORED_BYTES] = "";
    struct reason_message formatted;
    if (call_has_ended(task) && task->result != MRN_CODE_OK)
        tasks_finished_message(runtime, task, stored);
    tasks_blocked_reason(runtime, task, stored);
    uint32_t code = call_state_of(task) == CALL_BLOCKED ? MRN_CODE_UNKNOWN : task->result;
    snprintf(ret_text, STORED_CALL_TEXT_BYTES, "%s", reason_text(code, stored, &formatted));
}

void stored_call_text(const struct stored_call_scan *scan, enum stored_call_text which,
                      char ret_text[STORED_CALL_TEXT_BYTES]) {
    const struct runtime *runtime = scan->table.runtime;
    const struct maroon_task *task = scan->row;
    ret_text[0] = '\0';
    switch (which) {
    case STORED_CALL_METHOD:
        tasks_method_name(runtime, call_version(task), task->service, task->method, ret_text);
        break;
    case STORED_CALL_WAITS_FOR: write_waits_for(runtime, task, ret_text); break;
    case STORED_CALL_MESSAGE: write_message(runtime, task, ret_text); break;
    case STORED_CALL_CALLER:
        if (tasks_caller_bytes(task) > 0)
            tasks_caller_id(runtime, task, ret_text);
        break;
    }
}

bool stored_call_has_key(const struct stored_call_scan *scan, const uint8_t key[16]) {
    const struct maroon_task *task = scan->row;
    const uint64_t own[2] = {task->key_low, task->key_high};
    char caller[MRN_CALLER_ID_MAX_BYTES + 1];
    if (memcmp(own, key, sizeof own) == 0)
        return true;
    if (tasks_caller_bytes(task) == 0 || (own[0] | own[1]) == 0)
        return false;
    tasks_caller_id(scan->table.runtime, task, caller);
    const struct wire_hash scoped = runtime_callers_key(key, caller);
    return memcmp(own, scoped.bytes, sizeof own) == 0;
}

const struct schema_method *stored_call_request(const struct stored_call_scan *scan,
                                                uint8_t *ret_request, uint32_t room_bytes,
                                                uint32_t *ret_bytes) {
    const struct maroon_task *task = scan->row;
    if (call_unpaused(scan->table.runtime, task).stage != MAROON_STAGE_WAITING ||
        task->request_bytes > room_bytes)
        return NULL;
    pieces_read(scan->table.runtime, task->id, PIECE_TASK, 0, ret_request, task->request_bytes);
    *ret_bytes = task->request_bytes;
    return tasks_method_of(scan->table.runtime, call_version(task), task->service, task->method);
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

static const char *external_state_name(const struct runtime *runtime,
                                       const struct maroon_outside *call) {
    if (!external_is_open(call))
        return "answered";
    if (tasks_is_held(runtime, call))
        return "held";
    return external_state_of(call) == EXTERNAL_CLAIMED && call->free_us > tasks_service_us(runtime)
               ? "claimed"
               : "pending";
}

bool stored_external_calls_next(struct stored_call_scan *scan,
                                struct stored_external_call *ret_call) {
    const struct maroon_outside *call;
    do
        call = scan_next(scan);
    while (call != NULL && external_state_of(call) == EXTERNAL_DISCARDED);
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
        .state = external_state_name(runtime, call),
        .started_us = call->begun_us,
        .due_us = call->free_us != UINT64_MAX ? call->free_us + tasks_head(runtime)->leaped_us : 0,
        .attempts = delivery.attempts,
        .code = external_code(call),
        .answered = !external_is_open(call),
        .in_doubt = external_is_open(call) && tasks_in_doubt(runtime, call),
        .compensation = call->undoes != 0};
    runtime_outside_name(runtime, call->text, call->names_bytes, ret_call->method);
    tasks_external_key(runtime, call, ret_call->idempotency_key);
    snprintf(ret_call->message, sizeof ret_call->message, "%s", call->message);
    return true;
}

/* ---- calls that are failing ---- */

struct diagnosis {
    const struct runtime *runtime;
    uint32_t examined;
    uint64_t call; /* that has the problem */
    char reason[STORED_CALL_TEXT_BYTES];
    struct reason_message formatted;
};

static const char *external_problem(struct diagnosis *d, const struct maroon_task *task) {
    struct stored_call_scan scan;
    const struct maroon_outside *call;
    char name[RUNTIME_OUTSIDE_NAME_BYTES];
    stored_external_calls_by_task(&scan, d->runtime, task->id);
    while (d->examined++ < PROBLEM_EXAMINED_MAX && (call = scan_next(&scan)) != NULL) {
        if (!external_is_open(call))
            continue;
        bool held = tasks_is_held(d->runtime, call);
        bool unclaimed =
            !held && call->gateway == 0 && tasks_untaken(d->runtime, external_service(call), name);
        if (!held && !unclaimed && call->message[0] == '\0')
            continue;
        runtime_outside_name(d->runtime, call->text, call->names_bytes, name);
        snprintf(d->reason, sizeof d->reason, "%s: %.1000s", name,
                 unclaimed ? "no gateway may call this service"
                           : reason_text(MRN_CODE_UNKNOWN, call->message, &d->formatted));
        return held ? "held" : unclaimed ? "unclaimed" : "retrying";
    }
    return NULL;
}

static const char *compensation_problem(struct diagnosis *d, const struct maroon_task *task) {
    const struct maroon_on_failure key = {.task = task->id, .number = task->undos - 1};
    struct maroon_on_failure compensation;
    char name[RUNTIME_OUTSIDE_NAME_BYTES];
    if (task->undos == 0 ||
        !runtime_generations_read(&tasks_table(d->runtime, TASKS_TABLE_ON_FAILURE)->rows, &key,
                                  &compensation) ||
        compensation.attempts == 0)
        return NULL;
    if (compensation.names_bytes == 0)
        tasks_method_name(d->runtime, call_version(task), compensation.service, compensation.method,
                          name);
    else
        runtime_outside_name(d->runtime, compensation.text, compensation.names_bytes, name);
    snprintf(d->reason, sizeof d->reason, "compensation %s: %.1000s", name,
             reason_text(MRN_CODE_UNKNOWN, compensation.message, &d->formatted));
    return "retrying";
}

/* NOLINTNEXTLINE(misc-no-recursion): at most PROBLEM_DEPTH_MAX deep */
static const char *find_problem(struct diagnosis *d, const struct maroon_task *task,
                                uint32_t depth) {
    d->call = task->id;
    if (call_is_paused(task)) {
        write_message(d->runtime, task, d->reason);
        if (d->reason[0] == '\0')
            snprintf(d->reason, sizeof d->reason, "an operator paused it");
        return "paused";
    }
    if (call_state_of(task) == CALL_PARKED) {
        snprintf(d->reason, sizeof d->reason, "the state has no room for its next step");
        return "parked";
    }
    const char *problem = external_problem(d, task);
    if (problem == NULL)
        problem = compensation_problem(d, task);
    if (problem != NULL || tasks_open_children(task) == 0 || depth == PROBLEM_DEPTH_MAX)
        return problem;
    struct stored_call_scan children;
    const struct maroon_task *child;
    stored_calls_by_parent(&children, d->runtime, task->id);
    while (problem == NULL && d->examined++ < PROBLEM_EXAMINED_MAX &&
           (child = scan_next(&children)) != NULL)
        problem = find_problem(d, child, depth + 1);
    return problem;
}

const char *stored_call_problem(const struct stored_call_scan *scan,
                                char ret_reason[STORED_CALL_TEXT_BYTES]) {
    const struct maroon_task *task = scan->row;
    struct diagnosis d;
    d.runtime = scan->table.runtime;
    d.examined = 0;
    const char *problem = find_problem(&d, task, 0);
    if (problem != NULL && d.call != task->id)
        snprintf(ret_reason, STORED_CALL_TEXT_BYTES, "child call %" PRIu64 ": %.1400s", d.call,
                 d.reason);
    else if (problem != NULL)
        memcpy(ret_reason, d.reason, sizeof d.reason);
    return problem;
}

/* ---- messages of other versions ---- */

bool stored_call_request_is_misread(const struct runtime *runtime,
                                    const struct schema_method *method, const void *request,
                                    size_t length_bytes) {
    const struct schema_method *active =
        tasks_method_of(runtime, 0, wire_name_id(method->service, strlen(method->service)),
                        wire_name_id(method->name, strlen(method->name)));
    return active != NULL && active != method &&
           history_misread_field(method->request, active->request,
                                 bytes_of(request, length_bytes)) != NULL;
}

bool stored_call_response_is_misread(const struct runtime *runtime, uint64_t id,
                                     const void *response, size_t length_bytes) {
    struct maroon_task task;
    if (!tasks_read(runtime, id, &task))
        return false;

    const struct schema_method *own =
        tasks_method_in(tasks_schema_of(runtime, &task), task.service, task.method);
    const struct schema_method *active = tasks_method_of(runtime, 0, task.service, task.method);
    return own != NULL && active != NULL && active != own &&
           history_misread_field(own->response, active->response,
                                 bytes_of(response, length_bytes)) != NULL;
}
