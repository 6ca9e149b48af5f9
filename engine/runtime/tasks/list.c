/* What maroon.v1.Tasks says of durable calls. */
#include <stdio.h>
#include <string.h>

#include "proto/caller.h"
#include "proto/date.h"
#include "runtime/exec/failure_body.h"
#include "runtime/exec/module.h"
#include "runtime/exec/read.h"
#include "runtime/tables/key_text.h"
#include "runtime/tasks/callers.h"
#include "runtime/tasks/children.h"
#include "runtime/tasks/finished.h"
#include "runtime/tasks/observe.h"
#include "runtime/tasks/queues/queues.h"
#include "runtime/tasks/repair/blocked.h"
#include "runtime/tasks/repair/checkpoints.h"
#include "runtime/tasks/repair/history.h"
#include "runtime/tasks/repair/repair.h"
#include "runtime/tasks/restored.h"
#include "runtime/tasks/tasks.h"
#include "schema/clock.h"
#include "schema/queue.h"

#define LOOKED_AT_MAX 2000 /* calls for one page */

static struct runtime *runtime_here(void) {
    return module_current->context->runtime;
}

/* ---- names ---- */

void tasks_method_name(const struct runtime *runtime, uint32_t code, uint32_t service,
                       uint32_t method, char ret_name[200]) {
    const struct schema_method *found = tasks_method_of(runtime, code, service, method);
    if (found != NULL)
        snprintf(ret_name, 200, TASKS_NAME_FORMAT, found->service, found->name);
    else
        snprintf(ret_name, 200, "%08x/%08x", service, method);
}

void runtime_outside_name(const struct runtime *runtime, uint64_t text, uint32_t names_bytes,
                          char ret_name[RUNTIME_OUTSIDE_NAME_BYTES]) {
    memset(ret_name, 0, RUNTIME_OUTSIDE_NAME_BYTES);
    pieces_read(runtime, text, PIECE_ASK, 0, ret_name,
                names_bytes < RUNTIME_OUTSIDE_NAME_BYTES ? names_bytes
                                                         : RUNTIME_OUTSIDE_NAME_BYTES - 1);
    if (strlen(ret_name) + 1 < names_bytes)
        ret_name[strlen(ret_name)] = '/';
}

static void time_text(uint64_t time_us, char text[64]) {
    uint32_t seconds = (uint32_t)(time_us / 1000000 % 86400);
    struct date date = date_from_days((int64_t)(time_us / 1000000 / 86400 % 3000000));
    snprintf(text, 64, "%04u-%02u-%02u %02u:%02u:%02u", date.year, date.month, date.day,
             seconds / 3600, seconds / 60 % 60, seconds % 60);
}

/* ---- on what it waits ---- */

/* Which keys of rows and queues a text shows. */
enum shown_keys { KEYS_ALL, KEYS_UNLESS_SECRET, KEYS_NONE };

static void watch_text(const struct maroon_task *task, const struct maroon_watch *watch,
                       enum shown_keys shown, char *text, size_t room_bytes) {
    struct method_entry method;
    uint64_t key[KEY_WORDS];
    char name[100];
    memcpy(key, watch->key, sizeof watch->key);
    if (!tasks_method(runtime_here(), task, &method) ||
        watch->table >= method.application->schema->table_count)
        return;
    const struct schema_table *table = &method.application->schema->tables[watch->table];
    if (table->key_bytes <= sizeof watch->key)
        schema_key_text(table, key, name, sizeof name);
    else /* a longer key is stored as text */
        (void)tasks_copy_message(name, sizeof name, watch->key, watch->key_bytes);
    if (shown != KEYS_ALL && runtime_row_key_is_secret(table))
        snprintf(name, sizeof name, SECRETS_HIDDEN);
    snprintf(text, room_bytes, shown == KEYS_NONE ? "%.50s" : "%.50s %s",
             schema_table_name(method.application->schema, table), name);
}

static void queue_text(const struct runtime *runtime, const struct maroon_task *task,
                       enum shown_keys shown, char text[160]) {
    tasks_queue_text(runtime, task->id, text);
    if (*text == '\0' || shown == KEYS_ALL)
        return;
    const struct schema_method *method =
        tasks_method_of(runtime, call_version(task), task->service, task->method);
    const struct schema_field *key =
        method != NULL && method->queue != NULL ? method->queue->key : NULL;
    if (shown == KEYS_NONE || (key != NULL && secrets_is_name(key->name)))
        snprintf(text, 160, "queue");
}

