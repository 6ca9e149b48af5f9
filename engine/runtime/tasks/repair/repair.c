#include "runtime/tasks/repair/repair.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/mutant.h"
#include "runtime/exec/module.h"
#include "runtime/replay.h"
#include "runtime/tasks/children.h"
#include "runtime/tasks/cleanup.h"
#include "runtime/tasks/ids.h"
#include "runtime/tasks/observe.h"
#include "runtime/tasks/repair/adoption.h"
#include "runtime/tasks/repair/blocked.h"
#include "runtime/tasks/repair/checkpoints.h"
#include "runtime/tasks/repair/copies.h"
#include "runtime/tasks/repair/misread.h"

/* A batch ends when it has read or written about this many rows, which takes a few milliseconds. */
#define BATCH_ROWS 4000
#define ROWS_PER_CALL 10

/* Whether the call's next step runs in the active version. */
static bool is_current(const struct runtime *runtime, const struct maroon_task *task) {
    struct maroon_child link;
    if (task->saved_bytes == 0 &&
        (tasks_has_checkpoint(task) || !tasks_child_link(runtime, task->id, &link)))
        return true;
    return call_version(task) == 0 ||
           runtime_version_record(runtime, call_version(task) - 1)->status ==
               RUNTIME_VERSION_ACTIVE;
}

/* Below level 10, a repair also ends an operator's pause. */
static bool ends_any_pause(const struct runtime *runtime, const struct maroon_task *task) {
    return call_is_paused(task) &&
           (!runtime_has(runtime, FEATURE_DECISIONS) || MUTANT(saga_repair_ends_pause));
}

/* Returns the active version's method for the call's start or checkpoint, or NULL. */
static const struct method_entry *own_target(const struct runtime *runtime,
                                             const struct maroon_task *task) {
    const struct checkpoint checkpoint = tasks_checkpoint_of(runtime, task);
    return tasks_target(runtime, task, checkpoint.service, checkpoint.method);
}

static bool is_unchanged(const struct row_application *version, const struct history_entry *watch) {
    const struct row_table *table = tasks_table_with_id(version, watch->subject);
    uint64_t key[ROW_WORDS], stored[ROW_WORDS];
    if (table == NULL || !history_decode_stored_key(table, watch->input, key))
        return false;
    (void)runtime_generations_read(&table->rows, key, stored);
    return module_change_of(table->schema, stored) == watch->argument;
}

/* A restart would watch the rows as they are now, and so miss a change that has woken the call. */
static bool may_miss_change(const struct runtime *runtime, const struct maroon_task *task) {
    /* A restartable call has made no calls, so only watches have taken places. */
    if (task->saved_bytes == 0 || task->places <= tasks_checkpoint_of(runtime, task).inherited ||
        !runtime_has(runtime, FEATURE_DECISIONS) || MUTANT(workflow_repair_repeats_work))
        return false;
    const struct method_entry *target = own_target(runtime, task);
    if (history_bytes(task) == 0 || target == NULL)
        return true;

    const uint64_t mark = module_scratch_mark();
    const struct history_list history = history_load(runtime, task);
    bool has_changed = history.count == 0;
    for (uint32_t i = 0; i < history.count && !has_changed; i++)
        has_changed = history.entries[i].kind == HISTORY_WATCH &&
                      !is_unchanged(target->application, &history.entries[i]);
    module_scratch_release(mark);
    return has_changed;
}

static enum maroon_repair restart_verdict(const struct runtime *runtime,
                                          const struct maroon_task *task) {
    if (task->saved_bytes > 0 && !call_get(task, CALL_IS_RESTARTABLE) &&
        !MUTANT(workflow_repair_repeats_work))
        return tasks_pauses_on_bugs(runtime, tasks_schema_of(runtime, task))
                   ? MAROON_REPAIR_COMMITTED
                   : MAROON_REPAIR_LEGACY;
    if (may_miss_change(runtime, task))
        return MAROON_REPAIR_WATCHED;
    return own_target(runtime, task) != NULL ? MAROON_REPAIR_POSSIBLE : MAROON_REPAIR_NO_TARGET;
}

enum maroon_repair tasks_repair_verdict(const struct runtime *runtime,
                                        const struct maroon_task *task) {
    if (!runtime_has(runtime, FEATURE_REPAIR) || tasks_is_legacy(runtime) || call_has_ended(task) ||
        call_state_of(task) == CALL_SCHEDULE)
        return MAROON_REPAIR_NONE;
    if (tasks_is_ending(task))
        return MAROON_REPAIR_ENDING;
    if (call_state_of(task) != CALL_BLOCKED && !ends_any_pause(runtime, task) &&
        is_current(runtime, task))
        return MAROON_REPAIR_CURRENT;

    const enum maroon_repair verdict = restart_verdict(runtime, task);
    if (verdict != MAROON_REPAIR_COMMITTED && verdict != MAROON_REPAIR_WATCHED)
        return verdict;
    if (history_bytes(task) == 0)
        return history_is_dropped(task) ? MAROON_REPAIR_DROPPED : verdict;
    if (is_current(runtime, task))
        return MAROON_REPAIR_UNFIXED;
    return own_target(runtime, task) != NULL ? MAROON_REPAIR_RECORDED : MAROON_REPAIR_NO_TARGET;
}

