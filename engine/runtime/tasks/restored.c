#include "runtime/tasks/restored.h"

#include <inttypes.h>
#include <string.h>

#include "common/mutant.h"
#include "runtime/exec/module.h"
#include "runtime/tasks/cleanup.h"
#include "runtime/tasks/ids.h"
#include "runtime/tasks/legacy/restored_legacy.h"
#include "runtime/tasks/observe.h"

#define ORIGIN_SELF UINT64_MAX /* a scheduled run is its own origin */
#define ERAS 1023
#define BATCH_ROWS 1000

/* In tasks_head.restores, beside their number: the last restore follows the rule of level 10. */
#define RESTORES_MARK_ALL (UINT64_C(1) << 63)

/* ---- the cluster ---- */

static uint64_t cluster_of(const struct wire_hash *genesis_hash) {
    uint64_t cluster;
    memcpy(&cluster, genesis_hash->bytes, sizeof cluster);
    return cluster;
}

/* Below level 10 the state lacks it, so a program that replays epochs needs the nodes' genesis hash. */
uint64_t tasks_cluster(const struct runtime *runtime) {
    const uint64_t stored = region(runtime)->cluster;
    return stored != 0 ? stored : cluster_of(&runtime->config.genesis_hash);
}

void tasks_cluster_store(struct runtime *runtime) {
    if (runtime_has(runtime, FEATURE_MARKED_CALLS))
        region_change(runtime)->cluster = cluster_of(&runtime->config.genesis_hash);
}

/* ---- eras ---- */

static bool marks_all(const struct runtime *runtime) {
    return tasks_head(runtime)->restores & RESTORES_MARK_ALL;
}

uint32_t tasks_era(const struct runtime *runtime) {
    return (uint32_t)tasks_head(runtime)->restores % ERAS + 1;
}

void tasks_mark_all(struct runtime *runtime) {
    if (!tasks_reconciles(runtime))
        return;
    struct tasks_head *head = &runtime_catalogue_change(runtime)->tasks;
    head->restores++;
    head->restores |= runtime_has(runtime, FEATURE_MARKED_CALLS) ? RESTORES_MARK_ALL : 0;
    head->resumed_us = UINT64_MAX;
}

void tasks_marks_adopt(struct runtime *runtime) {
    tasks_cluster_store(runtime);
    if (tasks_head(runtime)->resumed_us == UINT64_MAX)
        runtime_catalogue_change(runtime)->tasks.restores |= RESTORES_MARK_ALL;
    else if (tasks_legacy_restore_is_pending(runtime))
        tasks_mark_all(runtime);
}

/* ---- calls ---- */

/* Reconciling all calls clears resumed_us. Until then, even a schedule that is deployed later is marked, because
 * it works on rows that have gone back in time. */
static bool is_marked_schedule(const struct runtime *runtime, const struct maroon_task *task) {
    if (!marks_all(runtime))
        return tasks_legacy_run_is_overdue(runtime, task);
    return tasks_head(runtime)->resumed_us != 0 && call_get(task, CALL_ERA) != tasks_era(runtime);
}

uint64_t tasks_origin(const struct runtime *runtime, const struct maroon_task *task) {
    uint64_t origin = 0;
    if (call_state_of(task) == CALL_SCHEDULE)
        return is_marked_schedule(runtime, task) ? ORIGIN_SELF : 0;
    if (tasks_is_unreconciled(task))
        pieces_read(runtime, task->id, PIECE_ORIGIN, 0, &origin, sizeof origin);
    else if (call_get(task, CALL_ERA) != tasks_era(runtime) &&
             call_first_cluster(task) != tasks_cluster(runtime) && tasks_reconciles(runtime))
        origin = task->id;
    return origin;
}

bool tasks_holds_writes(const struct runtime *runtime, const struct maroon_task *task) {
    return tasks_is_unreconciled(task) || (marks_all(runtime) && tasks_origin(runtime, task) != 0);
}