static void waits_text(const struct runtime *runtime, const struct maroon_task *task, uint64_t turn,
                       enum shown_keys shown, char text[200]) {
    char until[64] = "";
    struct maroon_watch watch;
    enum turn_kind kind = turn_kind(turn);
    if (turn_is_parked(turn)) {
        snprintf(text, 200, "room (parked)");
        return;
    }
    if (call_has_held_failure(runtime, task)) {
        snprintf(text, 200, "reconciliation (held)");
        return;
    }
    if (turn != TURN_NEVER && kind == TURN_TIME)
        time_text(turn_at(turn), until);
    if (turn != TURN_NEVER && kind == TURN_SERVICE)
        time_text(turn_at(turn) + tasks_head(runtime)->leaped_us, until);
    text[0] = '\0';
    queue_text(runtime, task, shown, text);
    if (kind == TURN_WOKEN && *text == '\0')
        snprintf(text, 200, "its turn");
    if (task->watches > 0 && maroon_watch_get(task->first_watch, &watch))
        watch_text(task, &watch, shown, text, 160);
    else if (task->asks > 0 || tasks_is_compensating(task))
        tasks_externals_text(runtime, task, text);
    if (*text == '\0')
        tasks_children_text(runtime, task, text);
    if (task->watches > 1)
        snprintf(text + strlen(text), 40, " and %u more", task->watches - 1);
    if (*until != '\0')
        snprintf(text + strlen(text), 200 - strlen(text), "%suntil %s", *text != '\0' ? ", " : "",
                 until);
}

void tasks_waits_text(const struct runtime *runtime, const struct maroon_task *task,
                      char text[200]) {
    waits_text(runtime, task, task->turn, KEYS_UNLESS_SECRET, text);
}

/* ---- one call ---- */

static uint64_t version_of(const struct runtime *runtime, uint32_t code) {
    return code != 0 ? runtime_version_record(runtime, code - 1)->version : 0;
}

/* A key may identify another user, so a client sees none. A transaction keeps an undo log; only the
 * system sends one that lists calls, and its result is hashed, so masking must not change it. */
static enum shown_keys keys_for_reader(const struct runtime *runtime) {
    const struct mrn_context *context = &runtime->context;
    if (runtime->state.undo_on && !context->local_read)
        return KEYS_ALL;
    const bool is_operator =
        context->local_read ||
        caller_has_role(context->caller, context->caller_bytes, CALLER_ROLE_OPERATOR);
    return is_operator ? KEYS_UNLESS_SECRET : KEYS_NONE;
}

static void write_line(const struct runtime *runtime, const struct maroon_task *task,
                       enum shown_keys shown, struct maroon_task_line *line) {
    const struct maroon_held held = call_unpaused(runtime, task);
    line->id = task->id;
    line->stage = (enum maroon_stage)task->stage;
    line->begun_us = task->begun_us;
    line->changed_us = task->changed_us;
    line->version = version_of(runtime, call_version(task));
    line->steps = task->steps;
    line->restored = runtime_has(runtime, FEATURE_MARKED_CALLS) &&
                     call_state_of(task) != CALL_ENDED && tasks_holds_writes(runtime, task);
    tasks_method_name(runtime, call_version(task), task->service, task->method, line->method);
    if (call_has_ended(task)) {
        line->code = task->result;
        if (task->asks > 0 && runtime_has(runtime, FEATURE_SETTLED_CHILDREN))
            tasks_externals_text(runtime, task, line->waits_for);
        if (tasks_queue_holds_slot(runtime, task->id))
            tasks_queue_descendant_text(runtime, task->id, line->waits_for);
        return;
    }
    char text[200]; /* keys in it may be cut */
    waits_text(runtime, task, held.turn, shown, text);
    line->repair = runtime->context.local_read ? tasks_repair_advice(runtime_here(), task)
                                               : tasks_repair_verdict(runtime, task);
    line->blocked = call_state_of(task) == CALL_BLOCKED && line->repair != MAROON_REPAIR_NONE;
    if (line->blocked) {
        line->retried =
            tasks_retried_fault(runtime, task) != 0 && !call_get(task, CALL_IS_ALSO_PAUSED);
        pieces_read(runtime, task->id, PIECE_BLOCKED, 0, text, sizeof text - 1);
        text[sizeof text - 1] = '\0';
    }
    (void)tasks_copy_message(line->waits_for, sizeof line->waits_for, text, strlen(text));
}