/* ---- moving ---- */

/* Its history and memory are in scratch memory. */
struct attempt {
    const struct method_entry *target;
    struct history_list history;
    struct playback_result played;
};

/* The fields of a call's request that have a value, and that the active version lacks or would misread; or NULL. */
struct request_changes {
    const struct schema_field *lost, *misread;
};

static struct request_changes compare_requests(struct runtime *runtime,
                                               const struct maroon_task *task) {
    struct method_entry own;
    if (!runtime_has(runtime, FEATURE_HISTORIES) || is_current(runtime, task) ||
        !tasks_method(runtime, task, &own))
        return (struct request_changes){0};

    uint8_t *bytes = module_scratch(task->request_bytes + 1);
    pieces_read(runtime, task->id, PIECE_TASK, 0, bytes, task->request_bytes);
    const struct bytes request = bytes_of(bytes, task->request_bytes);
    const struct schema_message *next = own_target(runtime, task)->schema->request;
    return (struct request_changes){history_misfit(own.schema->request, next, request),
                                    history_misread_field(own.schema->request, next, request)};
}

/* Returns false, with the difference, unless the active version reads the call's stored messages. */
static bool keeps_request(struct runtime *runtime, const struct maroon_task *task,
                          char ret_difference[PLAYBACK_TEXT_BYTES]) {
    const struct method_entry *target = own_target(runtime, task);
    const struct schema_field *lost = compare_requests(runtime, task).lost;
    const struct schema_field *request = misread_request(runtime, task, target);
    const struct schema_field *response = misread_response(task, target);
    if (lost != NULL)
        snprintf(ret_difference, PLAYBACK_TEXT_BYTES,
                 "its request has a value in %.60s, which the active version lacks", lost->name);
    else if (request != NULL)
        snprintf(ret_difference, PLAYBACK_TEXT_BYTES,
                 "its request has a value in %.60s, which " MISREAD_TEXT, request->name);
    else if (response != NULL)
        snprintf(ret_difference, PLAYBACK_TEXT_BYTES, "a response's field %.60s " MISREAD_TEXT,
                 response->name);
    return ret_difference[0] == '\0';
}

static bool has_misread_row(const struct runtime *runtime, const struct maroon_task *task) {
    const struct row_application *version = own_target(runtime, task)->application;
    struct history_entry entry;
    for (struct bytes history = history_read(runtime, task); history_next(&history, &entry);) {
        const struct row_table *table =
            history_has_row(&entry) ? tasks_table_with_id(version, entry.subject) : NULL;
        if (table != NULL && table->code != NULL &&
            history_recoded_field(table->schema->message, table->code->message, entry.output) !=
                NULL)
            return true;
    }
    return false;
}

enum maroon_repair tasks_repair_advice(struct runtime *runtime, const struct maroon_task *task) {
    const enum maroon_repair verdict = tasks_repair_verdict(runtime, task);
    const bool may_repair = verdict == MAROON_REPAIR_RECORDED || verdict == MAROON_REPAIR_POSSIBLE;
    if (!may_repair || runtime_has(runtime, FEATURE_EXACT_HISTORIES) || is_current(runtime, task))
        return verdict;

    const uint64_t mark = module_scratch_mark();
    const bool is_misread =
        compare_requests(runtime, task).misread != NULL || has_misread_row(runtime, task);
    module_scratch_release(mark);
    return is_misread ? MAROON_REPAIR_MISREAD : verdict;
}

