/* An application becomes another version, and what its active version does not have goes. */
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "runtime/internal.h"
#include "runtime/state/key_horizon.h"
#include "runtime/upcalls.h"
#include "schema/queue.h"

/* ---- its tables ---- */

static uint32_t place_after(const struct schema_stored *made, uint32_t before) {
    uint32_t place = 0;
    while (place < made->table_count && made->before[place] != before)
        place++;
    return place;
}

/* A table that there was. Its rows lie as they did, or it begins a generation: then there is no
 * newest one yet. What is empty needs none. */
static void table_go_on(struct runtime *runtime, uint32_t number, uint32_t layout) {
    struct table_record *record = &runtime_catalogue_change(runtime)->tables[number];
    const struct deployed_application *application =
        &runtime->deployment->applications[record->application - 1];
    const struct staged_version *staged = &application->staged;
    uint32_t place = place_after(&staged->made, record->place);
    bool gone = place == staged->made.table_count;
    bool relaid = !gone && staged->tables[place].to_rows != NULL;
    if (gone || (relaid && runtime_generations_count(&staged->tables[place].rows) == 0)) {
        runtime_table_clear(runtime, number);
        *record = (struct table_record){0};
        return;
    }
    record->place = (uint16_t)place;
    record->generation = (uint8_t)(record->generation + relaid);
    if (record->generation > 0)
        return;
    record->layout = (uint8_t)layout;
    record->origin = (uint16_t)place;
}

/* `lasting`: of the table, if there was one. */
static void table_begin(struct runtime *runtime, uint32_t application, uint32_t layout,
                        uint32_t place, uint32_t lasting) {
    struct catalogue *catalogue = runtime_catalogue_change(runtime);
    struct table_record *tables = catalogue->tables;
    uint32_t number = runtime->table_count;
    if (runtime_deployed_table(runtime, application, place, 0) < REGION_TABLES_MAX)
        return;
    while (tables[number].application != 0)
        number++;
    tables[number] = (struct table_record){.application = (uint8_t)(application + 1),
                                           .layout = (uint8_t)layout,
                                           .place = (uint16_t)place,
                                           .origin = (uint16_t)place,
                                           .lasting = lasting};
    if (lasting == 0) /* behind those of the config */
        tables[number].lasting = REGION_TABLES_MAX + (uint32_t)++catalogue->tables_begun;
}

/* What was known of tables that go on, by their new places. */
static void tables_last(const struct runtime *runtime, uint32_t application,
                        const struct schema_stored *made, uint32_t *ret_lasting) {
    const struct table_record *tables = runtime_catalogue(runtime)->tables;
    for (uint32_t i = 0; i < REGION_TABLES_MAX; i++) {
        uint32_t place = made->table_count;
        if (tables[i].application == application + 1 && tables[i].place != CATALOGUE_CHANGES)
            place = place_after(made, tables[i].place);
        if (place < made->table_count)
            ret_lasting[place] = tables[i].lasting;
    }
}

/* ---- a version ---- */

/* The application's rows lie as this schema says from here on. Returns the layout's place. */
static uint32_t layout_add(struct runtime *runtime, uint32_t application,
                           const struct schema_stored *made, const struct blob *blob) {
    struct application_record *record =
        &runtime_catalogue_change(runtime)->applications[application];
    uint32_t layout = 0;
    memcpy(runtime_blob_change(runtime, blob), made->bytes, made->length_bytes);
    while (layout < GENERATIONS_MAX && record->layouts[layout].page != 0)
        layout++;
    if (layout ==
        GENERATIONS_MAX) { /* no rows move (compatibility.c), so none will need the newest one */
        layout = record->newest;
        runtime_blob_drop(runtime, &record->layouts[layout], record->layouts[layout].length_bytes);
    }
    record->layouts[layout] = *blob;
    record->newest = layout;
    return layout;
}

/* A rollback or a prune is how an operator empties a full state, so it may exceed state-bytes.
 * Since level 9, any deployment may. */
static bool has_room(const struct runtime *runtime, const struct staged_version *staged) {
    bool was_active = runtime_version_record(runtime, staged->code - 1)->version != 0;
    return runtime_has(runtime, FEATURE_MANY_VERSIONS) ||
           (was_active && runtime_has(runtime, FEATURE_FULL_STATE_RECOVERY)) ||
           runtime->state.budget_left_bytes >=
               (int64_t)runtime_blob_bytes((uint32_t)staged->made.length_bytes);
}

