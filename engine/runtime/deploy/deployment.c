#include "runtime/deploy/deployment.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "runtime/internal.h"
#include "runtime/upcalls.h"
#include "wasm/wasm.h"

/* ---- tables ---- */

uint32_t runtime_deployed_table(const struct runtime *runtime, uint32_t application, uint32_t place,
                                uint32_t generation) {
    const struct table_record *tables = runtime_catalogue(runtime)->tables;
    uint32_t number = 0;
    while (number < REGION_TABLES_MAX &&
           (tables[number].application != application + 1 || tables[number].place != place ||
            tables[number].generation != generation))
        number++;
    return number;
}

struct row_table *runtime_deployed_rows(const struct deployed_application *application,
                                        uint32_t place) {
    uint32_t i = 0;
    while (i < application->rows.table_count &&
           application->rows.tables[i].schema != &application->stored->tables[place])
        i++;
    assert(i < application->rows.table_count);
    return &application->rows.tables[i];
}

/* `schema`: of its rows; NULL: it has the number of the last change. */
static void table_shape(struct runtime *runtime, uint32_t number,
                        const struct schema_table *schema) {
    struct table *table = &runtime->tables[number];
    *table = (struct table){0};
    if (schema == NULL)
        runtime_table_shape(table, sizeof(uint64_t), sizeof(uint64_t), 0);
    else
        runtime_table_shape(table, schema->key_bytes, schema->message->bytes - schema->key_bytes,
                            0);
    runtime_table_number(runtime, table, number + 3);
    runtime_table_place_nowhere(table);
    table->entries_max = schema == NULL ? 1 : schema->max_rows;
    if (table->entries_max == 0 || table->entries_max > RUNTIME_ENTRIES_MAX)
        table->entries_max = RUNTIME_ENTRIES_MAX;
}

/* Each of the application's numbers gets its shape. False: one cannot be of this application. */
static bool tables_open(struct runtime *runtime, uint32_t place) {
    const struct deployed_application *application = &runtime->deployment->applications[place];
    const struct table_record *tables = runtime_catalogue(runtime)->tables;
    for (uint32_t number = 0; number < REGION_TABLES_MAX; number++) {
        const struct table_record *record = &tables[number];
        const struct schema *layout = application->layouts[record->layout];
        if (record->application != place + 1)
            continue;
        bool changes = record->place == CATALOGUE_CHANGES;
        if ((!changes && (layout == NULL || record->origin >= layout->table_count ||
                          record->place >= application->stored->table_count)) ||
            runtime_deployed_table(runtime, place, record->place, record->generation) != number)
            return false;
        table_shape(runtime, number, changes ? NULL : &layout->tables[record->origin]);
    }
    return runtime_deployed_table(runtime, place, CATALOGUE_CHANGES, 0) < REGION_TABLES_MAX;
}

/* All its generations, the oldest first. */
static int generations_open(struct runtime *runtime, uint32_t place, uint32_t stored,
                            struct row_table *table) {
    const struct deployed_application *application = &runtime->deployment->applications[place];
    for (uint32_t generation = GENERATIONS_MAX; generation-- > 0;) {
        uint32_t number = runtime_deployed_table(runtime, place, stored, generation);
        if (number == REGION_TABLES_MAX)
            continue;
        const struct table_record *record = &runtime_catalogue(runtime)->tables[number];
        if (!runtime_generations_add(&table->rows, &runtime->tables[number],
                                     &application->layouts[record->layout]->tables[record->origin]))
            return MRN_ERR_NO_MEMORY;
        table->first_index = number * SCHEMA_INDEXES_MAX;
        if (generation == 0)
            return 0;
    }
    return MRN_ERR_CORRUPT;
}

/* `code`: as the active version has it, or NULL. Its indexes have no btrees yet. */
static int row_table_open(struct runtime *runtime, uint32_t place, uint32_t stored,
                          const struct schema_table *code, struct row_table *table) {
    const struct schema_table *schema =
        &runtime->deployment->applications[place].stored->tables[stored];
    uint32_t number = runtime_deployed_table(runtime, place, stored, 0);
    table->schema = schema;
    table->code = code;
    table->write_bytes = place == CATALOGUE_SYSTEM ? 0 : runtime_row_write_bytes(schema);
    if (number < REGION_TABLES_MAX)
        table->lasting = runtime_catalogue(runtime)->tables[number].lasting;
    int error = generations_open(runtime, place, stored, table);
    if (error != 0)
        return error;
    if (code != NULL && code->index_count > schema->index_count)
        return MRN_ERR_CORRUPT;
    for (uint32_t i = 0; i < schema->index_count; i++)
        runtime_index_declare(&runtime->rows, table->first_index + i, &schema->indexes[i], table);
    return code == NULL || runtime_row_table_convert(table) ? 0 : MRN_ERR_NO_MEMORY;
}

