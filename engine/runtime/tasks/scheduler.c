/* Decides which durable calls run in an epoch, and in which order. */
#include <assert.h>
#include <string.h>

#include "common/mutant.h"
#include "proto/minmax.h"
#include "runtime/choice.h"
#include "runtime/exec/callers.h"
#include "runtime/exec/module.h"
#include "runtime/state/key_sealing.h"
#include "runtime/tasks/archive.h"
#include "runtime/tasks/callers.h"
#include "runtime/tasks/cleanup.h"
#include "runtime/tasks/external/offers.h"
#include "runtime/tasks/external/settlements.h"
#include "runtime/tasks/finished.h"
#include "runtime/tasks/omitted.h"
#include "runtime/tasks/orphans.h"
#include "runtime/tasks/queues/queues.h"
#include "runtime/tasks/repair/blocked.h"
#include "runtime/tasks/restored.h"
#include "runtime/tasks/rewind.h"
#include "runtime/tasks/room.h"
#include "runtime/tasks/tasks.h"
#include "runtime/tasks/traces.h"

/* An epoch runs at most this many steps for timers, and as many again for woken calls, including
 * calls that those steps wake. The rest is due immediately, in the next epoch. */
#define STEPS_MAX 250
#define SPENT_MAX 10000000 /* the same limit on their work: about 5 ms */

#define LEAP_LEAST_US (30 * UINT64_C(1000000)) /* a shorter gap is idle or slow time */
#define TICK_US (25 * UINT64_C(1000000))       /* keeps idle time from looking like a jump */

/* ---- the clock ---- */

void tasks_epoch_begin(struct runtime *runtime, const struct runtime_epoch *epoch) {
    if (runtime->deployment == NULL)
        return;
    struct task_step *step = runtime->deployment->step;
    memcpy(&step->salt, epoch->hash.bytes, sizeof step->salt);
    if (epoch->term != region(runtime)->term)
        tasks_ids_raise(runtime, epoch->logical_time_us);

    const uint64_t logical_time_us = epoch->logical_time_us;
    uint64_t before_us = region(runtime)->logical_time_us;
    uint64_t passed_us = logical_time_us - before_us; /* a rewind wraps around, and is a jump too */
    if (passed_us <= LEAP_LEAST_US)
        return;
    runtime_catalogue_change(runtime)->tasks.leaped_us += passed_us;
    if (logical_time_us < before_us)
        tasks_rewind_begin(runtime, before_us, logical_time_us);
}

/* ---- timers ---- */

/* Returns the lowest turn that this entry of struct deployment.turns covers. */
static uint64_t turns_from(uint32_t place) {
    return place <= TURN_FORGET ? turn_make((enum turn_kind)place, 0)
                                : turn_make(TURN_FORGET, TURN_KEYED);
}

static bool is_before(uint64_t at, uint64_t id, const struct known_turn *known) {
    return !known->there || at < known->at || (at == known->at && id < known->id);
}

void tasks_turn_change(struct runtime *runtime, uint64_t id, uint64_t before, uint64_t after) {
    const uint64_t old[2] = {before, id}, fresh[2] = {after, id};
    uint32_t index = tasks_table(runtime, TASKS_TABLE_TASK)->first_index;
    struct btree *btree = &runtime->rows.btrees[index];
    uint64_t changes = btree->changes, next[2] = {0};
    if (turn_is_parked(before) != turn_is_parked(after))
        tasks_head_write(runtime)->parked += turn_is_parked(after) ? 1 : UINT64_MAX;
    runtime_index_change(&runtime->rows, index, old, false);
    const uint64_t *found = runtime_btree_near(btree, 0);
    if (found != NULL)
        memcpy(next, found, sizeof next);
    runtime_index_change(&runtime->rows, index, fresh, true);
    for (uint32_t place = 0; place < KNOWN_TURNS - 1; place++) {
        struct known_turn *known = &runtime->deployment->turns[place];
        bool gone = known->there && known->at == before && known->id == id;
        if (known->changes != changes || (gone && found == NULL))
            continue;
        if (gone)
            *known = (struct known_turn){.at = next[0], .id = next[1], .there = true};
        if (after >= turns_from(place) && is_before(after, id, known))
            *known = (struct known_turn){.at = after, .id = id, .there = true};
        known->changes = btree->changes;
    }
}