/* The application goes on as it was worked out. */
static int come(struct runtime *runtime, uint32_t application,
                struct runtime_order_outcome *outcome) {
    const struct schema_stored *made = &runtime->deployment->applications[application].staged.made;
    struct catalogue *catalogue = runtime_catalogue_change(runtime);
    uint32_t length_bytes = (uint32_t)made->length_bytes, lasting[SCHEMA_TABLES_MAX] = {0};
    struct blob blob;
    if (!has_room(runtime, &runtime->deployment->applications[application].staged) ||
        !runtime_blob_take(runtime, length_bytes, &blob)) {
        runtime_order_refuse(outcome, MRN_CODE_RESOURCE_EXHAUSTED,
                             "the state has no room for its schema: raise state-bytes");
        return 0;
    }
    if (runtime->deployment->applications[application].staged.prune &&
        runtime_prune_job(runtime, application) == NULL)
        runtime_prune_discard_values(runtime, application);
    uint32_t layout = layout_add(runtime, application, made, &blob);
    tables_last(runtime, application, made, lasting);
    for (uint32_t i = 0; i < REGION_TABLES_MAX; i++)
        if (catalogue->tables[i].application == application + 1 &&
            catalogue->tables[i].place != CATALOGUE_CHANGES)
            table_go_on(runtime, i, layout);
    for (uint32_t i = 0; i < made->table_count; i++)
        table_begin(runtime, application, layout, i, lasting[i]);
    table_begin(runtime, application, layout, CATALOGUE_CHANGES, 0);
    return 0;
}

/* ---- the application `maroon` ---- */

/* Makes `made` its stored schema. Tables that exist keep their numbers and their rows. Returns false,
 * and changes nothing, if the region has no page for it. */
static bool system_layout(struct runtime *runtime, const struct schema_stored *made) {
    struct blob blob;
    if (!runtime_blob_take(runtime, (uint32_t)made->length_bytes, &blob))
        return false;
    uint32_t layout = layout_add(runtime, CATALOGUE_SYSTEM, made, &blob);
    struct catalogue *catalogue = runtime_catalogue_change(runtime);
    catalogue->applications[CATALOGUE_SYSTEM].versions++;
    for (uint32_t i = 0; i < REGION_TABLES_MAX; i++)
        if (catalogue->tables[i].application == CATALOGUE_SYSTEM + 1)
            catalogue->tables[i].layout = (uint8_t)layout;
    for (uint32_t i = 0; i < made->table_count; i++)
        table_begin(runtime, CATALOGUE_SYSTEM, layout, i, 0);
    table_begin(runtime, CATALOGUE_SYSTEM, layout, CATALOGUE_CHANGES, 0);
    return true;
}

int runtime_system_begin(struct runtime *runtime) {
    struct schema *schema = tasks_legacy_schema();
    struct schema_stored made = {0};
    struct schema_error error;
    bool done = schema != NULL && schema_stored_next(NULL, schema, false, &made, &error) &&
                system_layout(runtime, &made);
    if (done) {
        struct application_record *record =
            &runtime_catalogue_change(runtime)->applications[CATALOGUE_SYSTEM];
        memcpy(record->name, schema->name, strlen(schema->name));
        record->active = CATALOGUE_SYSTEM_CODE;
    }
    free(made.bytes);
    schema_close(schema);
    return done ? 0 : MRN_ERR_NO_MEMORY;
}

static uint32_t numbers_short(const struct runtime *runtime, uint32_t needed) {
    const struct table_record *tables = runtime_catalogue(runtime)->tables;
    for (uint32_t i = runtime->table_count; i < REGION_TABLES_MAX && needed > 0; i++)
        needed -= tables[i].application == 0;
    return needed;
}

uint32_t runtime_system_tables_short(const struct runtime *runtime) {
    if (runtime->deployment == NULL || !tasks_is_legacy(runtime))
        return 0;
    return numbers_short(runtime, tasks_legacy_tables_added(runtime));
}

