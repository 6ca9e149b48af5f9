/* Migrates the rows of deployed applications to the newest layout of their table. */
#include "runtime/internal.h"
#include "runtime/legacy.h"

static bool layout_used(const struct catalogue *catalogue, uint32_t application, uint32_t layout) {
    if (catalogue->applications[application].newest == layout)
        return true;
    for (uint32_t i = 0; i < REGION_TABLES_MAX; i++)
        if (catalogue->tables[i].application == application + 1 &&
            catalogue->tables[i].layout == layout &&
            catalogue->tables[i].place != CATALOGUE_CHANGES)
            return true;
    return false;
}

void runtime_layouts_trim(struct runtime *runtime, uint32_t application) {
    struct catalogue *catalogue = runtime_catalogue_change(runtime);
    struct deployed_application *derived = &runtime->deployment->applications[application];
    for (uint32_t i = 0; i < GENERATIONS_MAX; i++) {
        struct blob *blob = &catalogue->applications[application].layouts[i];
        if (blob->page == 0 || layout_used(catalogue, application, i))
            continue;
        runtime_blob_drop(runtime, blob, blob->length_bytes);
        *blob = (struct blob){0};
        schema_close(derived->layouts[i]);
        derived->layouts[i] = NULL;
    }
}

/* Drops the oldest generation, which must be empty. */
static void retire(struct runtime *runtime, uint32_t application, struct row_table *table) {
    struct generations *rows = &table->rows;
    uint32_t number = (uint32_t)(rows->list[rows->count - 1].rows - runtime->tables);
    runtime_generations_drop(rows);
    if (table->staged != NULL)
        runtime_generations_drop(&table->staged->rows);
    runtime_table_clear(runtime, number);
    runtime_catalogue_change(runtime)->tables[number] = (struct table_record){0};
    runtime_layouts_trim(runtime, application);
}

void runtime_deployment_move(struct runtime *runtime, uint32_t rows_max) {
    struct deployment *deployment = runtime->deployment;
    bool settled = true;
    for (uint32_t a = 0; a < RUNTIME_APPLICATIONS_MAX; a++)
        for (uint32_t i = 0; i < deployment->applications[a].rows.table_count; i++) {
            struct row_table *table = &deployment->applications[a].rows.tables[i];
            const struct generations *rows = &table->rows;
            if (rows->count > 1 && table->staged != NULL)
                runtime_staged_index_before_move(&runtime->rows, table->staged, rows_max);
            if (rows->count > 1)
                rows_max -= runtime_has(runtime, FEATURE_FULL_STATE_RECOVERY)
                                ? runtime_generations_move(rows, rows_max)
                                : runtime_legacy_move(rows, rows_max);
            while (rows->count > 1 && runtime_table_count(rows->list[rows->count - 1].rows) == 0)
                retire(runtime, a, table);
            settled &= rows->count == 1;
        }
    deployment->settled = settled;
}