/* Returns the lowest key at or above `from` in a two-word index. The result is cached, because
 * the index does not change in most epochs. */
static const struct known_turn *first_key(const struct runtime *runtime, uint32_t table,
                                          uint32_t place, uint64_t from) {
    struct btree *btree = &runtime->rows.btrees[tasks_table(runtime, table)->first_index];
    struct known_turn *known = &runtime->deployment->turns[place];
    if (known->changes == btree->changes)
        return known;
    const uint64_t key[2] = {from, 0};
    const uint64_t *found = runtime_btree_above(btree, key, true);
    *known = (struct known_turn){.changes = btree->changes, .there = found != NULL};
    if (found != NULL) {
        known->at = found[0];
        known->id = found[1];
    }
    return known;
}

bool tasks_turns_known(const struct runtime *runtime) {
    const uint32_t index = tasks_table(runtime, TASKS_TABLE_TASK)->first_index;
    runtime_btree_merge(&runtime->rows.btrees[index]);
    struct btree btree = runtime->rows.btrees[index];
    for (uint32_t place = 0; place < KNOWN_TURNS - 1; place++) {
        const struct known_turn *known = &runtime->deployment->turns[place];
        const uint64_t from[2] = {turns_from(place), 0};
        const uint64_t *found = runtime_btree_above(&btree, from, true);
        if (known->changes == btree.changes &&
            (known->there != (found != NULL) ||
             (found != NULL && (found[0] != known->at || found[1] != known->id))))
            return false;
    }
    return true;
}

bool tasks_first_turn(const struct runtime *runtime, enum turn_kind kind, uint64_t at,
                      struct turn *ret_turn) {
    assert(at == 0 || (kind == TURN_FORGET && at == TURN_KEYED)); /* only these are cached */
    const struct known_turn *known =
        first_key(runtime, TASKS_TABLE_TASK, (uint32_t)kind + (at != 0), turn_make(kind, at));
    if (!known->there || turn_kind(known->at) != kind || known->at == TURN_NEVER ||
        turn_is_parked(known->at))
        return false;
    *ret_turn = (struct turn){turn_at(known->at), known->id};
    return true;
}

static bool first_of(const struct runtime *runtime, enum turn_kind kind, struct turn *ret_turn) {
    return tasks_first_turn(runtime, kind, 0, ret_turn);
}

/* Finds the earliest timer of either kind, converted to logical time. */
static bool first_due(const struct runtime *runtime, struct turn *ret_turn) {
    struct turn service;
    bool times = first_of(runtime, TURN_TIME, ret_turn);
    if (!first_of(runtime, TURN_SERVICE, &service))
        return times;
    service.at += tasks_head(runtime)->leaped_us;
    if (!times || service.at < ret_turn->at ||
        (service.at == ret_turn->at && service.id < ret_turn->id))
        *ret_turn = service;
    return true;
}

/* ---- woken calls ---- */

static bool first_changed(const struct runtime *runtime, struct turn *ret_turn) {
    const struct known_turn *known = first_key(runtime, TASKS_TABLE_CHANGED, KNOWN_TURNS - 1, 0);
    *ret_turn = (struct turn){known->at, known->id};
    return known->there;
}

/* Finds the oldest watch on this row. */
static bool first_watch(const struct runtime *runtime, uint64_t row,
                        struct maroon_watch *ret_watch) {
    const uint64_t from[2] = {row, 0};
    const struct row_table *table = tasks_table(runtime, TASKS_TABLE_WATCH);
    const uint64_t *found =
        runtime_btree_above(&runtime->rows.btrees[table->first_index], from, true);
    if (found == NULL || found[0] != row)
        return false;
    bool there = runtime_generations_read(&table->rows, &found[1], ret_watch);
    assert(there);
    return there;
}

static void forget_changed(void *user) {
    (void)maroon_changed_delete(*(const uint64_t *)user);
}

/* The remaining watches started after the row's first change, and the row has changed again.
 * Moves the row to the end of the queue. */
static void postpone_changed(void *user) {
    struct maroon_changed changed;
    (void)maroon_changed_get(*(const uint64_t *)user, &changed);
    changed.number = tasks_queue(module_current->context->runtime);
    maroon_changed_save(&changed);
}

