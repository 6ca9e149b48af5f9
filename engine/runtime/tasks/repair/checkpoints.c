#include "runtime/tasks/repair/checkpoints.h"

#include <assert.h>
#include <string.h>

#include "common/mutant.h"
#include "runtime/exec/module.h"
#include "runtime/tasks/children.h"
#include "runtime/tasks/external/keys.h"
#include "runtime/tasks/queues/queues.h"
#include "runtime/tasks/repair/blocked.h"
#include "runtime/tasks/repair/history.h"
#include "runtime/tasks/repair/misread.h"
#include "runtime/tasks/repair/seen_rows.h"
#include "runtime/tasks/started.h"

struct checkpoint tasks_checkpoint_of(const struct runtime *runtime,
                                      const struct maroon_task *task) {
    struct checkpoint checkpoint = {.service = task->service, .method = task->method};
    if (tasks_has_checkpoint(task))
        pieces_read(runtime, task->id, PIECE_CHECKPOINT, 0, &checkpoint, sizeof checkpoint);
    return checkpoint;
}

static void store(const struct maroon_task *task, const struct checkpoint *checkpoint) {
    pieces_write(task->id, PIECE_CHECKPOINT, 0, checkpoint, sizeof *checkpoint);
}

void tasks_checkpoint_delete(const struct maroon_task *task) {
    if (tasks_has_checkpoint(task))
        pieces_cut(task->id, PIECE_CHECKPOINT, sizeof(struct checkpoint), 0);
}

const struct method_entry *tasks_target(const struct runtime *runtime,
                                        const struct maroon_task *task, uint32_t service,
                                        uint32_t method) {
    const struct method_entry *target = runtime_method_find(runtime, service, method);
    const struct schema *schema = tasks_schema_of(runtime, task);
    if (target == NULL || target->schema == NULL || schema == NULL ||
        strcmp(target->application->schema->name, schema->name) != 0)
        return NULL;
    const struct schema_method *own =
        tasks_method_of(runtime, call_version(task), task->service, task->method);
    return own == NULL || strcmp(own->response->name, target->schema->response->name) == 0 ? target
                                                                                           : NULL;
}

/* ---- pins ---- */

static void count_pin(const struct pin *pin, int32_t more) {
    struct runtime *runtime = module_current->runtime;
    if (pin->code != 0)
        runtime_version_calls_add(runtime, tasks_head_write(runtime), (uint32_t)pin->code - 1,
                                  more);
}

static void pin_store(uint64_t text, struct pin pin) {
    pieces_write(text, PIECE_PIN, 0, &pin, sizeof pin);
    count_pin(&pin, 1);
    tasks_started_add(module_current->runtime, (uint32_t)pin.code);
}

bool tasks_pin_read(const struct runtime *runtime, struct request_label label,
                    struct pin *ret_pin) {
    if (label.is_pinned)
        pieces_read(runtime, label.text, PIECE_PIN, 0, ret_pin, sizeof *ret_pin);
    return label.is_pinned;
}

void tasks_pin_delete(struct request_label label) {
    struct pin pin;
    if (!tasks_pin_read(module_current->runtime, label, &pin))
        return;
    count_pin(&pin, -1);
    pieces_cut(label.text, PIECE_PIN, sizeof pin, 0);
}

void tasks_pin_move(struct request_label label, uint32_t code) {
    struct pin pin;
    if (!tasks_pin_read(module_current->runtime, label, &pin))
        return;
    count_pin(&pin, -1);
    pin_store(label.text, (struct pin){pin.key, code});
}

void tasks_pin_release(const struct maroon_outside *external) {
    const struct runtime *runtime = module_current->runtime;
    struct pin pin;
    if (!tasks_pin_read(runtime, external_label(external), &pin) || pin.code == 0 ||
        external_is_open(external) || external_get(external, EXTERNAL_IS_FAULT) ||
        !tasks_has_rule(runtime, FEATURE_KEPT_OUTCOMES))
        return;

    tasks_pin_move(external_label(external), 0);
}

void tasks_pin_new(const struct maroon_task *task, uint64_t text) {
    const struct runtime *runtime = module_current->runtime;
    struct checkpoint checkpoint = tasks_checkpoint_of(runtime, task);
    pin_store(text,
              (struct pin){checkpoint.next_key++, runtime->context.method->application->code});
    store(task, &checkpoint);
}

void tasks_pin_external(const struct maroon_task *task, struct maroon_outside *external) {
    struct request_label label = external_label(external);
    const uint64_t key = tasks_key_number(label.key_counter, external->place);
    pin_store(external->text,
              (struct pin){key + MUTANT(workflow_checkpoint_changes_key), call_version(task)});
    label.is_pinned = true;
    external_set_label(external, label);
}