/* The switch hands the indexes over to the new schema, so its cost does not depend on the rows. */
static int system_switch(struct runtime *runtime, struct schema *schema,
                         const struct schema_stored *made) {
    struct deployment *deployment = runtime->deployment;
    struct schema *before = deployment->codes[RUNTIME_VERSION_NONE];
    const bool was_legacy = tasks_is_legacy(runtime);
    deployment->codes[RUNTIME_VERSION_NONE] = schema;
    deployment->applications[CATALOGUE_SYSTEM].staged.made = *made;
    int error = runtime_deployment_switch(runtime, CATALOGUE_SYSTEM);
    schema_close(before);
    tasks_legacy_close(deployment);
    if (error != 0)
        return error;
    runtime_layouts_trim(runtime, CATALOGUE_SYSTEM);
    if (was_legacy)
        tasks_holds_adopt(runtime);
    return 0;
}

/* Adds tables until there are `table_count`. Does nothing without table numbers or a page for that. */
static int system_extend(struct runtime *runtime, uint32_t table_count) {
    if (numbers_short(runtime, table_count - tasks_application(runtime)->table_count) > 0)
        return 0;
    const struct schema *stored = runtime->deployment->applications[CATALOGUE_SYSTEM].stored;
    struct schema *schema = tasks_schema();
    struct schema_stored made = {0};
    struct schema_error error;
    if (schema != NULL)
        schema->table_count = table_count;
    bool done = schema != NULL && schema_stored_next(stored, schema, false, &made, &error);
    for (uint32_t i = 0; done && i < stored->table_count; i++)
        assert(made.before[i] == i &&
               schema_message_same(stored->tables[i].message, schema->tables[i].message));
    if (done && system_layout(runtime, &made))
        return system_switch(runtime, schema, &made);
    free(made.bytes);
    schema_close(schema);
    return done ? 0 : MRN_ERR_NO_MEMORY;
}

bool runtime_system_is_outdated(const struct runtime *runtime) {
    return runtime_has(runtime, FEATURE_SYSTEM_TABLES) && tasks_is_legacy(runtime);
}

int runtime_system_upgrade(struct runtime *runtime) {
    return runtime_system_is_outdated(runtime) ? system_extend(runtime, TASKS_LEVEL_8_TABLES) : 0;
}

/* The first queue brings its tables, so the step to level 9 needs no table numbers. */
uint32_t runtime_queue_tables_wanted(const struct runtime *runtime, const struct schema *schema) {
    return runtime_has(runtime, FEATURE_QUEUES) && schema != NULL && schema_has_queues(schema)
               ? TASKS_TABLES - tasks_application(runtime)->table_count
               : 0;
}

static int add_queue_tables(struct runtime *runtime, const struct schema *schema) {
    return runtime_queue_tables_wanted(runtime, schema) > 0 ? system_extend(runtime, TASKS_TABLES)
                                                            : 0;
}

int runtime_queues_begin(struct runtime *runtime) {
    int error = 0;
    for (uint32_t i = 0; i < runtime->config.application_count && error == 0; i++)
        error = add_queue_tables(runtime, runtime->config.applications[i]->schema);
    if (error == 0)
        tasks_queues_fit(runtime);
    return error;
}

/* ---- orders ---- */

int runtime_activate(struct runtime *runtime, const struct wire_order_activate *order,
                     uint64_t logical_time_us, struct runtime_order_outcome *outcome) {
    uint32_t place;
    int error = runtime_activation_check(runtime, order, UINT32_MAX, outcome, &place);
    if (error != 0 || place == RUNTIME_VERSION_NONE)
        return error;
    /* This check follows those of the state, and each node makes it. */
    if (runtime_version_refused(runtime, &order->code)) {
        runtime_order_refuse(outcome, MRN_CODE_INVALID_ARGUMENT, RUNTIME_NO_APPLICATION);
        return 0;
    }
    error = add_queue_tables(runtime, runtime->deployment->codes[place]);
    if (error == 0 && runtime_queue_tables_wanted(runtime, runtime->deployment->codes[place]) > 0)
        runtime_order_refuse(outcome, MRN_CODE_RESOURCE_EXHAUSTED,
                             "the state has no room for the tables of queues: raise state-bytes");
    if (error != 0 || outcome->code != MRN_CODE_OK)
        return error;
    struct catalogue *catalogue = runtime_catalogue_change(runtime);
    struct code_record *code = runtime_version_record_change(runtime, place);
    struct application_record *application = &catalogue->applications[code->application - 1];
    error = come(runtime, code->application - 1, outcome);
    if (error != 0 || outcome->code != MRN_CODE_OK)
        return error;
    runtime_prune_job_cancel(runtime, code->application - 1);
    code->status = RUNTIME_VERSION_ACTIVE;
    if (application->active != 0) {
        struct code_record *replaced =
            runtime_version_record_change(runtime, application->active - 1);
        replaced->status = RUNTIME_VERSION_REPLACED;
        replaced->changed_us = logical_time_us;
        runtime_key_horizon_activate(runtime, runtime->deployment->codes[application->active - 1],
                                     runtime->deployment->codes[place]);
        runtime_version_keep_loaded(runtime, application->active - 1);
    }
    code->changed_us = logical_time_us;
    code->offered = ++catalogue->offers; /* what is offered from here on may come next */
    if (code->version == 0)
        code->version = ++application->versions;
    application->before = application->active;
    application->active = place + 1;
    uint32_t number = code->application - 1;
    error = runtime_deployment_switch(runtime, number);
    if (error != 0)
        return error;
    runtime_layouts_trim(runtime, number);
    tasks_schedules_fit(runtime);
    tasks_queues_fit(runtime);
    tasks_archives_fit(runtime);
    return 0;
}