static int rows_open(struct runtime *runtime, uint32_t place, const struct schema *active) {
    struct deployed_application *application = &runtime->deployment->applications[place];
    struct row_application *rows = &application->rows;
    uint32_t number = runtime_deployed_table(runtime, place, CATALOGUE_CHANGES, 0);
    uint32_t stored_count = application->stored->table_count, hidden = active->table_count;
    bool shown[SCHEMA_TABLES_MAX] = {false};
    int error = 0;
    *rows = (struct row_application){.schema = active,
                                     .machine = runtime->config.machine,
                                     .code = runtime_catalogue(runtime)->applications[place].active,
                                     .changes = &runtime->tables[number]};
    if (place == CATALOGUE_SYSTEM)
        runtime_rows_bind_schema(rows);
    rows->tables = calloc(stored_count + 1, sizeof rows->tables[0]);
    if (rows->tables == NULL)
        return MRN_ERR_NO_MEMORY;
    rows->table_count = stored_count;
    for (uint32_t t = 0; t < active->table_count && error == 0; t++) {
        uint32_t stored = schema_stored_place(application->stored, active, t);
        if (stored == SCHEMA_NOWHERE || shown[stored])
            return MRN_ERR_CORRUPT;
        shown[stored] = true;
        error = row_table_open(runtime, place, stored, &active->tables[t], &rows->tables[t]);
    }
    for (uint32_t stored = 0; stored < stored_count && error == 0; stored++)
        if (!shown[stored])
            error = row_table_open(runtime, place, stored, NULL, &rows->tables[hidden++]);
    rows->narrow = error == 0 && runtime_rows_narrow(rows);
    if (error == 0 && place == CATALOGUE_SYSTEM && active->table_count > TASKS_TABLE_SMALL_CHUNK) {
        runtime->rows.blobs.large = rows->tables[TASKS_TABLE_LARGE_CHUNK].rows.list[0].rows;
        runtime->rows.blobs.small = rows->tables[TASKS_TABLE_SMALL_CHUNK].rows.list[0].rows;
    }
    return error;
}

/* ---- all of a state ---- */

/* Returns the larger array, whose new elements are zeros. On failure, it returns the old one. */
static void *extend(void *array, size_t each_bytes, uint32_t count, uint32_t new_count,
                    bool *done) {
    uint8_t *larger = realloc(array, new_count * each_bytes);
    *done &= larger != NULL;
    if (larger == NULL)
        return array;
    memset(larger + count * each_bytes, 0, (new_count - count) * each_bytes);
    return larger;
}

bool runtime_deployment_fit(struct runtime *runtime) {
    struct deployment *d = runtime->deployment;
    const uint32_t slots = runtime_version_slots(runtime);
    const uint32_t count = slots > RUNTIME_VERSION_NONE ? slots : RUNTIME_VERSION_NONE + 1;
    bool done = true;
    d->codes = extend((void *)d->codes, sizeof(struct schema *), d->slot_count, count, &done);
    d->facts = extend(d->facts, sizeof *d->facts, d->slot_count, count, &done);
    d->started = extend(d->started, sizeof *d->started, d->slot_count, count, &done);
    d->views =
        extend((void *)d->views, sizeof(struct row_application *), d->slot_count, count, &done);
    if (done)
        d->slot_count = count;
    return done;
}

void runtime_deployment_add(struct runtime *runtime, uint32_t code, struct schema *schema) {
    const struct blob *blob = &runtime_version_record(runtime, code)->file;
    const uint8_t *file = runtime_blob_at(runtime, blob);
    char error[WASM_ERROR_BYTES];
    size_t schema_bytes = 0;
    const uint8_t *set = wasm_schema(file, blob->length_bytes, &schema_bytes, error);
    assert(set != NULL);
    runtime->deployment->codes[code] = schema;
    runtime->deployment->facts[code] = (struct module_facts){
        (uint32_t)(set - file), (uint32_t)schema_bytes,
        wasm_calls_children(file, blob->length_bytes), wasm_uses_abi_3(file, blob->length_bytes)};
}