/* A compensation without a counter would get its key from a place, so it gets a new number. */
static void pin_compensations(const struct maroon_task *task, struct checkpoint *checkpoint) {
    for (uint32_t i = 0; i < task->undos; i++) {
        struct maroon_on_failure compensation;
        (void)maroon_on_failure_get(task->id, i, &compensation);
        if (compensation.names_bytes == 0)
            continue;
        struct request_label label = compensation_label(&compensation);
        const uint64_t key = tasks_key_counts(label.key_counter)
                                 ? tasks_key_number(label.key_counter, 0)
                                 : checkpoint->next_key++;
        pin_store(compensation.text, (struct pin){key, call_version(task)});
        label.key_counter |= 1;
        label.is_pinned = true;
        compensation_set_label(&compensation, label);
        maroon_on_failure_save(&compensation);
    }
}

void tasks_pin_own_compensations(const struct maroon_task *task, uint32_t code) {
    const struct runtime *runtime = module_current->runtime;
    if (code == 0 || !tasks_has_rule(runtime, FEATURE_KEPT_OUTCOMES))
        return;

    for (uint32_t i = 0; i < task->undos; i++) {
        struct maroon_on_failure compensation;
        (void)maroon_on_failure_get(task->id, i, &compensation);
        if (compensation.names_bytes > 0)
            continue;

        const struct schema_method *method = tasks_method_in(
            runtime->deployment->codes[code - 1], compensation.service, compensation.method);
        const bool needs_pin =
            method == NULL || method->durable ||
            misread_compensation(module_current->runtime, task, &compensation, method) != NULL;
        struct request_label label = compensation_label(&compensation);
        if (needs_pin == label.is_pinned)
            continue;

        if (needs_pin) {
            pin_store(compensation.text, (struct pin){.code = call_version(task)});
            label.is_pinned = true;
        } else {
            tasks_pin_delete(label);
            label.is_pinned = false;
        }
        compensation_set_label(&compensation, label);
        maroon_on_failure_save(&compensation);
    }
}

uint32_t tasks_compensation_code(const struct runtime *runtime, const struct maroon_task *task,
                                 const struct maroon_on_failure *compensation) {
    struct pin pin = {.code = call_version(task)};
    (void)tasks_pin_read(runtime, compensation_label(compensation), &pin);
    return (uint32_t)pin.code;
}

/* Level 10 takes the version of the call's next step. That is the active one if the call has ended in its first step. */
static const struct schema *version_of_request(struct runtime *runtime,
                                               const struct maroon_task *task,
                                               const struct maroon_outside *external) {
    struct method_entry next;
    struct pin pin;
    if (tasks_pin_read(runtime, external_label(external), &pin) && pin.code != 0)
        return runtime->deployment->codes[pin.code - 1];
    if (runtime_has(runtime, FEATURE_REQUEST_KINDS))
        return tasks_schema_of(runtime, task);
    return tasks_method(runtime, task, &next) ? next.application->schema : NULL;
}

struct external_method tasks_external_method(struct runtime *runtime,
                                             const struct maroon_task *task,
                                             const struct maroon_outside *external) {
    const struct schema *schema = version_of_request(runtime, task, external);
    const uint32_t position = external_label(external).position;
    if (schema == NULL)
        return (struct external_method){0};
    if (runtime_has(runtime, FEATURE_REQUEST_KINDS))
        return (struct external_method){schema, tasks_external_named(runtime, schema, external)};
    return (struct external_method){
        schema, position < schema->outside_count ? &schema->outside[position] : NULL};
}

/* ---- timeouts of inherited calls ---- */

struct declared_deadline {
    struct declared_deadline *next;
    uint32_t place;
    uint64_t service_us;
};

void tasks_deadline_declare(struct task_step *step, uint32_t place) {
    const uint64_t service_us = tasks_noted_deadline_us(step, place);
    if (service_us == 0 ||
        !tasks_pauses_on_bugs(module_current->runtime, module_current->application->schema))
        return;
    struct declared_deadline *declared = module_scratch(sizeof *declared);
    *declared = (struct declared_deadline){step->deadlines, place, service_us};
    step->deadlines = declared;
}

uint64_t tasks_deadline_of(const struct runtime *runtime, uint64_t id) {
    uint64_t service_us = 0;
    if (runtime_has(runtime, FEATURE_KEPT_OUTCOMES))
        pieces_read(runtime, id, PIECE_DEADLINE, 0, &service_us, sizeof service_us);
    return service_us;
}

void tasks_deadline_delete(uint64_t id) {
    if (runtime_has(module_current->runtime, FEATURE_KEPT_OUTCOMES))
        pieces_cut(id, PIECE_DEADLINE, sizeof(uint64_t), 0);
}

/* Returns the id of the unfinished external call or child at a place of a wait's flags, or 0. */
static uint64_t unfinished_at(const struct maroon_task *task, uint32_t first) {
    for (uint64_t place = first; place < task->places; place += TASKS_WAIT_PLACES) {
        struct maroon_outside_scan externals =
            maroon_outside_by_task_from(task->id, (uint32_t)place);
        struct maroon_child_scan links =
            maroon_child_by_parent_from(task->id, CHILD_RUNNING, (uint32_t)place);
        struct maroon_outside external;
        struct maroon_child link;
        if (maroon_outside_next(&externals, &external) && external.place == place &&
            external_is_open(&external))
            return external.id;
        if (maroon_child_next(&links, &link) && link.place == place)
            return link.id;
    }
    return 0;
}

