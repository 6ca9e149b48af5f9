#include "runtime/deploy/usage.h"
#include "runtime/tasks/record.h"
#include "runtime/tasks/repair/history.h"
#include "runtime/tasks/started.h"

#include "runtime/internal.h"
#include "runtime/upcalls.h"

static_assert(CODES_TABLES_MAX >= CATALOGUE_TABLES_MAX, "a slot for each table");

static void add_table(struct codes_usage *usage, const struct deployed_application *application,
                      const struct row_table *table) {
    const struct generations *rows = &table->rows;
    struct codes_table *to = &usage->tables[usage->table_count++];
    *to = (struct codes_table){.active = application->rows.code - 1,
                               .place = (uint32_t)(table->schema - application->stored->tables),
                               .rows = runtime_generations_count(rows),
                               .settled_bytes = runtime_table_owned_bytes(rows->list[0].rows)};
    for (uint32_t i = 1; i < rows->count; i++) {
        uint64_t moved_bytes = (uint64_t)runtime_table_count(rows->list[i].rows) *
                               runtime_row_state_bytes(table->schema);
        to->settled_bytes += moved_bytes;
        usage->settled_bytes += moved_bytes - runtime_table_owned_bytes(rows->list[i].rows);
    }
}

void runtime_usage(const struct runtime *runtime, struct codes_usage *ret_usage) {
    *ret_usage = (struct codes_usage){0};
    if (runtime->deployment == NULL)
        return;
    ret_usage->exec_seq = runtime_exec_seq(runtime);
    ret_usage->level = runtime_level(runtime);
    ret_usage->state_bytes = runtime->rules.state_bytes;
    ret_usage->used_bytes =
        (uint64_t)((int64_t)runtime->rules.state_bytes - runtime->state.budget_left_bytes);
    ret_usage->settled_bytes = ret_usage->used_bytes;
    ret_usage->external_calls =
        runtime_generations_count(&tasks_table(runtime, TASKS_TABLE_OUTSIDE)->rows);
    for (uint32_t a = 0; a < CATALOGUE_SYSTEM; a++) {
        const struct deployed_application *application = &runtime->deployment->applications[a];
        for (uint32_t i = 0; i < application->rows.table_count; i++)
            add_table(ret_usage, application, &application->rows.tables[i]);
    }
}

const void *runtime_stored_schema(const struct runtime *runtime, uint32_t place,
                                  size_t *ret_length_bytes) {
    if (place >= runtime_version_slots(runtime) ||
        runtime_version_record(runtime, place)->status != RUNTIME_VERSION_ACTIVE)
        return NULL;
    const struct application_record *application =
        &runtime_catalogue(runtime)
             ->applications[runtime_version_record(runtime, place)->application - 1];
    const struct blob *layout = &application->layouts[application->newest];
    *ret_length_bytes = layout->length_bytes;
    return runtime_blob_at(runtime, layout);
}

void runtime_usage_basis(const struct codes_usage *usage, uint32_t place,
                         struct schema_plan_basis *basis) {
    basis->row_bytes = runtime_row_state_bytes;
    basis->indexes_bytes =
        level_has(usage->level, FEATURE_MEMORY_BUDGET) ? runtime_indexes_row_bytes : NULL;
    basis->state_bytes = usage->state_bytes;
    basis->used_bytes = usage->used_bytes;
    basis->settled_bytes = usage->settled_bytes;
    basis->external_calls = usage->external_calls;
    basis->indexes_slots = level_has(usage->level, FEATURE_INDEXED_STRINGS);
    basis->keeps_indexes = level_has(usage->level, FEATURE_KEPT_INDEXES);
    basis->charges_caller = level_has(usage->level, FEATURE_LARGE_CHANGES);
    basis->pauses_calls = level_has(usage->level, FEATURE_BLOCKED_CALLS);
    basis->find_misread =
        level_has(usage->level, FEATURE_EXACT_HISTORIES) ? history_recoded_type : NULL;
    for (uint32_t i = 0; i < usage->table_count; i++) {
        const struct codes_table *table = &usage->tables[i];
        if (table->active != place)
            continue;
        basis->tables[table->place].rows = table->rows;
        basis->tables[table->place].settled_bytes = table->settled_bytes;
    }
}