static int codes_open(struct runtime *runtime) {
    const struct catalogue *catalogue = runtime_catalogue(runtime);
    if (!runtime_deployment_fit(runtime))
        return MRN_ERR_NO_MEMORY;
    for (uint32_t i = 0; i < runtime_version_slots(runtime); i++) {
        const struct code_record *code = runtime_version_record(runtime, i);
        struct schema_error error = {.text = ""};
        if (code->application == 0)
            continue;
        struct schema *schema = wasm_schema_open(runtime_blob_at(runtime, &code->file),
                                                 code->file.length_bytes, &error);
        if (schema == NULL)
            return error.no_memory ? MRN_ERR_NO_MEMORY : MRN_ERR_CORRUPT;
        runtime_deployment_add(runtime, i, schema);
    }
    bool legacy = catalogue->applications[CATALOGUE_SYSTEM].versions == 1;
    struct schema *system = legacy ? tasks_legacy_open(runtime->deployment) : tasks_schema();
    if (system != NULL && !legacy &&
        runtime_deployed_table(runtime, CATALOGUE_SYSTEM, TASKS_TABLE_QUEUE, 0) < REGION_TABLES_MAX)
        system->table_count = TASKS_TABLES;
    runtime->deployment->codes[RUNTIME_VERSION_NONE] = system;
    return system != NULL ? 0 : MRN_ERR_NO_MEMORY;
}

static int application_open(struct runtime *runtime, uint32_t place) {
    const struct application_record *record = &runtime_catalogue(runtime)->applications[place];
    struct deployed_application *application = &runtime->deployment->applications[place];
    if (record->active == 0)
        return 0;
    for (uint32_t i = 0; i < GENERATIONS_MAX; i++) {
        const struct blob *blob = &record->layouts[i];
        if (blob->page == 0)
            continue;
        bool no_memory;
        application->layouts[i] =
            schema_stored_open(runtime_blob_at(runtime, blob), blob->length_bytes, &no_memory);
        if (application->layouts[i] == NULL)
            return no_memory ? MRN_ERR_NO_MEMORY : MRN_ERR_CORRUPT;
    }
    application->stored = application->layouts[record->newest];
    const struct schema *active = runtime->deployment->codes[record->active - 1];
    if (active == NULL || !tables_open(runtime, place))
        return MRN_ERR_CORRUPT;
    application->described = schema_application(application->stored);
    int error =
        application->described != NULL ? rows_open(runtime, place, active) : MRN_ERR_NO_MEMORY;
    if (error == 0)
        runtime_prune_job_derive(runtime, place);
    return error;
}

static void add_expiring(struct deployment *deployment, const struct row_application *application) {
    for (uint32_t t = 0; application->schema != NULL && t < application->schema->table_count; t++)
        if (application->tables[t].code->expiry != NULL)
            deployment->expiring[deployment->expiring_count++] =
                (struct expiring_table){application, &application->tables[t]};
}

/* An application of the config has `expires` only in `maroonctl app test`. */
static void list_expiring(struct runtime *runtime) {
    struct deployment *deployment = runtime->deployment;
    for (uint32_t i = 0; i < runtime->rows.application_count; i++)
        add_expiring(deployment, &runtime->rows.applications[i]);
    for (uint32_t i = 0; i < RUNTIME_APPLICATIONS_MAX; i++)
        add_expiring(deployment, &deployment->applications[i].rows);
}

int runtime_deployment_open(struct runtime *runtime) {
    runtime->deployment = calloc(1, sizeof *runtime->deployment);
    if (runtime->deployment == NULL)
        return MRN_ERR_NO_MEMORY;
    runtime->deployment->step = tasks_step_new();
    int error = runtime->deployment->step != NULL ? codes_open(runtime) : MRN_ERR_NO_MEMORY;
    for (uint32_t i = 0; i < RUNTIME_APPLICATIONS_MAX && error == 0; i++)
        error = application_open(runtime, i);
    if (error == 0)
        list_expiring(runtime);
    if (error == 0)
        runtime->rows.watches = tasks_table(runtime, TASKS_TABLE_WATCH)->rows.list[0].rows;
    return error;
}

static void application_close(struct deployed_application *application) {
    for (uint32_t i = 0; i < application->rows.table_count; i++)
        runtime_row_table_close(&application->rows.tables[i]);
    free(application->rows.tables);
    for (uint32_t i = 0; i < GENERATIONS_MAX; i++)
        schema_close(application->layouts[i]);
    *application = (struct deployed_application){0};
}

