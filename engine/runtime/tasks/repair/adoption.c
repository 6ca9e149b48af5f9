#include "runtime/tasks/repair/adoption.h"

#include "common/mutant.h"
#include "runtime/exec/module.h"
#include "runtime/exec/observe.h"
#include "runtime/exec/read.h"
#include "runtime/tasks/children.h"
#include "runtime/tasks/repair/checkpoints.h"

bool adoption_fits(const struct runtime *runtime, const struct maroon_task *task,
                   const struct playback_result *played) {
    const int64_t more_bytes =
        (int64_t)pieces_room(task->request_bytes + played->memory_bytes) -
        pieces_room(task->request_bytes + task->saved_bytes) +
        (int64_t)(task->asks + task->undos) * pieces_room(sizeof(struct pin));
    return more_bytes <= 0 || more_bytes <= runtime->state.budget_left_bytes;
}

/* A watch finds its row by a hash. Its table and key are only shown to operators. */
static void adopt_watches(const struct maroon_task *task, struct history_list history,
                          const struct row_application *version) {
    const struct history_entry *entry = history.entries + history.count;
    for (uint32_t i = task->watches; i-- > 0;) {
        struct maroon_watch watch;
        (void)maroon_watch_get(task->first_watch + i, &watch);
        while (entry > history.entries &&
               ((--entry)->kind != HISTORY_WATCH || entry->result != watch.place))
            continue;

        const struct row_table *table = tasks_table_with_id(version, entry->subject);
        uint64_t row[ROW_WORDS], stored[KEY_WORDS];
        if (entry->kind != HISTORY_WATCH || table == NULL || table->code == NULL ||
            !history_decode_key(table, entry->input, row))
            continue;
        module_stored_key(table, row, stored);
        tasks_watch_describe(table, (uint32_t)(table - version->tables), row, stored, &watch);
        maroon_watch_save(&watch);
    }
}

static void pin_externals(const struct maroon_task *task) {
    struct maroon_outside_scan scan = maroon_outside_by_task(task->id);
    struct maroon_outside external;
    while (task->asks > 0 && maroon_outside_next(&scan, &external)) {
        if (external_label(&external).is_pinned || MUTANT(saga_move_keeps_positions))
            continue;
        tasks_pin_external(task, &external);
        tasks_pin_release(&external);
        external_save(&external);
    }
}

static void adopt_children(const struct runtime *runtime, const struct maroon_task *task,
                           const struct schema *schema) {
    for (enum child_state state = CHILD_RUNNING; state < CHILD_RELEASED; state++) {
        struct maroon_child_scan scan = maroon_child_by_parent(task->id, state);
        struct maroon_child link;
        while (tasks_open_children(task) > 0 && maroon_child_next(&scan, &link)) {
            const struct maroon_task child = tasks_get(runtime, link.id);
            const struct schema_method *method =
                tasks_method_in(schema, child.service, child.method);
            if (method == NULL) /* only an inherited child, whose position is not used */
                continue;
            link.method = (uint32_t)(method - schema->methods);
            maroon_child_save(&link);
        }
    }
}

/* The playback has registered every compensation without a pin. One with a pin may be from before the
 * checkpoint, so it stays unless the new version has its method, with all fields of the request. */
static void adopt_compensation(const struct runtime *runtime, const struct maroon_task *task,
                               const struct row_application *version,
                               struct maroon_on_failure *compensation) {
    struct request_label label = compensation_label(compensation);
    struct pin pin = {.code = call_version(task)};
    const bool has_pin = tasks_pin_read(runtime, label, &pin);
    if (pin.code != call_version(task))
        return;

    const struct schema_method *old = &tasks_schema_of(runtime, task)->outside[label.position];
    const struct schema_method *next = tasks_external_in(version->schema, tasks_method_ids(old));
    if (next == NULL || (has_pin && history_added_field(next->request, old->request) != NULL))
        return;
    tasks_pin_move(label, version->code);
    label.position = (uint32_t)(next - version->schema->outside);
    compensation_set_label(compensation, label);
    maroon_on_failure_save(compensation);
}

void adoption_apply(struct runtime *runtime, struct maroon_task *task, struct history_list history,
                    const struct method_entry *target, const struct playback_result *played) {
    const struct row_application *version = target->application;
    adopt_watches(task, history, version);
    pin_externals(task);
    adopt_children(runtime, task, version->schema);
    for (uint32_t number = 0; number < task->undos; number++) {
        struct maroon_on_failure compensation;
        (void)maroon_on_failure_get(task->id, number, &compensation);
        if (compensation.names_bytes > 0)
            adopt_compensation(runtime, task, version, &compensation);
    }

    pieces_write(task->id, PIECE_TASK, task->request_bytes, played->memory, played->memory_bytes);
    pieces_cut(task->id, PIECE_TASK, task->request_bytes + task->saved_bytes,
               task->request_bytes + played->memory_bytes);
    task->saved_bytes = played->memory_bytes;
    tasks_change_version(runtime, task, version->code);
    tasks_reserve(runtime, task, tasks_result_room(task, TASKS_MESSAGE_MAX_BYTES));
}
