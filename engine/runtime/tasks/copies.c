#include "runtime/tasks/copies.h"

#include <stdio.h>

#include "runtime/exec/module.h"
#include "runtime/exec/report.h"
#include "schema/slots.h"

#define WARNED_DELETES 100 /* per step, which bounds the cost of a bulk delete */

static bool is_in_older_version(const struct runtime *runtime, const struct maroon_task *task) {
    return task->code != 0 && history_bytes(task) > 0 &&
           runtime_code_record(runtime, task->code - 1)->status != RUNTIME_CODE_ACTIVE;
}

static uint64_t stored_change(const struct row_table *table, const void *row) {
    uint64_t stored[ROW_WORDS];
    (void)module_read_stored(table, row, stored);
    return module_change_of(table->schema, stored);
}

static bool is_skipped(const struct history_entry *entry) {
    return entry->kind == HISTORY_NEXT && entry->argument != 0;
}

/* Finds the last entry about the row. Unless `change` is 0, the entry must have that change number. */
static bool find_entry(struct bytes history, const struct row_table *table, const void *row,
                       uint64_t change, struct history_entry *ret_entry) {
    struct history_entry entry;
    struct bytes key;
    bool is_found = false;
    if (!history_key(table, row, module_scratch(HISTORY_MAX_BYTES), &key))
        return false;

    while (history_next(&history, &entry))
        if ((change == 0 || entry.change == change) && !is_skipped(&entry) &&
            history_is_about_row(&entry, table, key)) {
            *ret_entry = entry;
            is_found = true;
        }
    return is_found;
}

/* A write that changes no value is visible, because it may be meant as a signal. */
static bool differs_invisibly(struct bytes history, const struct row_table *table, const void *row,
                              uint64_t change) {
    const uint64_t stored = stored_change(table, row);
    struct history_entry copy;
    struct bytes now;
    if (table->to_code == NULL || change == 0 || stored == 0 || stored == change ||
        !find_entry(history, table, row, change, &copy) ||
        !history_stored_row(table, row, module_scratch(HISTORY_MAX_BYTES), &now))
        return false;

    return schema_differs_invisibly(table->code->message,
                                    (struct schema_bytes){copy.output.at, pb_length(copy.output)},
                                    (struct schema_bytes){now.at, pb_length(now)});
}

/* ---- within the method ---- */

uint64_t copies_change_of(const struct row_table *table, const void *row) {
    const struct runtime *runtime = module_current->runtime;
    const struct maroon_task *task = &module_current->step->task;
    const uint64_t change = module_change_of(table->code, row);
    if (!is_in_older_version(runtime, task) || stored_change(table, row) == change)
        return change;

    const uint64_t mark = module_scratch_mark();
    const bool is_current = differs_invisibly(history_read(runtime, task), table, row, change);
    module_scratch_release(mark);
    return is_current ? stored_change(table, row) : change;
}

/* A row that the call has created may vanish, because the cleanup then erases nothing. */
static bool is_stale(const struct history_entry *copy, uint64_t stored) {
    const bool is_created = copy->kind == HISTORY_SAVE && copy->argument == 0;
    return copy->change != stored && !(is_created && stored == 0);
}

static void handle_stale_delete(const struct runtime *runtime, const struct row_table *table) {
    char text[256];
    snprintf(text, sizeof text,
             "deletes a row of %.80s that was changed or deleted after this call read it; read the "
             "row again after the wait",
             table->code->message->name);
    if (module_current->application->schema->is_strict)
        module_stop(MRN_CODE_ABORTED, text);
    report_step_warning(runtime, text);
}

void copies_check_delete(const struct row_table *table, const void *key) {
    const struct runtime *runtime = module_current->runtime;
    struct task_step *step = module_current->step;
    const bool is_bulk = step->history.delete_count++ >= WARNED_DELETES;
    if (history_bytes(&step->task) == 0 || step->history.overflows ||
        (is_bulk && !module_current->application->schema->is_strict))
        return;

    const uint64_t mark = module_scratch_mark();
    const struct bytes running = bytes_of(step->history.bytes, step->history.length_bytes);
    struct history_entry last;
    if (!find_entry(running, table, key, 0, &last)) {
        const struct bytes history = history_read(runtime, &step->task);
        if (find_entry(history, table, key, 0, &last) &&
            is_stale(&last, stored_change(table, key)) &&
            !differs_invisibly(history, table, key, last.change))
            handle_stale_delete(runtime, table);
    }
    module_scratch_release(mark);
}

/* ---- watches ---- */

struct watch_check {
    const struct maroon_task *task;
    uint32_t place;
    bool is_invisible;
};

static void check_watch(void *user) {
    struct watch_check *check = user;
    struct runtime *runtime = module_current->runtime;
    const struct bytes history = history_read(runtime, check->task);
    struct history_entry entry;
    struct method_entry own;
    uint64_t row[ROW_WORDS];
    for (struct bytes in = history; history_next(&in, &entry);) {
        if (entry.kind != HISTORY_WATCH || entry.result != check->place ||
            !tasks_method(runtime, check->task, &own))
            continue;

        const struct row_table *table = tasks_table_with_id(own.application, entry.subject);
        check->is_invisible = table != NULL && table->code != NULL &&
                              history_decode_key(table->code, entry.input, row) &&
                              differs_invisibly(history, table, row, entry.argument);
    }
}

bool copies_change_is_invisible(struct runtime *runtime, const struct maroon_task *task,
                                uint32_t place) {
    struct mrn_context *context = &runtime->context;
    struct watch_check check = {task, place, false};
    if (!is_in_older_version(runtime, task))
        return false;

    const uint64_t mark = context->scratch_used_bytes;
    (void)module_system(context, check_watch, &check);
    runtime_scratch_release(context, mark);
    return check.is_invisible;
}