/* Returns the final verdict, which is never REPAIR_RECORDED. */
static enum maroon_repair try_move(struct runtime *runtime, const struct maroon_task *task,
                                   struct attempt *ret_attempt) {
    const enum maroon_repair verdict = tasks_repair_verdict(runtime, task);
    const bool may_move = verdict == MAROON_REPAIR_RECORDED ||
                          (verdict == MAROON_REPAIR_POSSIBLE && history_bytes(task) > 0 &&
                           !is_current(runtime, task));
    struct playback_result *played = &ret_attempt->played;
    struct method_entry own;
    *ret_attempt = (struct attempt){0};
    if ((may_move || verdict == MAROON_REPAIR_POSSIBLE) &&
        !keeps_request(runtime, task, played->difference))
        return MAROON_REPAIR_DIFFERS;

    if (may_move && tasks_method(runtime, task, &own)) {
        ret_attempt->target = own_target(runtime, task);
        ret_attempt->history = history_load(runtime, task);
        const struct schema_method *method = ret_attempt->target->schema;
        if (!method->durable || ret_attempt->target->application->schema->semantics < 2)
            snprintf(played->difference, sizeof played->difference, "the active version lacks %s",
                     method->durable ? "(maroon.semantics) = 2" : "(maroon.durable) on its method");
        else if (playback_run(task, ret_attempt->history, &own, ret_attempt->target, played) &&
                 !adoption_fits(runtime, task, played))
            snprintf(played->difference, sizeof played->difference,
                     "the state has no room for the move; raise state-bytes");
        if (played->difference[0] == '\0')
            return MAROON_REPAIR_MOVES;
    }
    return verdict == MAROON_REPAIR_RECORDED ? MAROON_REPAIR_DIFFERS : verdict;
}

uint64_t tasks_repair_preview(struct runtime *runtime, const struct maroon_task *task,
                              struct maroon_task_line *line) {
    const uint64_t mark = module_scratch_mark();
    struct attempt attempt = {0};
    if (line->repair != MAROON_REPAIR_MISREAD)
        line->repair = try_move(runtime, task, &attempt);
    snprintf(line->waits_for, sizeof line->waits_for, "%s", attempt.played.difference);
    module_scratch_release(mark);
    return attempt.played.work;
}

/* The active version may see a change for which the call's own was not woken. */
static void wake_for_invisible_change(struct runtime *runtime, struct maroon_task *task) {
    for (uint32_t i = 0; i < task->watches && !tasks_woken(task); i++) {
        struct maroon_watch watch;
        (void)maroon_watch_get(task->first_watch + i, &watch);
        if (copies_change_is_invisible(runtime, task, watch.place))
            call_wake(runtime, task, watch.place);
    }
}

/* The step that has blocked the call runs again, with the event that woke it. If that was a fault which is being
 * retried, the response unblocks the call. */
static void move(struct runtime *runtime, struct maroon_task *task, const struct attempt *attempt) {
    wake_for_invisible_change(runtime, task);
    adoption_apply(runtime, task, attempt->history, attempt->target, &attempt->played);
    if (call_state_of(task) == CALL_BLOCKED && tasks_retried_fault(runtime, task) == 0)
        call_unblock(runtime, task);
    else
        tasks_store(runtime, task);
}

static_assert(RUNTIME_OPERATOR_REPAIR == MAROON_CHANGE_REPAIR, "observers lack tasks.proto");

struct replayed_move {
    uint64_t id, first_version, begun_us;
    const char *application;
    bool stays;
};

static void move_replayed(void *user) {
    struct replayed_move *wanted = user;
    struct runtime *runtime = module_current->runtime;
    struct maroon_task task;
    struct runtime_version code;
    struct attempt attempt;
    if (!maroon_task_get(wanted->id, &task) || call_has_ended(&task) || tasks_is_ending(&task) ||
        is_current(runtime, &task) ||
        !runtime_version_at(runtime, call_version(&task) - 1, &code) ||
        strcmp(code.application, wanted->application) != 0)
        return;

    wanted->begun_us = task.begun_us;
    wanted->stays = true;
    if (code.version < wanted->first_version || call_state_of(&task) == CALL_BLOCKED ||
        !runtime_deployment_ready(runtime) ||
        try_move(runtime, &task, &attempt) != MAROON_REPAIR_MOVES)
        return;
    move(runtime, &task, &attempt);
    wanted->stays = false;
}

bool runtime_replay_move(struct runtime *runtime, uint64_t id, const char *application,
                         uint64_t first_version, uint64_t *ret_begun_us) {
    struct replayed_move wanted = {
        .id = id, .first_version = first_version, .application = application};
    const struct runtime_observer *observer = runtime->observer;
    runtime->observer = NULL;
    runtime_scratch_release(&runtime->context, 0);
    (void)tasks_try(runtime, move_replayed, &wanted);
    runtime->observer = observer;
    *ret_begun_us = wanted.begun_us;
    return !wanted.stays;
}

/* ---- restarting ---- */