/* A free step cancels the count that `stepped` adds. */
__attribute__((noinline, cold)) static void choose_work(struct execution *execution) {
    struct mrn_context *context = &execution->runtime->context;
    context->spent =
        RUNTIME_CHOOSE(execution->runtime, context->spent, .kind = RUNTIME_CHOICE_STEP_WORK);
    if (context->spent != RUNTIME_STEP_FREE)
        return;
    context->spent = 0;
    execution->progress.step_count--;
}

/* Runs a step and reports it to the callback. */
static void run_step(struct execution *execution, uint64_t id, uint32_t woken) {
    struct runtime *runtime = execution->runtime;
    struct runtime_step step;
    const bool has_queues = tasks_has_queues(runtime);
    if (has_queues && tasks_queue_holds_back(runtime, id))
        return;
    if (!tasks_version_load(runtime, id)) {
        execution->progress.spent = SPENT_MAX; /* the call keeps its turn */
        return;
    }
    tasks_step(execution, id, woken, &step);
    runtime->deployment->step->origin = 0;
    runtime->deployment->step->moves = 0;
    runtime_caller_end(&runtime->context);
    if (runtime->context.traced)
        tasks_trace_end_turn(runtime);
    tasks_set_aside(runtime, id);
    if (has_queues)
        tasks_queue_stepped(runtime, id);
    tasks_timeout_stepped(runtime, id);
    if (runtime->stepped == NULL)
        return;
    if (runtime_is_guided(runtime))
        choose_work(execution);
    runtime->stepped(runtime->stepped_user, &step);
}

static void run_watcher(struct execution *execution, const struct maroon_watch *watch) {
    const uint32_t place = tasks_watch_fired(execution->runtime, watch);
    if (place != MRN_WAIT_OVER)
        run_step(execution, watch->task, place);
}

/* Resumes one call that waits for this row, or dequeues the row if none is left. */
static void run_changed(struct execution *execution, uint64_t row) {
    struct runtime *runtime = execution->runtime;
    struct maroon_changed changed;
    struct maroon_watch watch;
    bool there =
        runtime_generations_read(&tasks_table(runtime, TASKS_TABLE_CHANGED)->rows, &row, &changed);
    assert(there);
    (void)there;
    if (!first_watch(runtime, row, &watch) || watch.number >= changed.below)
        tasks_transact(runtime, forget_changed, &row);
    else if (watch.number > changed.number)
        tasks_transact(runtime, postpone_changed, &row);
    else
        run_watcher(execution, &watch);
}

static void run_queued(struct execution *execution) {
    const uint64_t id = tasks_queues_serve(execution->runtime);
    if (id != 0)
        run_step(execution, id, 0);
}

/* ---- an epoch's share ---- */

void tasks_found(struct runtime *runtime) {
    struct turn turn;
    const struct generations *outside = &tasks_table(runtime, TASKS_TABLE_OUTSIDE)->rows;
    tasks_offers_clear(runtime);
    if (tasks_head(runtime)->living > 0 || runtime_generations_count(outside) > 0 ||
        first_of(runtime, TURN_TIME, &turn) || tasks_expiry_us(runtime) != UINT64_MAX ||
        runtime_archives_head(runtime)->count > 0)
        runtime_catalogue_change(runtime)->tasks.paused = 1;
    if (tasks_head(runtime)->paused)
        tasks_mark_all(runtime);
}