void runtime_deployment_close(struct rows *rows, struct deployment *deployment) {
    if (deployment != NULL)
        tasks_views_close(deployment);
    for (uint32_t i = 0; deployment != NULL && i < RUNTIME_APPLICATIONS_MAX; i++) {
        runtime_staged_close(rows, &deployment->applications[i]);
        application_close(&deployment->applications[i]);
    }
    for (uint32_t i = 0; deployment != NULL && i < deployment->slot_count; i++)
        schema_close(deployment->codes[i]); /* those before refer to them */
    if (deployment != NULL) {
        tasks_legacy_close(deployment);
        free(deployment->step);
        free((void *)deployment->codes);
        free(deployment->facts);
        free(deployment->started);
        free((void *)deployment->views);
        free(deployment->joined);
    }
    free(deployment);
}

/* ---- to the next version ---- */

/* What the indexes of a table had, those that were made for the next version behind them. */
struct handover {
    struct row_index had[2 * SCHEMA_INDEXES_MAX];
    struct btree btrees[2 * SCHEMA_INDEXES_MAX];
};

static void take_out(struct rows *rows, const struct row_table *table, struct handover *handover) {
    for (uint32_t i = 0; i < 2 * SCHEMA_INDEXES_MAX; i++) {
        uint32_t from = table->first_index + i % SCHEMA_INDEXES_MAX;
        from += i < SCHEMA_INDEXES_MAX ? 0 : ROWS_STAGED;
        handover->had[i] = rows->indexes[from];
        handover->btrees[i] = rows->btrees[from];
        rows->btrees[from] = (struct btree){0};
        runtime_index_drop(rows, from);
    }
}

/* Each index takes over what has the same keys. */
static void put_back(struct rows *rows, const struct row_table *table, struct handover *handover) {
    for (uint32_t i = 0; i < SCHEMA_INDEXES_MAX; i++) {
        const struct schema_index *index = rows->indexes[table->first_index + i].schema;
        for (uint32_t k = 0; index != NULL && k < 2 * SCHEMA_INDEXES_MAX; k++) {
            if (handover->btrees[k].key_words == 0 ||
                !runtime_index_same(index, handover->had[k].schema))
                continue;
            rows->btrees[table->first_index + i] = handover->btrees[k];
            handover->btrees[k] = (struct btree){0};
            break;
        }
    }
}

static void put_back_all(struct runtime *runtime, uint32_t place,
                         const struct deployed_application *old, struct handover *handovers) {
    const struct deployed_application *application = &runtime->deployment->applications[place];
    for (uint32_t i = 0; i < old->staged.made.table_count; i++) {
        uint32_t before = old->staged.made.before[i];
        if (before != SCHEMA_NOWHERE)
            put_back(&runtime->rows, runtime_deployed_rows(application, i),
                     &handovers[runtime_deployed_rows(old, before) - old->rows.tables]);
    }
    for (uint32_t i = 0; i < old->rows.table_count; i++) /* what nobody took */
        for (uint32_t k = 0; k < 2 * SCHEMA_INDEXES_MAX; k++)
            runtime_index_forget(&runtime->rows, &handovers[i].btrees[k]);
}

int runtime_deployment_switch(struct runtime *runtime, uint32_t place) {
    struct deployed_application *application = &runtime->deployment->applications[place];
    struct deployed_application old = *application;
    struct handover *handovers = calloc(old.rows.table_count + 1, sizeof handovers[0]);
    if (handovers == NULL)
        return MRN_ERR_NO_MEMORY;
    for (uint32_t i = 0; i < old.rows.table_count; i++)
        take_out(&runtime->rows, &old.rows.tables[i], &handovers[i]);
    tasks_views_close(runtime->deployment);
    *application = (struct deployed_application){0};
    runtime->deployment->ready = runtime->deployment->settled = false;
    runtime->deployment->expiring_count = 0;
    int error = application_open(runtime, place);
    if (error == 0)
        list_expiring(runtime);
    if (error == 0)
        put_back_all(runtime, place, &old, handovers);
    free(handovers);
    runtime_staged_close(&runtime->rows, &old);
    application_close(&old);
    if (error == 0)
        error = runtime_growth_load(runtime);
    if (error == 0)
        error = runtime_indexes_build(runtime, NULL);
    return error != 0 ? error : runtime_methods_make(runtime);
}