/* A call without saved memory keeps its turn, which may be a delayed start. */
static void restart(struct runtime *runtime, struct maroon_task *task,
                    const struct method_entry *target,
                    const struct maroon_change_request *request) {
    const bool started = task->saved_bytes > 0;
    if (ends_any_pause(runtime, task))
        call_resume(runtime, task);
    else if (call_state_of(task) == CALL_BLOCKED)
        call_unblock(runtime, task);
    tasks_unwatch(task);
    pieces_cut(task->id, PIECE_TASK, task->request_bytes + task->saved_bytes, task->request_bytes);
    task->saved_bytes = 0;
    tasks_checkpoint(runtime, task, (uint32_t)(target->ids >> 32), (uint32_t)target->ids,
                     request->step != 0 ? CHECKPOINT_FORCED : CHECKPOINT_REPEATED);
    if (request->step != 0 && request->has_resolution)
        tasks_checkpoint_request(task, request->resolution.response,
                                 request->resolution.response_bytes);
    tasks_change_version(runtime, task, target->application->code);
    tasks_reserve(runtime, task, pieces_room(TASKS_MESSAGE_MAX_BYTES) + tasks_externals_room(task));
    task->changed_us = region(runtime)->logical_time_us;
    if (started)
        call_wake(runtime, task, 0);
    else
        tasks_store(runtime, task);
}

static void refuse_target(const struct maroon_task *task, const struct schema_field *field,
                          const char *where, const char *fix) {
    char message[TASKS_MESSAGE_MAX_BYTES];
    snprintf(message, sizeof message,
             "call %" PRIu64 " cannot continue with that method, which has another type for the "
             "field %.60s %s; %s",
             task->id, field->name, where, fix);
    module_stop(MRN_CODE_FAILED_PRECONDITION, message);
}

/* Returns the method that an operator has named, or NULL if the call is to be skipped. */
static const struct method_entry *named_target(struct runtime *runtime,
                                               const struct maroon_task *task,
                                               const struct maroon_change_request *request) {
    const uint64_t named = request->step;
    if (!call_is_paused(task) || tasks_is_ending(task))
        return NULL;
    const struct method_entry *target =
        tasks_target(runtime, task, (uint32_t)(named >> 32), (uint32_t)named);
    if (target == NULL || !target->schema->durable)
        module_stop_reason(REASON_REPAIR_TARGET, NULL, "%" PRIu64, task->id);

    const struct schema_field *response = misread_response(task, target);
    if (response != NULL)
        refuse_target(task, response, "of a response", "give the field its old type");
    const struct schema_field *kept =
        request->has_resolution ? NULL : misread_request(runtime, task, target);
    if (kept != NULL)
        refuse_target(task, kept, "of its request", "pass --request");
    return target;
}

/* ---- batches ---- */

struct batch {
    const struct maroon_change_request *request;
    struct maroon_change_response *response;
};

/* Returns about how many rows it has written, or their equivalent in work. */
static uint64_t repair(const struct batch *batch, struct maroon_task *task) {
    struct runtime *runtime = module_current->runtime;
    const uint64_t named = batch->request->step, mark = module_scratch_mark();
    struct attempt attempt = {0};
    const enum maroon_repair verdict =
        named == 0 ? try_move(runtime, task, &attempt) : MAROON_REPAIR_NONE;
    const struct method_entry *target = named != 0 ? named_target(runtime, task, batch->request)
                                        : verdict == MAROON_REPAIR_POSSIBLE
                                            ? own_target(runtime, task)
                                            : NULL;
    uint64_t rows = attempt.played.work * BATCH_ROWS / REPAIR_BATCH_WORK;
    if (verdict == MAROON_REPAIR_MOVES || target != NULL) {
        rows += ROWS_PER_CALL +
                pieces_room(task->request_bytes + task->saved_bytes) / pieces_room(1) +
                task->watches + 3 * (task->asks + task->undos + tasks_open_children(task));
        if (target != NULL)
            restart(runtime, task, target, batch->request);
        else
            move(runtime, task, &attempt);
        batch->response->count++;
        tasks_observe(runtime, (struct runtime_event){.kind = RUNTIME_EVENT_OPERATOR,
                                                      .call = task->id,
                                                      .number = MAROON_CHANGE_REPAIR});
    }
    module_scratch_release(mark);
    return rows;
}

static void run_batch(void *user) {
    const struct batch *batch = user;
    const struct maroon_change_request *request = batch->request;
    struct maroon_task task;
    if (request->id != 0) {
        if (!maroon_task_get(request->id, &task) || call_state_of(&task) == CALL_SCHEDULE)
            module_stop(MRN_CODE_NOT_FOUND,
                        "there is no such call, or its end is no longer remembered");
        (void)repair(batch, &task);
        return;
    }
    struct tasks_walk walk = tasks_walk_from(module_current->runtime, request->which.after + 1);
    for (uint64_t rows = 0; tasks_walk_next(&walk, &task); rows += 4) {
        if (rows >= BATCH_ROWS) {
            batch->response->after = task.id - 1;
            return;
        }
        if (tasks_fits(module_current->runtime, &request->which, &task))
            rows += repair(batch, &task);
    }
}

/* One large call can exceed what a method may write, so the batch runs as the system. */
enum mrn_code tasks_repair(const struct maroon_change_request *request,
                           struct maroon_change_response *response) {
    struct batch batch = {request, response};
    return module_system(module_current->context, run_batch, &batch);
}