void tasks_line_of(const struct runtime *runtime, const struct maroon_task *task,
                   struct maroon_task_line *line) {
    write_line(runtime, task, KEYS_UNLESS_SECRET, line);
}

void tasks_describe_owner(const struct runtime *runtime, const struct maroon_outside *row,
                          struct maroon_ask *external) {
    struct maroon_task task;
    struct pin pin;
    if (tasks_is_legacy(runtime) ||
        external->request_bytes + TASKS_BESIDE_PART_BYTES > runtime->config.max_result_bytes)
        return;
    if (tasks_pin_read(runtime, external_label(row), &pin) && pin.code != 0) {
        /* Any method of the pinned version tells the gateway which application is meant. */
        const struct schema_method *method = runtime->deployment->codes[pin.code - 1]->methods;
        snprintf(external->task_method, sizeof external->task_method, TASKS_NAME_FORMAT,
                 method->service, method->name);
        external->task_version = version_of(runtime, (uint32_t)pin.code);
        return;
    }
    if (!tasks_read(runtime, external->task, &task) || call_has_ended(&task) ||
        !tasks_is_visible(runtime, &task))
        return;
    external->task_version = version_of(runtime, call_version(&task));
    tasks_method_name(runtime, call_version(&task), task.service, task.method,
                      external->task_method);
}

static bool is_call(const struct maroon_task *task) {
    return call_state_of(task) != CALL_SCHEDULE;
}

/* For a failure that has been read into `response`. Only a long one stays there. */
static void split_failure(struct maroon_task_state *state, uint32_t length_bytes) {
    if (length_bytes <= TASKS_MESSAGE_MAX_BYTES) {
        memcpy(state->message, state->response, length_bytes);
        return;
    }
    state->response_bytes = length_bytes;
    memcpy(state->message, state->response + length_bytes - TASKS_MESSAGE_MAX_BYTES,
           TASKS_MESSAGE_MAX_BYTES);
    failure_body_trim(state->message);
}

static uint32_t failure_bytes(uint32_t stored_bytes) {
    static_assert(MRN_FAILURE_MAX_BYTES <= PARTS_PART_BYTES, "a failure fits in a TaskState");
    return stored_bytes < MRN_FAILURE_MAX_BYTES ? stored_bytes : MRN_FAILURE_MAX_BYTES;
}

/* The call's row has been deleted, but its key may still be stored. */
static void look_at_key(const struct runtime *runtime, struct maroon_task_state *response) {
    struct stored_key key;
    if (!runtime_key_store_find_call(runtime, response->id, &key))
        return;
    response->has_caller = key.caller != 0;
    response->withheld = !tasks_key_is_visible(runtime, &key);
    if (response->withheld)
        return;
    response->stage = MAROON_STAGE_ENDED;
    response->method_key = key.method_key;
    response->begun_us = key.call.begun_us;
    response->changed_us = key.call.ended_us;
    response->code = key.code;
    if (key.code != MRN_CODE_OK) {
        runtime_key_store_read(runtime, &key, 0, response->response,
                               failure_bytes(key.length_bytes));
        split_failure(response, failure_bytes(key.length_bytes));
    } else if (key.length_bytes > tasks_part_bytes(runtime)) {
        response->stage = MAROON_STAGE_WAITING; /* as in tasks_look */
        response->long_response_bytes = key.length_bytes;
    } else {
        response->response_bytes = key.length_bytes;
        runtime_key_store_read(runtime, &key, 0, response->response, key.length_bytes);
    }
}

