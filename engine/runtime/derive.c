/* Everything that is derived from a state, but the indexes' keys. */
#include <stdlib.h>
#include <string.h>

#include "runtime/internal.h"

int runtime_derive(struct runtime *runtime, const struct table *config_tables) {
    runtime->tables = calloc(REGION_TABLES_ALL, sizeof runtime->tables[0]);
    if (runtime->tables == NULL)
        return MRN_ERR_NO_MEMORY;
    memcpy(runtime->tables, config_tables, runtime->table_count * sizeof runtime->tables[0]);
    int error = runtime_growth_holds(runtime) ? runtime_rows_open(runtime) : MRN_ERR_CORRUPT;
    if (error == 0 && runtime_catalogue(runtime) != NULL)
        error = runtime_deployment_open(runtime);
    if (error == 0)
        error = runtime_growth_load(runtime);
    if (error == 0)
        error = runtime_key_store_open(runtime);
    return error != 0 ? error : runtime_methods_make(runtime);
}

void runtime_derived_move(struct runtime *to, struct runtime *from) {
    to->tables = from->tables;
    to->rows = from->rows;
    to->deployment = from->deployment;
    to->methods = from->methods;
    to->method_mask = from->method_mask;
    to->key_indexes = from->key_indexes;
    from->key_indexes = NULL;
    from->tables = NULL;
    from->rows = (struct rows){0};
    from->deployment = NULL;
    from->methods = NULL;
}

void runtime_derived_close(struct runtime *runtime) {
    runtime_deployment_close(&runtime->rows, runtime->deployment);
    runtime_rows_close(&runtime->rows);
    runtime_key_store_close(runtime);
    free(runtime->tables);
    free(runtime->methods);
    runtime->deployment = NULL;
    runtime->tables = NULL;
    runtime->methods = NULL;
}