/* ---- the step to level 8 ---- */

static bool older_calls_wait(const struct catalogue *catalogue, uint32_t application) {
    for (uint32_t i = 0; i < RUNTIME_VERSIONS_MAX; i++)
        if (catalogue->tasks.codes[i] > 0 && catalogue->codes[i].application == application + 1 &&
            catalogue->applications[application].active != i + 1)
            return true;
    return false;
}

static uint32_t index_count(const struct schema *schema) {
    uint32_t count = 0;
    for (uint32_t i = 0; schema != NULL && i < schema->table_count; i++)
        count += schema->tables[i].index_count;
    return count;
}

/* Switches to the staged version if it was accepted without an error, and otherwise discards it. */
static int switch_or_unstage(struct runtime *runtime, uint32_t place, int error, bool accepted) {
    if (error != 0 || !accepted) {
        runtime_staged_close(&runtime->rows, &runtime->deployment->applications[place]);
        return error;
    }
    error = runtime_deployment_switch(runtime, place);
    if (error == 0)
        runtime_layouts_trim(runtime, place);
    return error;
}

/* Activates the active version again, which now keeps the indexes of the others. */
static int restore_indexes(struct runtime *runtime, uint32_t place) {
    struct deployed_application *application = &runtime->deployment->applications[place];
    uint32_t active = runtime_catalogue(runtime)->applications[place].active - 1;
    struct runtime_order_outcome outcome = {.code = MRN_CODE_OK};
    int error = runtime_staged_ready(runtime, active, false, UINT32_MAX);
    if (error != 0)
        return error;
    bool lacks = index_count(application->staged.stored) > index_count(application->stored);
    if (lacks)
        runtime_staged_check(runtime, active, &outcome);
    if (lacks && outcome.code == MRN_CODE_OK)
        error = come(runtime, place, &outcome);
    return switch_or_unstage(runtime, place, error, lacks && outcome.code == MRN_CODE_OK);
}

int runtime_restore_kept_indexes(struct runtime *runtime) {
    int error = 0;
    tasks_views_close(runtime->deployment); /* they find their indexes by another rule now */
    for (uint32_t i = 0; i < RUNTIME_VERSIONS_MAX && error == 0; i++)
        if (older_calls_wait(runtime_catalogue(runtime), i))
            error = restore_indexes(runtime, i);
    return error;
}

/* ---- pruning ---- */

/* Older versions have durable calls, whose tables and fields must not go. */
static bool calls_go_on(const struct runtime *runtime, uint32_t application,
                        struct runtime_order_outcome *outcome) {
    for (uint32_t i = 0; i < runtime_version_slots(runtime); i++) {
        const struct code_record *record = runtime_version_record(runtime, i);
        const uint32_t calls = runtime_version_calls(runtime, i);
        if (calls == 0 || record->application != application + 1 ||
            record->status == RUNTIME_VERSION_ACTIVE)
            continue;
        runtime_order_refuse(outcome, MRN_CODE_FAILED_PRECONDITION,
                             "%u durable calls still go on with version %llu: wait for their end, "
                             "move them to the active version, or cancel them%s",
                             calls, (unsigned long long)record->version,
                             runtime_has(runtime, FEATURE_MANY_VERSIONS)
                                 ? "; versions without calls were deleted, but no tables or fields"
                                 : "");
        return true;
    }
    return false;
}