uint64_t tasks_deadline_at(const struct task_step *step, uint32_t place) {
    const struct runtime *runtime = module_current->runtime;
    const struct row_application *application = module_enter(tasks_application(runtime));
    const uint64_t id = unfinished_at(&step->task, place);
    (void)module_enter(application);
    const uint64_t service_us = id != 0 ? tasks_deadline_of(runtime, id) : 0;
    if (service_us == 0)
        return UINT64_MAX;
    const uint64_t now_us = tasks_service_us(runtime);
    return region(runtime)->logical_time_us + (service_us > now_us ? service_us - now_us : 0);
}

static void store_deadlines(const struct runtime *runtime, const struct task_step *step) {
    for (const struct declared_deadline *d = step->deadlines; d != NULL; d = d->next) {
        const uint64_t id = unfinished_at(&step->task, d->place);
        const uint64_t stored_us = id != 0 ? tasks_deadline_of(runtime, id) : 0;
        if (id != 0 && (stored_us == 0 || d->service_us < stored_us))
            pieces_write(id, PIECE_DEADLINE, 0, &d->service_us, sizeof d->service_us);
    }
}

/* ---- setting a checkpoint ---- */

void tasks_checkpoint(struct runtime *runtime, struct maroon_task *task, uint32_t service,
                      uint32_t method, enum checkpoint_kind kind) {
    struct checkpoint checkpoint = tasks_checkpoint_of(runtime, task);
    const uint32_t expired = kind == CHECKPOINT_CONTINUED || MUTANT(workflow_repair_drops_inherited)
                                 ? checkpoint.inherited
                                 : 0;
    assert(task->saved_bytes == 0 && task->watches == 0);
    history_delete(runtime, task);
    if (kind != CHECKPOINT_REPEATED)
        seen_rows_delete(runtime, task);
    if (kind == CHECKPOINT_CONTINUED)
        store_deadlines(runtime, runtime->deployment->step);
    if (!tasks_has_checkpoint(task)) {
        checkpoint.next_key = tasks_key_number(call_get(task, CALL_KEY_COUNTER), task->places);
        pin_compensations(task, &checkpoint);
    }
    if (MUTANT(workflow_checkpoint_reuses_keys))
        checkpoint.next_key = 0;
    task->places = tasks_externals_inherit(task, expired, 0);
    task->places = tasks_children_inherit(runtime, task, expired, task->places);
    task->waits_for = MRN_WAIT_FOR(MRN_WAIT_OVER);
    call_set(task, CALL_IS_CHECKPOINTED, true);
    checkpoint.service = service;
    checkpoint.method = method;
    checkpoint.inherited = task->places;
    checkpoint.advanced |= kind != CHECKPOINT_REPEATED;
    store(task, &checkpoint);
}

void tasks_checkpoint_request(struct maroon_task *task, const void *request,
                              uint32_t request_bytes) {
    pieces_cut(task->id, PIECE_TASK, task->request_bytes, request_bytes);
    pieces_write(task->id, PIECE_TASK, 0, request, request_bytes);
    task->request_bytes = request_bytes;
}

/* ---- functions that methods call ---- */

static struct task_step *continuing_step(void) {
    struct task_step *step = tasks_waiting_step();
    if (!tasks_pauses_on_bugs(module_current->runtime, module_current->application->schema))
        module_stop(MRN_CODE_UNIMPLEMENTED,
                    "checkpoints need cluster level 9 and option (maroon.semantics) = 2");
    return step;
}

void mrn_task_continue(uint32_t method, const void *request) {
    struct task_step *step = continuing_step();
    const struct schema *schema = module_current->application->schema;
    if (method >= schema->method_count)
        module_stop(MRN_CODE_INTERNAL, "a method that the schema does not have");
    const struct schema_method *target = &schema->methods[method], *own = module_current->method;
    if (!target->durable || strcmp(target->response->name, own->response->name) != 0)
        module_stop_reason(REASON_CHECKPOINT_TARGET, NULL, "%.200s|%.200s", own->response->name,
                           target->name);
    struct deferred_call *deferred = tasks_defer(step, target, false, request);
    deferred->continues = true;
    tasks_queue_continue(module_current->runtime, step, deferred);
    step->continues = true;
    step->limit_us = 0;
    step->watch_count = 0;
    module_leave();
}

uint32_t mrn_task_inherited(uint32_t method, uint32_t place) {
    struct task_step *step = continuing_step();
    const struct schema *schema = module_current->application->schema;
    const bool outside = (method & MRN_OUTSIDE) != 0;
    const uint32_t position = method & ~MRN_OUTSIDE;
    if (position >= (outside ? schema->outside_count : schema->method_count))
        module_stop(MRN_CODE_INTERNAL, "a method that the schema does not have");
    if (place >= tasks_checkpoint_of(module_current->runtime, &step->task).inherited)
        return MRN_WAIT_OVER;
    return outside ? tasks_external_adopt(step, place, &schema->outside[position])
                   : tasks_child_adopt(step, place, &schema->methods[position]);
}
