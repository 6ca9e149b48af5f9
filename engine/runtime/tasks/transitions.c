#include "runtime/tasks/transitions.h"

#include "runtime/exec/module.h"
#include "runtime/tasks/external/keys.h"
#include "runtime/tasks/external/names.h"
#include "runtime/tasks/finished.h"
#include "runtime/tasks/observe.h"
#include "runtime/tasks/orphans.h"
#include "runtime/tasks/queues/queues.h"
#include "runtime/tasks/repair/checkpoints.h"
#include "runtime/tasks/repair/misread.h"
#include "runtime/tasks/restored.h"
#include "runtime/tasks/room.h"
#include "runtime/tasks/started.h"
#include "runtime/tasks/traces.h"

/* A longer request is deleted when its response arrives, so that collecting many responses in one step
 * stays cheap. */
#define KEPT_REQUEST_MAX_BYTES 1024

/* ---- the legal transitions ---- */

#define ARROW(machine, from, to)                                \
    {TRANSITION_OF_##machine, machine##_##from, machine##_##to, \
     #machine "_" #from " -> " #machine "_" #to}
#define CALL(from, to) ARROW(CALL, from, to)
#define EXTERNAL(from, to) ARROW(EXTERNAL, from, to)

/* clang-format off */
const struct transition TRANSITIONS[] = {
    CALL(ABSENT, SCHEDULE), CALL(ABSENT, QUEUED), CALL(ABSENT, WAITING), CALL(ABSENT, READY),
        CALL(ABSENT, COMPENSATING),
    CALL(SCHEDULE, ABSENT),
    CALL(QUEUED, READY), CALL(QUEUED, PAUSED), CALL(QUEUED, CANCELED),
    CALL(WAITING, QUEUED), CALL(WAITING, READY), CALL(WAITING, PARKED), CALL(WAITING, BLOCKED),
        CALL(WAITING, PAUSED), CALL(WAITING, CANCELED), CALL(WAITING, COMPENSATING),
        CALL(WAITING, SETTLING), CALL(WAITING, ENDED),
    CALL(READY, QUEUED), CALL(READY, WAITING), CALL(READY, PARKED), CALL(READY, BLOCKED),
        CALL(READY, PAUSED), CALL(READY, CANCELED), CALL(READY, COMPENSATING),
        CALL(READY, SETTLING), CALL(READY, ENDED),
    CALL(PARKED, WAITING), CALL(PARKED, READY), CALL(PARKED, BLOCKED), CALL(PARKED, PAUSED),
        CALL(PARKED, CANCELED), CALL(PARKED, COMPENSATING), CALL(PARKED, SETTLING),
        CALL(PARKED, ENDED),
    CALL(BLOCKED, READY), CALL(BLOCKED, PAUSED),
    CALL(PAUSED, QUEUED), CALL(PAUSED, WAITING), CALL(PAUSED, READY), CALL(PAUSED, CANCELED),
        CALL(PAUSED, COMPENSATING),
    CALL(CANCELED, READY), CALL(CANCELED, PAUSED), CALL(CANCELED, COMPENSATING),
        CALL(CANCELED, SETTLING), CALL(CANCELED, ENDED),
    CALL(COMPENSATING, READY), CALL(COMPENSATING, PAUSED), CALL(COMPENSATING, SETTLING),
        CALL(COMPENSATING, ENDED),
    CALL(SETTLING, ENDED),
    CALL(ENDED, ABSENT),

    EXTERNAL(ABSENT, PENDING), EXTERNAL(ABSENT, DISCARDED),
    EXTERNAL(PENDING, CLAIMED), EXTERNAL(PENDING, HELD), EXTERNAL(PENDING, ANSWERED),
        EXTERNAL(PENDING, DISCARDED), EXTERNAL(PENDING, ABSENT),
    EXTERNAL(CLAIMED, PENDING), EXTERNAL(CLAIMED, HELD), EXTERNAL(CLAIMED, ANSWERED),
        EXTERNAL(CLAIMED, DISCARDED), EXTERNAL(CLAIMED, ABSENT),
    EXTERNAL(HELD, PENDING), EXTERNAL(HELD, ANSWERED), EXTERNAL(HELD, DISCARDED),
        EXTERNAL(HELD, ABSENT),
    EXTERNAL(ANSWERED, REPORTED), EXTERNAL(ANSWERED, DISCARDED), EXTERNAL(ANSWERED, ABSENT),
    EXTERNAL(REPORTED, ANSWERED), EXTERNAL(REPORTED, DISCARDED), EXTERNAL(REPORTED, ABSENT),
    EXTERNAL(ANSWERED, PENDING), EXTERNAL(REPORTED, PENDING),
    EXTERNAL(DISCARDED, ABSENT),
};
/* clang-format on */

const uint32_t TRANSITION_COUNT = sizeof TRANSITIONS / sizeof TRANSITIONS[0];
void (*transition_observer)(const struct transition *transition);

void transition_report(enum transition_machine machine, uint32_t from, uint32_t to) {
    if (transition_observer == NULL || from == to)
        return;

    const struct transition unlisted = {machine, from, to, NULL}, *found = &unlisted;
    for (const struct transition *t = TRANSITIONS; t < TRANSITIONS + TRANSITION_COUNT; t++)
        if (t->machine == machine && t->from == from && t->to == to)
            found = t;
    transition_observer(found);
}

/* ---- what a call counts ---- */

void tasks_reserve(struct runtime *runtime, struct maroon_task *task, uint32_t bytes) {
    const int64_t more_bytes = (int64_t)bytes - (int64_t)task->reserved_bytes;
    if (more_bytes == 0)
        return;

    tasks_head_write(runtime)->reserved_bytes += (uint64_t)more_bytes;
    runtime->state.budget_left_bytes -= more_bytes;
    task->reserved_bytes = bytes;
}

static void count_living(struct runtime *runtime, const struct maroon_task *task, int32_t more) {
    struct tasks_head *head = tasks_head_write(runtime);
    head->living += (uint64_t)more;
    if (call_version(task) != 0)
        runtime_version_calls_add(runtime, head, call_version(task) - 1, more);
}

void tasks_change_version(struct runtime *runtime, struct maroon_task *task, uint32_t code) {
    tasks_pin_own_compensations(task, code);
    count_living(runtime, task, -1);
    task->code = code;
    count_living(runtime, task, 1);
    tasks_started_add(runtime, code);
}

/* ---- starting and waiting ---- */

struct maroon_task call_new(const struct runtime *runtime, uint64_t id, uint64_t ids, uint32_t code,
                            uint32_t request_bytes) {
    struct maroon_task task = {.id = id,
                               .begun_us = region(runtime)->logical_time_us,
                               .service = (uint32_t)(ids >> 32),
                               .method = (uint32_t)ids,
                               .code = code,
                               .stage = MAROON_STAGE_WAITING,
                               .request_bytes = request_bytes,
                               .cluster = tasks_cluster(runtime)};
    call_set(&task, CALL_KEY_COUNTER, runtime_has(runtime, FEATURE_INHERITED_DOUBT));
    if (tasks_has_rule(runtime, FEATURE_MARKED_CALLS)) {
        task.cluster = runtime->deployment->step->salt;
        call_set(&task, CALL_IS_SALTED, true);
        call_set(&task, CALL_ERA, tasks_era(runtime));
    }
    return task;
}

void call_accept(struct runtime *runtime, const struct maroon_task *task, const void *request) {
    pieces_write(task->id, PIECE_TASK, 0, request, task->request_bytes);
    count_living(runtime, task, 1);
}

void call_suspend(struct runtime *runtime, struct maroon_task *task, uint64_t place, uint64_t turn,
                  uint32_t reserved_bytes) {
    task->changed_us = region(runtime)->logical_time_us;
    task->turn = turn;
    tasks_reserve(runtime, task, reserved_bytes);
    tasks_store_at(runtime, task, place);
    tasks_started_note(runtime, task);
}

void call_start_at(struct runtime *runtime, struct maroon_task *task, uint64_t turn) {
    task->stage = MAROON_STAGE_WAITING;
    task->result = MRN_CODE_OK;
    task->steps = 0;
    call_suspend(runtime, task, 0, turn, pieces_room(TASKS_MESSAGE_MAX_BYTES));
}

void call_create_schedule(struct runtime *runtime, const struct maroon_schedule *schedule,
                          uint64_t turn) {
    struct maroon_task task = {.id = schedule->task,
                               .begun_us = region(runtime)->logical_time_us,
                               .service = schedule->service,
                               .method = schedule->method,
                               .stage = RECORD_STAGE_SCHEDULE};
    call_suspend(runtime, &task, 0, turn, 0);
}

uint64_t call_turn_now(struct runtime *runtime) {
    return turn_make(TURN_WOKEN, tasks_queue(runtime));
}

void call_set_turn(struct runtime *runtime, struct maroon_task *task, uint64_t turn) {
    if (call_is_paused(task)) {
        struct maroon_held held;
        (void)maroon_held_get(task->id, &held);
        held.turn = turn;
        maroon_held_save(&held);
    } else {
        task->turn = turn;
    }
    tasks_store(runtime, task);
}

void call_wake(struct runtime *runtime, struct maroon_task *task, uint32_t woken) {
    /* A queue or a response can wake a canceled call again before its turn. */
    const bool holds_cause = call_is_canceled_by_code(task) && task->result == MRN_CODE_CANCELED &&
                             runtime_has(runtime, FEATURE_CANCEL_CAUSE);
    if (!holds_cause)
        task->woken = woken;
    call_set_turn(runtime, task, call_turn_now(runtime));
}

/* ---- pausing ---- */

struct maroon_held call_unpaused(const struct runtime *runtime, const struct maroon_task *task) {
    struct maroon_held held = {.turn = task->turn, .stage = task->stage};
    if (call_is_paused(task))
        (void)runtime_generations_read(&tasks_table(runtime, TASKS_TABLE_HELD)->rows, &task->id,
                                       &held);
    return held;
}

void call_pause(struct runtime *runtime, struct maroon_task *task, const char *reason,
                uint64_t resume_turn) {
    maroon_held_insert(
        &(struct maroon_held){.task = task->id, .turn = resume_turn, .stage = task->stage});
    if (reason != NULL) {
        pieces_write(task->id, PIECE_BLOCKED, 0, reason, RUNTIME_BLOCKED_BYTES);
        tasks_unwatch(task); /* the wait is over, and `woken` has its result */
    }

    task->stage = MAROON_STAGE_PAUSED;
    task->turn = reason != NULL ? RECORD_TURN_BLOCKED : TURN_NEVER;
    tasks_store(runtime, task);
}

void call_resume(struct runtime *runtime, struct maroon_task *task) {
    const struct maroon_held held = call_unpaused(runtime, task);
    if (call_state_of(task) == CALL_BLOCKED)
        pieces_cut(task->id, PIECE_BLOCKED, RUNTIME_BLOCKED_BYTES, 0);
    (void)maroon_held_delete(task->id);

    call_set(task, CALL_IS_ALSO_PAUSED, false);
    task->stage = held.stage;
    task->turn = turn_kind(held.turn) == TURN_WOKEN ? call_turn_now(runtime) : held.turn;
    tasks_store(runtime, task);
    (void)tasks_externals_retry(task); /* the pause has postponed them */
}

void call_unblock(struct runtime *runtime, struct maroon_task *task) {
    assert(call_state_of(task) == CALL_BLOCKED);
    if (!call_get(task, CALL_IS_ALSO_PAUSED)) {
        call_resume(runtime, task);
        return;
    }

    pieces_cut(task->id, PIECE_BLOCKED, RUNTIME_BLOCKED_BYTES, 0);
    call_set(task, CALL_IS_ALSO_PAUSED, false);
    task->turn = TURN_NEVER;
    tasks_store(runtime, task);
}

void call_pause_blocked(struct runtime *runtime, struct maroon_task *task, bool is_paused) {
    assert(call_state_of(task) == CALL_BLOCKED);
    call_set(task, CALL_IS_ALSO_PAUSED, is_paused);
    tasks_store(runtime, task);
}

void call_set_aside(struct runtime *runtime, struct maroon_task *task) {
    if (call_is_paused(task) || call_state_of(task) == CALL_SCHEDULE) {
        task->turn = TURN_NEVER;
        tasks_store(runtime, task);
        return;
    }
    tasks_unwatch(task); /* or it would be woken again at once */
    call_pause(runtime, task, NULL, call_turn_now(runtime));
}

static bool first_with_turn(const struct runtime *runtime, uint64_t turn, uint64_t *ret_id) {
    const uint64_t from[2] = {turn, 0};
    const uint32_t by_turn = tasks_table(runtime, TASKS_TABLE_TASK)->first_index;
    const uint64_t *found = runtime_btree_above(&runtime->rows.btrees[by_turn], from, true);
    if (found == NULL || found[0] != turn)
        return false;
    *ret_id = found[1];
    return true;
}

bool call_first_blocked(const struct runtime *runtime, uint64_t *ret_id) {
    return first_with_turn(runtime, RECORD_TURN_BLOCKED, ret_id);
}

/* ---- ending ---- */

void call_cancel(struct runtime *runtime, struct maroon_task *task, uint32_t code) {
    if (task->result == TASKS_MOVED) {
        call_set(task, CALL_IS_MOVE_CANCELED, true);
        tasks_store(runtime, task);
        return;
    }
    task->result = code;
    call_wake(runtime, task, 0);
}

void call_refuse(struct runtime *runtime, struct maroon_task *task) {
    task->result = MRN_CODE_RESOURCE_EXHAUSTED;
    tasks_store(runtime, task);
}

void call_blame_code(struct runtime *runtime, struct maroon_task *task) {
    tasks_unwatch(task);
    task->woken = RECORD_WOKEN_CANCELED_BY_CODE;
    call_set(task, CALL_MOVE_BLAMES_CODE, task->result == TASKS_MOVED);
    tasks_store(runtime, task);
}

void call_compensate(struct runtime *runtime, struct maroon_task *task, uint32_t code) {
    tasks_unwatch(task);
    tasks_externals_end(task, code);
    if (code == MRN_CODE_OK && tasks_open_children(task) > 0)
        tasks_children_release(runtime, task);

    tasks_head_write(runtime)->undoing++;
    task->stage = MAROON_STAGE_UNDOING;
    task->result = code;
    call_suspend(runtime, task, 0, call_turn_now(runtime), pieces_room(TASKS_MESSAGE_MAX_BYTES));
}

void call_hold_failure(struct runtime *runtime, struct maroon_task *task) {
    assert(call_state_of(task) == CALL_COMPENSATING);
    call_set_turn(runtime, task, RECORD_TURN_UNRECONCILED);
}

bool call_has_held_failure(const struct runtime *runtime, const struct maroon_task *task) {
    return call_unpaused(runtime, task).turn == RECORD_TURN_UNRECONCILED;
}

bool call_first_held_failure(const struct runtime *runtime, uint64_t *ret_id) {
    return first_with_turn(runtime, RECORD_TURN_UNRECONCILED, ret_id);
}

static void take_active_version(struct runtime *runtime, struct maroon_task *task) {
    const struct method_entry *active = runtime_method_find(runtime, task->service, task->method);
    if (active != NULL && active->application->code != call_version(task) &&
        misread_request(runtime, task, active) == NULL)
        tasks_change_version(runtime, task, active->application->code);
    tasks_child_unlink(runtime, task->id);
}

void call_move(struct runtime *runtime, struct maroon_task *task) {
    if (task->steps > 0 || !runtime_has(runtime, FEATURE_DECISIONS)) {
        call_cancel(runtime, task, TASKS_MOVED);
        return;
    }
    take_active_version(runtime, task);
    tasks_store(runtime, task);
}

static void restart_in_active_version(struct runtime *runtime, struct maroon_task *task) {
    take_active_version(runtime, task);
    tally_set(task, TALLY_IS_RESTARTED, runtime_has(runtime, FEATURE_DECISIONS));
    tasks_moves_count(task);
    call_start_at(runtime, task, call_turn_now(runtime));

    if (call_get(task, CALL_IS_MOVE_CANCELED))
        call_cancel(runtime, task, MRN_CODE_CANCELED);
    if (call_get(task, CALL_MOVE_BLAMES_CODE))
        call_blame_code(runtime, task);
}

void call_end(struct runtime *runtime, struct maroon_task *task, uint32_t code) {
    if (task->stage == MAROON_STAGE_UNDOING)
        tasks_head_write(runtime)->undoing--;
    tasks_unwatch(task);
    tasks_externals_end(task, code);
    if (tasks_open_children(task) > 0)
        tasks_children_release(runtime, task);
    if (code == TASKS_MOVED) {
        restart_in_active_version(runtime, task);
        return;
    }

    tasks_checkpoint_delete(task);
    task->stage = MAROON_STAGE_ENDED;
    task->result = code;
    if (!tasks_has_rule(runtime, FEATURE_SETTLED_WRITES)) /* or else in tasks_wind_down */
        tasks_queue_leave(runtime, task->id);
    uint64_t turn =
        tasks_child_ended(runtime, task) ? TURN_NEVER : tasks_forget_turn(runtime, task);
    if (runtime_has(runtime, FEATURE_SETTLED_CHILDREN))
        turn = tasks_wind_down(runtime, task);

    tasks_count_finished(runtime, task);
    count_living(runtime, task, -1);
    call_suspend(runtime, task, 0, turn, 0);
}

void call_delete(struct runtime *runtime, uint64_t id) {
    struct maroon_task task;
    if (transition_observer != NULL && tasks_read(runtime, id, &task))
        transition_report(TRANSITION_OF_CALL, call_state_of(&task), CALL_ABSENT);
    (void)maroon_task_delete(id);
}

/* ---- external calls ---- */

static void set_phase(struct maroon_outside *external, uint32_t phase) {
    external->answered = (uint32_t)record_put(external->answered, PROGRESS_PHASE, phase);
}

/* Precedes the write of the row. */
static void report_external_state(uint64_t id, enum external_state to) {
    struct maroon_outside before;
    if (transition_observer == NULL)
        return;

    const bool exists = runtime_generations_read(
        &tasks_table(module_current->runtime, TASKS_TABLE_OUTSIDE)->rows, &id, &before);
    transition_report(TRANSITION_OF_EXTERNAL, exists ? external_state_of(&before) : EXTERNAL_ABSENT,
                      to);
}

static void reserve_for_claim(int64_t bytes) {
    struct runtime *runtime = module_current->runtime;
    if (bytes == 0)
        return;

    struct tasks_head *head = tasks_head_write(runtime);
    head->reserved_bytes += (uint64_t)bytes;
    head->claimed_bytes += (uint64_t)bytes;
    runtime->state.budget_left_bytes -= bytes;
}

static void delete_delivery(const struct maroon_outside *external) {
    struct runtime *runtime = module_current->runtime;
    struct maroon_delivery delivery;
    if (tasks_is_legacy(runtime) || !maroon_delivery_get(external->id, &delivery))
        return;

    if (delivery.held_us != 0)
        tasks_head_write(runtime)->held--;
    (void)maroon_delivery_delete(external->id);
}

void external_create(const struct maroon_task *task, struct maroon_outside *external) {
    const struct runtime *runtime = module_current->runtime;
    external->task = task->id;
    external->cluster = tasks_key_base(runtime, task, external);
    if (external_is_named(external))
        tasks_name_seal(external);
    external->free_us = tasks_service_us(runtime);
    external->begun_us = region(runtime)->logical_time_us;
    const bool is_held = tasks_external_stamp(task, external);
    report_external_state(external->id, EXTERNAL_PENDING);
    maroon_outside_insert(external);

    tasks_observe_external(runtime, RUNTIME_EVENT_EXTERNAL_REQUESTED, external);
    if (is_held)
        tasks_hold_unreconciled(task, external);
}

void external_create_discarded(struct maroon_outside *external, uint32_t code) {
    set_phase(external, RECORD_DISCARDED);
    external->code = code;
    external->free_us = UINT64_MAX;
    report_external_state(external->id, EXTERNAL_DISCARDED);
    maroon_outside_insert(external);
}

void external_save(struct maroon_outside *external) {
    const enum external_state state = external_state_of(external);
    const int64_t before_bytes = tasks_claimed_room(external);
    external_set(external, EXTERNAL_HAS_ROOM,
                 state == EXTERNAL_CLAIMED &&
                     external_get(external, EXTERNAL_RESERVES_WHEN_CLAIMED));
    reserve_for_claim(tasks_claimed_room(external) - before_bytes);

    report_external_state(external->id, state);
    external->service = external_service(external);
    maroon_outside_save(external);
}

void external_line_up(struct maroon_outside *external, uint32_t line) {
    /* An expired lease must not keep the room for which the calls ahead of it in line are waiting. */
    reserve_for_claim(-(int64_t)tasks_claimed_room(external));
    external_set(external, EXTERNAL_HAS_ROOM, false);

    external->service = external_line_word(external_service(external), line);
    maroon_outside_save(external);
}

void external_claim(struct maroon_outside *external, uint64_t gateway, uint32_t mark) {
    const struct runtime *runtime = module_current->runtime;
    external->gateway = gateway;
    external->code = mark;
    if (external->taken++ == 0 && !tasks_is_legacy(runtime))
        external->claimed_us = region(runtime)->logical_time_us;
    tasks_observe_external(runtime, RUNTIME_EVENT_EXTERNAL_ATTEMPT, external);
    external_renew(external);
}

void external_renew(struct maroon_outside *external) {
    external->free_us = tasks_service_us(module_current->runtime) + TASKS_LEASE_US;
    external_save(external);
}

void external_schedule(struct maroon_outside *external, uint64_t due_us) {
    external->gateway = 0;
    external->free_us = due_us;
    external_save(external);
}

void external_hold(struct maroon_outside *external, const char *message) {
    struct runtime *runtime = module_current->runtime;
    struct maroon_delivery delivery;
    (void)maroon_delivery_get(external->id, &delivery);
    if (delivery.held_us == 0) {
        tasks_head_write(runtime)->held++;
        delivery.held_us = region(runtime)->logical_time_us | 1;
    }
    delivery.released = 0;
    maroon_delivery_save(&delivery);

    char text[sizeof external->message] = ""; /* `message` may be the row's own */
    (void)tasks_copy_message(text, sizeof text, message, strlen(message));
    memcpy(external->message, text, sizeof text);
    takeover_set(external, TAKEOVER_IS_TAKEN, false);
    external->taken += external->taken == 0; /* a held request counts as sent */
    external_schedule(external, UINT64_MAX);
    tasks_observe_external(runtime, RUNTIME_EVENT_EXTERNAL_HELD, external);
}

void external_release(struct maroon_outside *external, bool may_be_sent) {
    struct runtime *runtime = module_current->runtime;
    if (may_be_sent) {
        struct maroon_delivery delivery;
        (void)maroon_delivery_get(external->id, &delivery);
        delivery.held_us = 0;
        delivery.released = 1;
        maroon_delivery_save(&delivery);
        tasks_head_write(runtime)->held--;
    } else {
        delete_delivery(external);
        external->taken = 0;
    }

    external->message[0] = '\0';
    external_schedule(external, tasks_service_us(runtime));
}

void external_answer(struct maroon_outside *external, uint32_t code, const void *bytes,
                     uint32_t length_bytes, bool keeps_request) {
    delete_delivery(external);
    pieces_write(external->id, PIECE_ANSWER, 0, bytes, length_bytes);
    if (external->request_bytes > KEPT_REQUEST_MAX_BYTES && !keeps_request) {
        pieces_cut(external->text, PIECE_ASK, external->names_bytes + external->request_bytes,
                   external->names_bytes);
        external->request_bytes = 0;
    }

    if (tasks_has_rule(module_current->runtime, FEATURE_KEPT_OUTCOMES))
        external_set(external, EXTERNAL_IS_UNRECEIVED, true);
    takeover_clear(external);
    set_phase(external, RECORD_ANSWERED);
    external->code = code;
    external->answer_bytes = length_bytes;
    external->free_us = UINT64_MAX;
    tasks_pin_release(external);
    external_save(external);
}

void external_retry_fault(struct maroon_outside *external) {
    if (!external_is_open(external)) {
        pieces_cut(external->id, PIECE_ANSWER, external->answer_bytes, 0);
        set_phase(external, RECORD_OPEN);
        external->answer_bytes = external->code = external->unknown = 0;
    }

    external->taken = 0; /* a fault has done no work */
    external_set(external, EXTERNAL_IS_FAULT, false);
    external_schedule(external, tasks_service_us(module_current->runtime) +
                                    tasks_pause_us(external->unknown++));
}

void external_set_reported(struct maroon_outside *external, bool is_reported) {
    assert(!external_is_open(external));
    set_phase(external, is_reported ? RECORD_REPORTED : RECORD_ANSWERED);
    external_save(external);
}

void external_discard(struct maroon_outside *external) {
    delete_delivery(external);
    external->task = EXTERNAL_DISCARDED_OWNER;
    set_phase(external, RECORD_DISCARDED);
    external->free_us = UINT64_MAX;
    external_save(external);
}

void external_delete(const struct maroon_outside *external) {
    if (external->undoes == 0) { /* otherwise the compensation owns the request */
        pieces_cut(external->text, PIECE_ASK, external->names_bytes + external->request_bytes, 0);
        tasks_pin_delete(external_label(external));
    }
    if (external_label(external).is_pinned)
        tasks_deadline_delete(external->id);
    if (external_is_named(external))
        tasks_name_delete(external->id);
    if (external_label(external).is_traced)
        tasks_trace_delete_external(external);
    pieces_cut(external->id, PIECE_ANSWER, external->answer_bytes, 0);
    delete_delivery(external);
    reserve_for_claim(-(int64_t)tasks_claimed_room(external));

    report_external_state(external->id, EXTERNAL_ABSENT);
    (void)maroon_outside_delete(external->id);
}
