#include "runtime/tasks/repair/copies.h"

#include <stdio.h>

#include "runtime/exec/module.h"
#include "runtime/exec/report.h"
#include "runtime/tasks/ids.h"
#include "runtime/tasks/repair/checkpoints.h"
#include "runtime/tasks/repair/seen_rows.h"
#include "schema/slots.h"

#define WARNED_DELETES 100 /* per step, which bounds the cost of a bulk delete */
#define ADVICE ", perhaps by a child call; read the row and test the condition here"

static bool is_in_older_version(const struct runtime *runtime, const struct maroon_task *task) {
    return call_version(task) != 0 && history_bytes(task) > 0 &&
           runtime_version_record(runtime, call_version(task) - 1)->status !=
               RUNTIME_VERSION_ACTIVE;
}

static uint64_t stored_change(const struct row_table *table, const void *row) {
    uint64_t stored[ROW_WORDS];
    (void)module_read_stored(table, row, stored);
    return module_change_of(table->schema, stored);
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
        if ((change == 0 || entry.change == change) && !history_is_skipped(&entry) &&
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
    const struct task_step *step = module_current->step;
    const uint64_t change = module_change_of(table->code, row);
    if (step == NULL || !is_in_older_version(runtime, &step->task) ||
        stored_change(table, row) == change)
        return change;

    const uint64_t mark = module_scratch_mark();
    const bool is_current =
        differs_invisibly(history_read(runtime, &step->task), table, row, change);
    module_scratch_release(mark);
    return is_current ? stored_change(table, row) : change;
}

/* A row that the call has created may vanish, because the cleanup then erases nothing. */
static bool is_stale(const struct history_entry *copy, uint64_t stored) {
    const bool is_created = copy->kind == HISTORY_SAVE && copy->argument == 0;
    return copy->change != stored && !(is_created && stored == 0);
}

static void handle_stale_delete(const struct row_table *table, const char *cause) {
    char text[256];
    snprintf(text, sizeof text, "deletes a row of %.80s that was %s", table->code->message->name,
             cause);
    if (module_current->application->schema->is_strict)
        module_stop(MRN_CODE_ABORTED, text);
    report_step_warning(module_current->runtime, text);
}

/* Whether the call has read the row since it last deleted it. Level 10 takes every access for a read. */
static bool has_read(struct bytes history, const struct row_table *table, const void *row) {
    struct history_entry entry;
    struct bytes key;
    bool is_read = false;
    if (!runtime_has(module_current->runtime, FEATURE_BLIND_DELETES))
        return true;
    if (!history_key(table, row, module_scratch(HISTORY_MAX_BYTES), &key))
        return false;

    while (history_next(&history, &entry))
        if (entry.kind != HISTORY_SAVE && !history_is_skipped(&entry) &&
            history_is_about_row(&entry, table, key))
            is_read = entry.kind != HISTORY_DELETE;
    return is_read;
}

/* `last` is the call's last access of the row. */
static void check_own_read(struct bytes history, const struct row_table *table, const void *key,
                           const struct history_entry *last) {
    if (is_stale(last, stored_change(table, key)) &&
        !differs_invisibly(history, table, key, last->change))
        handle_stale_delete(table, "changed or deleted after this call read it; read the row again "
                                   "after the wait");
}

/* Returns false if it knows no read of the row. */
static bool check_earlier_read(struct task_step *step, const struct row_table *table,
                               const void *key) {
    const struct runtime *runtime = module_current->runtime;
    struct maroon_task reader;
    uint64_t change, call;
    if (!seen_rows_find_earlier(step, table, key, &change, &call))
        return false;
    if (change == stored_change(table, key))
        return true;

    if (call == step->task.id)
        handle_stale_delete(table, "changed after this call read it before a checkpoint" ADVICE);
    else if (tasks_read(runtime, call, &reader) &&
             !differs_invisibly(history_read(runtime, &reader), table, key, change))
        handle_stale_delete(table, "changed after a parent call read it" ADVICE);
    return true;
}

/* Whether the method may act on the reads of another method. */
static bool depends_on_other_reads(const struct maroon_task *task, struct bytes history) {
    const struct runtime *runtime = module_current->runtime;
    struct history_entry entry;
    while (history_next(&history, &entry))
        if (entry.kind == HISTORY_CHILD)
            return true;
    return tasks_checkpoint_of(runtime, task).advanced ||
           (tasks_id_is_assigned(runtime, task->id) && !report_is_scheduled_run(runtime, task));
}

/* Returns false if the delete may erase a change, and no read tells whether it does. */
static bool check_unseen_row(struct task_step *step, const struct row_table *table,
                             const void *key) {
    const bool is_strict = module_current->application->schema->is_strict;
    const bool is_compensation = module_current->context->step == NULL;
    const bool exists = stored_change(table, key) != 0;
    const bool is_bulk = step->seen.noted_count > SEEN_ROWS_MAX ||
                         (!is_strict && step->seen.checked_count++ >= WARNED_DELETES);
    if (is_compensation || is_bulk)
        return !exists;

    const struct bytes history = history_read(module_current->runtime, &step->task);
    struct history_entry last;
    const bool has_entry = find_entry(history, table, key, 0, &last);
    if (has_entry && has_read(history, table, key)) {
        check_own_read(history, table, key, &last);
        return true;
    }

    /* If the call has deleted or created the row, any earlier read was of another row with this key. */
    return !exists || (!has_entry && check_earlier_read(step, table, key)) ||
           !depends_on_other_reads(&step->task, history);
}

void copies_check_delete(struct task_step *step, const struct row_table *table, const void *key) {
    const bool is_clients_transaction = module_current->step != NULL && !step->stored;
    if (is_clients_transaction || seen_rows_in_step(&step->seen, table, key))
        return;

    const uint64_t mark = module_scratch_mark();
    if (!check_unseen_row(step, table, key) &&
        !(step->seen.warned_tables & runtime_table_bit(table))) {
        step->seen.warned_tables |= runtime_table_bit(table);
        report_unchecked_delete(module_current->context, table);
    }
    module_scratch_release(mark);
    seen_rows_note(&step->seen, table, key);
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
                              history_decode_key(table, entry.input, row) &&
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