uint64_t runtime_due_us(const struct runtime *runtime) {
    struct turn turn;
    uint64_t now_us = region(runtime)->logical_time_us, due_us = UINT64_MAX;
    if (runtime->deployment == NULL)
        return UINT64_MAX;
    if (runtime_row_blobs_have_garbage(&runtime->state) || runtime_deployment_due(runtime) ||
        (runtime_waste_remains(runtime) && runtime_has(runtime, FEATURE_REMOVAL)))
        return now_us;
    const struct tasks_head *head = tasks_head(runtime);
    bool paused = head->paused != 0;
    if (!paused && (first_of(runtime, TURN_WOKEN, &turn) || first_changed(runtime, &turn)))
        return now_us;
    if (tasks_externals_discarded(runtime) || tasks_rewind_is_due(head) || head->refit_key != 0 ||
        runtime_archives_head(runtime)->has_garbage)
        return now_us;
    if (runtime->admits && (runtime_key_store_has_expired(runtime, tasks_service_us(runtime)) ||
                            tasks_forget_is_due(runtime)))
        return now_us;
    if (!paused && first_due(runtime, &turn))
        due_us = turn.at;
    const uint64_t queued_us = paused ? QUEUE_NEVER : tasks_queues_due_us(runtime);
    if (queued_us != QUEUE_NEVER) {
        const uint64_t service_us = tasks_service_us(runtime);
        const uint64_t start_us = now_us + (queued_us > service_us ? queued_us - service_us : 0);
        due_us = start_us < due_us ? start_us : due_us;
    }
    const bool parked = !paused && head->parked > 0;
    if (parked) {
        uint64_t at_us = tasks_parked_due_us(runtime), service_us = tasks_service_us(runtime);
        uint64_t parked_us = now_us + (at_us > service_us ? at_us - service_us : 0);
        if (parked_us < due_us)
            due_us = parked_us;
    }
    if (runtime->deployment->expiring_count > 0 && !paused && !MUTANT(expiry_causes_no_epoch)) {
        uint64_t expiry_us = tasks_expiry_us(runtime);
        if (expiry_us < due_us)
            due_us = expiry_us > now_us ? expiry_us : now_us;
    }
    uint64_t free_us = paused ? UINT64_MAX : tasks_externals_free_us(runtime);
    const uint64_t settlement_us = paused ? UINT64_MAX : settlements_due_us(runtime);
    free_us = settlement_us < free_us ? settlement_us : free_us;
    if (free_us != UINT64_MAX && free_us + tasks_head(runtime)->leaped_us < due_us)
        due_us = free_us + tasks_head(runtime)->leaped_us; /* gateways poll for it with reads */
    const uint64_t sealing_us = runtime_key_sealing_due_us(runtime);
    due_us = sealing_us < due_us ? sealing_us : due_us;
    bool counts_service =
        runtime_key_store_count(runtime) > 0 || parked || free_us != UINT64_MAX ||
        first_of(runtime, TURN_SERVICE, &turn) || first_of(runtime, TURN_FORGET, &turn) ||
        tasks_queues_count_time(runtime) || runtime_archives_head(runtime)->count > 0 ||
        now_us < runtime_ticks_end_us(runtime);
    return counts_service && now_us + TICK_US < due_us ? now_us + TICK_US : due_us;
}

void runtime_on_step(struct runtime *runtime, runtime_step_callback callback, void *user) {
    runtime->stepped = callback;
    runtime->stepped_user = user;
}

void runtime_calls_facts(const struct runtime *runtime, struct runtime_calls_facts *ret_facts) {
    *ret_facts = (struct runtime_calls_facts){0};
    if (runtime->deployment == NULL)
        return;
    const struct tasks_head *head = tasks_head(runtime);
    ret_facts->living = head->living;
    ret_facts->undoing = head->undoing;
    ret_facts->held = tasks_held_count(runtime);
    ret_facts->omitted = tasks_omitted_count(runtime);
    ret_facts->tables_short = runtime_system_tables_short(runtime);
    ret_facts->paused = head->paused != 0;
    ret_facts->restored = head->resumed_us == UINT64_MAX;
    (void)tasks_untaken_first(runtime, ret_facts->untaken);
    (void)tasks_first_blocked(runtime, &ret_facts->blocked_id, ret_facts->blocked);
    ret_facts->has_held_failure = call_first_held_failure(runtime, &ret_facts->held_failure_id);
    ret_facts->has_contradiction =
        settlements_first_contradicted(runtime, &ret_facts->contradicted_id);
    tasks_archives_facts(runtime, ret_facts);
}

static uint64_t probe_line_us(const struct runtime *runtime, struct runtime_lateness_probe *probe) {
    struct turn turn;
    uint64_t first = first_of(runtime, TURN_WOKEN, &turn) ? turn.at : UINT64_MAX;
    if (first_changed(runtime, &turn))
        first = min_of(first, turn.at);
    if (first == UINT64_MAX) {
        *probe = (struct runtime_lateness_probe){0};
        return 0;
    }

    const uint64_t now_us = tasks_service_us(runtime);
    const uint64_t wait_us = probe->position != 0 ? now_us - min_of(now_us, probe->since_us) : 0;
    if (first > probe->position)
        *probe = (struct runtime_lateness_probe){tasks_head(runtime)->queued, now_us, wait_us};
    return max_of(wait_us, probe->last_wait_us);
}