bool tasks_holds_failure(const struct runtime *runtime, const struct maroon_task *task,
                         uint32_t code) {
    if (code == MRN_CODE_OK || code == TASKS_MOVED || !runtime_has(runtime, FEATURE_MARKED_CALLS) ||
        !tasks_holds_writes(runtime, task) || MUTANT(saga_restore_fails_unchecked))
        return false;
    const struct schema *schema = tasks_schema_of(runtime, task);
    return schema == NULL || schema->outside_count > 0;
}

void tasks_origin_store(struct maroon_task *task, uint64_t origin) {
    origin = origin == ORIGIN_SELF ? task->id : origin;
    pieces_write(task->id, PIECE_ORIGIN, 0, &origin, sizeof origin);
    call_set(task, CALL_IS_UNRECONCILED, true);
}

void tasks_origin_delete(struct maroon_task *task) {
    if (tasks_is_unreconciled(task))
        pieces_cut(task->id, PIECE_ORIGIN, sizeof(uint64_t), 0);
    call_set(task, CALL_IS_UNRECONCILED, false);
}

/* ---- requests ---- */

bool tasks_external_is_restored(const struct runtime *runtime,
                                const struct maroon_outside *external) {
    return external_era(external) != 0 ? external_era(external) != tasks_era(runtime)
                                       : external->cluster != tasks_cluster(runtime);
}

uint64_t tasks_earliest_attempt_us(const struct runtime *runtime,
                                   const struct maroon_outside *external) {
    const bool has_earlier_clock = external->claimed_us != 0 &&
                                   external->claimed_us < external->begun_us &&
                                   runtime_has(runtime, FEATURE_FIRST_ATTEMPTS);
    return has_earlier_clock ? external->claimed_us : external->begun_us;
}

void tasks_external_restamp(const struct runtime *runtime, struct maroon_outside *external) {
    external_set_era(external, tasks_era(runtime));
    external->claimed_us = tasks_earliest_attempt_us(runtime, external);
}

bool tasks_external_stamp(const struct maroon_task *task, struct maroon_outside *external) {
    const struct runtime *runtime = module_current->runtime;
    const bool holds = tasks_holds_writes(runtime, task);

    /* By the rules of level 9, a marked call sends the request. Without an era, that is in doubt. */
    if (tasks_has_rule(runtime, FEATURE_MARKED_CALLS) &&
        (holds || tasks_origin(runtime, task) == 0))
        external_set_era(external, tasks_era(runtime));
    return holds && !tasks_external_reads(task, external) &&
           !(MUTANT(saga_restore_repeats_write) && !tasks_is_unreconciled(task));
}

void tasks_hold_unreconciled(const struct maroon_task *task, struct maroon_outside *external) {
    char stored[REASON_STORED_BYTES];
    reason_print(stored, REASON_UNRECONCILED, "%" PRIu64,
                 tasks_origin(module_current->runtime, task));
    external_hold(external, stored);
}

/* A call in CALL_ENDED is never reconciled. It cannot have repeated a write under another key. */
bool tasks_hold_restored(struct maroon_outside *external) {
    const struct runtime *runtime = module_current->runtime;
    struct maroon_task task;
    if (!marks_all(runtime) || !tasks_external_is_restored(runtime, external) ||
        !tasks_read(runtime, external->task, &task) || call_state_of(&task) == CALL_ENDED ||
        !tasks_holds_writes(runtime, &task) || tasks_external_reads(&task, external))
        return false;

    tasks_external_restamp(runtime, external);
    tasks_hold_unreconciled(&task, external);
    return true;
}

/* If the request was held before the last restore, the old cluster's operator may have sent it. */
bool tasks_awaits_reconciliation(const struct runtime *runtime,
                                 const struct maroon_outside *external) {
    return external_state_of(external) == EXTERNAL_HELD &&
           reason_number(external->message, strlen(external->message)) == REASON_UNRECONCILED &&
           !(marks_all(runtime) && tasks_external_is_restored(runtime, external));
}

/* ---- reconciling ---- */