enum mrn_code tasks_look(const struct maroon_task_key *request,
                         struct maroon_task_state *response) {
    struct runtime *runtime = runtime_here();
    struct maroon_task task;
    response->id = request->id;
    if (!maroon_task_get(request->id, &task) || !is_call(&task)) {
        look_at_key(runtime, response);
        return tasks_key_read_code(runtime, MRN_CODE_OK);
    }
    if (tasks_caller_bytes(&task) > 0) {
        response->has_caller = true;
        response->withheld = !tasks_is_visible(runtime, &task);
        if (response->withheld)
            return MRN_CODE_OK;
    }
    response->stage = (enum maroon_stage)task.stage;
    response->method_key = wire_method_key(task.service, task.method);
    response->begun_us = task.begun_us;
    response->changed_us = task.changed_us;
    if (!call_has_ended(&task))
        return MRN_CODE_OK;
    response->code = task.result;
    if (task.result != MRN_CODE_OK) {
        pieces_read(runtime, task.id, PIECE_TASK, 0, response->response,
                    failure_bytes(task.saved_bytes));
        split_failure(response, failure_bytes(task.saved_bytes));
        return MRN_CODE_OK;
    }
    if (task.saved_bytes > tasks_part_bytes(runtime)) {
        response->stage = MAROON_STAGE_WAITING; /* for gateways that cannot read it */
        response->long_response_bytes = task.saved_bytes;
        return MRN_CODE_OK;
    }
    response->response_bytes = task.saved_bytes;
    pieces_read(runtime, task.id, PIECE_TASK, 0, response->response, response->response_bytes);
    return MRN_CODE_OK;
}

/* External calls that a method did not wait for can outlive the record of its call. */
static bool show_forgotten(uint64_t id, struct maroon_task_facts *response) {
    if (tasks_is_legacy_call())
        return false;
    response->has_line = true;
    response->line.id = id;
    tasks_externals_show(&(struct maroon_task){.id = id}, response);
    return response->asks_count > 0;
}

enum mrn_code tasks_show(const struct maroon_task_key *request,
                         struct maroon_task_facts *response) {
    struct maroon_task task;
    bool stored = maroon_task_get(request->id, &task) && is_call(&task);
    if (!stored && show_forgotten(request->id, response))
        return MRN_CODE_OK;
    if (!stored || !tasks_is_visible(runtime_here(), &task))
        return mrn_fail(module_current->context, MRN_CODE_NOT_FOUND,
                        "there is no such call, or its end is no longer remembered");
    response->has_line = true;
    write_line(runtime_here(), &task, keys_for_reader(runtime_here()), &response->line);
    response->saved_bytes = task.saved_bytes;
    if (tasks_caller_bytes(&task) > 0)
        tasks_caller_id(runtime_here(), &task, response->caller);
    response->late = task.late;
    response->skipped = tally_get(&task, TALLY_SKIPPED);
    response->history_bytes = history_bytes(&task);
    response->history_dropped = history_is_dropped(&task);
    response->undo_total = task.undos;
    if (call_has_ended(&task) && task.result != MRN_CODE_OK)
        tasks_finished_message(runtime_here(), &task, response->message);
    tasks_blocked_reason(runtime_here(), &task, response->message);
    tasks_compensations_show(&task, response);
    tasks_externals_show(&task, response);
    tasks_children_show(runtime_here(), &task, response);
    return MRN_CODE_OK;
}

/* ---- many ---- */

/* A call that has ended is listed for as long as it keeps others out of its slot. */
static bool is_listed(const struct runtime *runtime, const struct maroon_list_request *request,
                      const struct maroon_task *task) {
    if (request->dry_run || !call_has_ended(task) || !tasks_queue_holds_slot(runtime, task->id))
        return tasks_fits(runtime, request, task);

    struct maroon_list_request with_ended = *request;
    with_ended.ended = true;
    return tasks_fits(runtime, &with_ended, task);
}

enum mrn_code tasks_list(const struct maroon_list_request *request,
                         struct maroon_list_response *response) {
    struct runtime *runtime = runtime_here();
    struct maroon_task_scan scan = maroon_task_all_from(request->after + 1);
    struct maroon_task task;
    response->count = tasks_head(runtime)->living;
    if (request->method[0] != '\0')
        tasks_selector_check(runtime, request->method, response);

    const bool is_local = module_current->context->local_read;
    uint64_t work = 0;
    for (uint32_t i = 0; maroon_task_next(&scan, &task); i++) {
        const uint32_t room = sizeof response->tasks / sizeof response->tasks[0];
        if (is_local && request->single && task.id != request->after + 1)
            break;
        if (i == LOOKED_AT_MAX || response->tasks_count == room || work >= REPAIR_BATCH_WORK) {
            response->after = task.id - 1;
            break;
        }
        if (!is_listed(runtime, request, &task) || !tasks_is_visible(runtime, &task))
            continue;

        struct maroon_task_line *line = &response->tasks[response->tasks_count++];
        write_line(runtime, &task, keys_for_reader(runtime), line);
        if (is_local && request->dry_run)
            work += tasks_repair_preview(runtime, &task, line);
    }
    return MRN_CODE_OK;
}