uint64_t runtime_calls_late_us(const struct runtime *runtime,
                               struct runtime_lateness_probe *probe) {
    if (runtime->deployment == NULL)
        return 0;

    struct turn timer;
    const uint64_t now_us = region(runtime)->logical_time_us;
    const uint64_t line_us = probe_line_us(runtime, probe);
    return first_due(runtime, &timer) && timer.at < now_us ? max_of(now_us - timer.at, line_us)
                                                           : line_us;
}

/* Accounts for a step. Returns 1 if the caller has asked to pause the epoch. */
static int stepped(struct execution *execution) {
    struct runtime *runtime = execution->runtime;
    execution->progress.step_count++;
    assert(execution->progress.step_count <= STEPS_MAX);
    execution->progress.spent += runtime->context.spent;
    runtime->context.spent = 0;
    if (runtime->state.failed)
        return MRN_ERR_NO_MEMORY;
    return runtime->pause ? 1 : 0;
}

static bool has_room(const struct execute_progress *progress) {
    return progress->step_count < STEPS_MAX && progress->spent < SPENT_MAX;
}

static bool sleeps(const struct runtime *runtime, uint64_t id) {
    struct maroon_task task;
    return tasks_read(runtime, id, &task) && task.stage == MAROON_STAGE_WAITING &&
           turn_kind(task.turn) == TURN_TIME;
}

int tasks_run_due(struct execution *execution) {
    struct runtime *runtime = execution->runtime;
    struct turn turn;
    while (tasks_head(runtime)->paused == 0 && has_room(&execution->progress) &&
           first_due(runtime, &turn) && turn.at <= execution->epoch->logical_time_us) {
        run_step(execution, turn.id, MRN_WAIT_OVER);
        if (MUTANT(timer_fired_twice) && sleeps(runtime, turn.id))
            run_step(execution, turn.id, MRN_WAIT_OVER);
        int error = stepped(execution);
        if (error != 0)
            return error;
    }
    tasks_forget_some(runtime);
    tasks_externals_sweep(runtime);
    settlements_expire(runtime);
    if (tasks_rewind_is_due(tasks_head(runtime)))
        tasks_rewind_continue(runtime);
    if (tasks_head(runtime)->refit_key != 0)
        tasks_queues_refit(runtime);
    if (runtime_archives_head(runtime)->has_garbage)
        tasks_archives_trim(runtime);
    return 0;
}

static void wind_down(void *user) {
    call_set_turn(module_current->runtime, user, tasks_wind_down(module_current->runtime, user));
}

int tasks_run_woken(struct execution *execution) {
    struct runtime *runtime = execution->runtime;
    struct turn woken, changed;
    while (tasks_head(runtime)->paused == 0 && has_room(&execution->progress)) {
        bool is_woken = first_of(runtime, TURN_WOKEN, &woken);
        bool is_changed = first_changed(runtime, &changed);
        uint64_t parked = tasks_head(runtime)->parked > 0 ? tasks_next_parked(runtime) : 0;
        bool is_queued = tasks_queues_due_us(runtime) <= tasks_service_us(runtime);
        if (!is_woken && !is_changed && parked == 0 && !is_queued)
            return 0;
        /* Starts from queues alternate with other steps, so that neither kind starves. */
        bool prefers_queued = (execution->epoch->seq + execution->progress.step_count) % 2 == 0;
        if (parked != 0) {
            run_step(execution, parked, tasks_get(runtime, parked).woken);
        } else if (is_queued && (prefers_queued || (!is_woken && !is_changed))) {
            run_queued(execution);
        } else if (is_woken && (!is_changed || woken.at < changed.at)) {
            struct maroon_task task;
            (void)tasks_read(runtime, woken.id, &task);
            if (call_has_ended(&task))
                tasks_transact(runtime, wind_down, &task);
            else
                run_step(execution, woken.id, task.woken);
        } else {
            run_changed(execution, changed.id);
        }
        int error = stepped(execution);
        if (error != 0)
            return error;
    }
    return 0;
}