/* Spares versions with calls, and those that were offered after the last activation. */
static void drop_versions(struct runtime *runtime, uint32_t application) {
    const uint32_t active = runtime_catalogue(runtime)->applications[application].active;
    const uint64_t offered =
        active != 0 ? runtime_version_record(runtime, active - 1)->offered : UINT64_MAX;
    for (uint32_t i = 0; i < runtime_version_slots(runtime); i++) {
        const struct code_record *record = runtime_version_record(runtime, i);
        if (record->application == application + 1 && record->offered < offered &&
            runtime_version_calls(runtime, i) == 0)
            runtime_version_drop(runtime, i);
    }
}

void runtime_prune_refuse_full(const struct runtime *runtime,
                               struct runtime_order_outcome *outcome) {
    char reason[REASON_STORED_BYTES];
    reason_print(reason, REASON_STATE_FULL, "%" PRIu64, runtime->rules.state_bytes);
    runtime_order_refuse(outcome, MRN_CODE_RESOURCE_EXHAUSTED, "%s", reason);
}

/* Values leave their slots first, because new indexes read the rows in the next layout. */
static int stage_prune(struct runtime *runtime, uint32_t application, uint32_t code,
                       struct runtime_order_outcome *outcome) {
    int error = runtime_staged_open(runtime, code, true);
    if (error == 0 && runtime_prune_job(runtime, application) == NULL &&
        !runtime_prune_spill_values(runtime, application)) {
        runtime_prune_refuse_full(runtime, outcome);
        return runtime->state.failed ? MRN_ERR_NO_MEMORY : 0;
    }
    if (error == 0)
        error = runtime_staged_ready(runtime, code, true, UINT32_MAX);
    if (error == 0)
        runtime_staged_check(runtime, code, outcome);
    return error;
}

int runtime_prune_schema(struct runtime *runtime, uint32_t place,
                         struct runtime_order_outcome *outcome) {
    struct deployed_application *application = &runtime->deployment->applications[place];
    int error = stage_prune(runtime, place, application->rows.code - 1, outcome);
    if (error == 0 && outcome->code == MRN_CODE_OK)
        error = come(runtime, place, outcome);
    if (error == 0 && outcome->code == MRN_CODE_OK && runtime_has(runtime, FEATURE_HISTORIES))
        runtime_catalogue_change(runtime)->applications[place].prunes++;
    if (runtime_prune_job(runtime, place) != NULL)
        runtime_prune_job_end(runtime, place);
    return switch_or_unstage(runtime, place, error, outcome->code == MRN_CODE_OK);
}

uint32_t runtime_application_find(const struct runtime *runtime,
                                  const char name[WIRE_APPLICATION_NAME_BYTES],
                                  struct runtime_order_outcome *outcome) {
    const struct application_record *records = runtime_catalogue(runtime)->applications;
    for (uint32_t place = 0; place < RUNTIME_VERSIONS_MAX && name[0] != '\0'; place++)
        if (strncmp(records[place].name, name, WIRE_APPLICATION_NAME_BYTES) == 0)
            return place;
    runtime_order_refuse(outcome, MRN_CODE_NOT_FOUND, "there is no such application");
    return RUNTIME_VERSIONS_MAX;
}

int runtime_prune(struct runtime *runtime, const struct wire_order_prune *order,
                  struct runtime_order_outcome *outcome) {
    const bool incremental = runtime_has(runtime, FEATURE_MANY_VERSIONS);
    const uint32_t place = runtime_application_find(runtime, order->name, outcome);
    if (place == RUNTIME_VERSIONS_MAX)
        return 0;
    if (runtime_prune_job(runtime, place) != NULL) {
        runtime_prune_job_adopt(runtime, place, outcome->nonce);
        outcome->seq = 0;
        return 0;
    }
    if (incremental)
        drop_versions(runtime, place);
    if (calls_go_on(runtime, place, outcome) ||
        tasks_archives_refuse(runtime, place, true, outcome))
        return 0;
    if (incremental && runtime_prune_job_start(runtime, place, outcome->nonce)) {
        outcome->seq = 0;
        return 0;
    }
    const bool has_schema = runtime_catalogue(runtime)->applications[place].active != 0;
    int error = has_schema ? runtime_prune_schema(runtime, place, outcome) : 0;
    if (error == 0 && outcome->code == MRN_CODE_OK && !incremental)
        drop_versions(runtime, place);
    return error;
}