/* The operator has found that nothing was done for the held requests since the restore point. Returns the rows that it read. */
static uint32_t reconcile_call(struct runtime *runtime, struct maroon_task *task) {
    struct maroon_outside_scan scan = maroon_outside_by_task(task->id);
    struct maroon_outside external;
    uint32_t rows = 0;
    for (; maroon_outside_next(&scan, &external); rows++) {
        if (!tasks_awaits_reconciliation(runtime, &external))
            continue;

        if (external.claimed_us != 0) { /* it is older, so it stays in doubt and is not forced */
            external_release(&external, true);
            tasks_claim_ended(&external, 0, true);
            continue;
        }

        /* A failed call has kept the request only because a held one counts as sent. */
        external_release(&external, false);
        if (external_get(&external, EXTERNAL_IS_CANCELED) && task->result != MRN_CODE_OK &&
            !tasks_may_be_sent(&external))
            tasks_external_settled(task, &external);
    }
    tasks_origin_delete(task);
    call_set(task, CALL_ERA, tasks_era(runtime));
    if (call_has_held_failure(runtime, task))
        call_wake(runtime, task, 0);
    else
        tasks_store(runtime, task);
    tasks_observe(runtime, (struct runtime_event){.kind = RUNTIME_EVENT_OPERATOR,
                                                  .call = task->id,
                                                  .number = MAROON_CHANGE_RECONCILE});
    return rows;
}

static void reconcile_schedule(struct runtime *runtime, const struct maroon_change_request *request,
                               struct maroon_task *task) {
    if (request->id != 0 || !tasks_holds_writes(runtime, task) ||
        !tasks_schedule_fits(runtime, &request->which, task))
        return;
    call_set(task, CALL_ERA, tasks_era(runtime));
    tasks_store(runtime, task);
}

static bool is_selected(const struct runtime *runtime, const struct maroon_change_request *request,
                        uint64_t id) {
    struct maroon_list_request which = request->which;
    struct maroon_task task;
    which.ended = true;
    return request->id != 0 ? id == request->id
                            : tasks_read(runtime, id, &task) && tasks_fits(runtime, &which, &task);
}

/* A call that has ended keeps settling while it has held writes (tasks_wind_down). */
static bool may_have_work(const struct runtime *runtime, const struct maroon_task *task) {
    return !call_has_ended(task) || tasks_is_unreconciled(task) ||
           (marks_all(runtime) && call_state_of(task) == CALL_SETTLING);
}

struct batch {
    const struct maroon_change_request *request;
    struct maroon_change_response *response;
};

/* The walk reaches a call after its origin, so one pass also finds those that start meanwhile. */
static void run_batch(void *user) {
    const struct batch *batch = user;
    const struct maroon_change_request *request = batch->request;
    struct runtime *runtime = module_current->runtime;
    uint64_t after = request->which.after;
    struct tasks_walk walk = tasks_walk_from(runtime, after != 0 ? after + 1 : request->id);
    struct maroon_task task;
    if (request->id == 0 && tasks_selects_all(request))
        tasks_head_write(runtime)->resumed_us = 0;

    for (uint32_t rows = 0; tasks_walk_next(&walk, &task); rows++) {
        if (rows >= BATCH_ROWS) {
            batch->response->after = task.id - 1;
            return;
        }
        if (call_state_of(&task) == CALL_SCHEDULE) {
            reconcile_schedule(runtime, request, &task);
            continue;
        }
        const uint64_t origin = may_have_work(runtime, &task) ? tasks_origin(runtime, &task) : 0;
        if (origin != 0 &&
            (is_selected(runtime, request, task.id) || is_selected(runtime, request, origin))) {
            rows += reconcile_call(runtime, &task);
            batch->response->count++;
        }
    }
}

/* From level 10 on, the batch runs as the system, because it can exceed what a method may write. */
enum mrn_code tasks_reconcile(const struct maroon_change_request *request,
                              struct maroon_change_response *response) {
    struct batch batch = {request, response};
    if (runtime_has(module_current->runtime, FEATURE_MARKED_CALLS))
        return module_system(module_current->context, run_batch, &batch);
    run_batch(&batch);
    return MRN_CODE_OK;
}