/* ---- started calls, registered compensations and watched tables ---- */

uint32_t runtime_unstarted_calls(const struct runtime *runtime, uint32_t place) {
    return runtime->deployment != NULL ? tasks_unstarted_count(runtime, place) : 0;
}

/* Returns method_count if the method is not listed. */
static uint32_t census_find(const struct census *census, uint32_t service, uint32_t method) {
    uint32_t at = 0;
    while (at < census->method_count &&
           (census->methods[at].method != method || census->methods[at].service != service))
        at++;
    return at;
}

static void census_note(struct census *census, uint32_t service, uint32_t method) {
    const uint32_t at = census_find(census, service, method);
    if (at == CENSUS_METHODS_MAX)
        return;
    census->method_count += at == census->method_count;
    census->methods[at] = (struct census_method){service, method, true};
}

static uint32_t census_table_id(const struct schema_table *table) {
    return wire_name_id(table->message->name, strlen(table->message->name));
}

static void census_note_watch(const struct runtime *runtime, struct census *census,
                              const struct maroon_watch *watch) {
    struct maroon_task task;
    const struct schema *schema =
        tasks_read(runtime, watch->task, &task) && call_version(&task) != 0
            ? runtime->deployment->codes[call_version(&task) - 1]
            : NULL;
    if (schema != NULL && watch->table < schema->table_count)
        census_note(census, census_table_id(&schema->tables[watch->table]), 0);
}

static void census_end_pass(struct census *census) {
    uint32_t kept = 0;
    for (uint32_t i = 0; i < census->method_count; i++) {
        if (!census->methods[i].seen)
            continue;
        census->methods[kept] = census->methods[i];
        census->methods[kept++].seen = false;
    }
    census->method_count = kept;
    census->has_passed = true;
}

/* Deleting a row moves the last one into its slot, so a pass from the end misses no row that stays. */
bool runtime_census_advance(const struct runtime *runtime, uint32_t rows_max,
                            struct census *census) {
    if (runtime->deployment == NULL)
        return true;
    tasks_started_advance(runtime, rows_max);

    const struct generations *rows = &tasks_table(runtime, TASKS_TABLE_ON_FAILURE)->rows;
    const struct generations *watches = &tasks_table(runtime, TASKS_TABLE_WATCH)->rows;
    const bool starts = census->rows_left == 0 && census->watches_left == 0;
    if (starts || census->rows_left > runtime_generations_count(rows))
        census->rows_left = runtime_generations_count(rows);
    if (starts || census->watches_left > runtime_generations_count(watches))
        census->watches_left = runtime_generations_count(watches);

    uint64_t row[ROW_WORDS];
    for (uint32_t i = 0; i < rows_max && census->rows_left > 0; i++) {
        const struct maroon_on_failure *compensation =
            runtime_generations_row(rows, --census->rows_left, row);
        if (compensation->names_bytes == 0) /* otherwise it is external */
            census_note(census, compensation->service, compensation->method);
    }
    for (uint32_t i = 0; i < rows_max && census->watches_left > 0; i++)
        census_note_watch(runtime, census,
                          runtime_generations_row(watches, --census->watches_left, row));

    const bool has_ended = census->rows_left == 0 && census->watches_left == 0;
    if (has_ended)
        census_end_pass(census);
    return has_ended;
}

static bool census_has_table(const struct census *census, const struct schema_table *table) {
    return census_find(census, census_table_id(table), 0) < census->method_count;
}

static bool census_has(const struct census *census, const struct schema_method *method) {
    return census_find(census, wire_name_id(method->service, strlen(method->service)),
                       wire_name_id(method->name, strlen(method->name))) < census->method_count;
}

void runtime_census_basis(const struct census *census, struct schema_plan_basis *basis) {
    basis->census = census;
    basis->is_registered = census_has;
    basis->is_watched = census_has_table;
    basis->census_is_partial = !census->has_passed || census->method_count == CENSUS_METHODS_MAX;
}
