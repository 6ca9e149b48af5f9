/* Decides whether a version can be activated. The decision depends only on schemas and rows, so
 * it is the same on all nodes. */
#include <string.h>

#include "runtime/internal.h"
#include "runtime/upcalls.h"

/* Gateways identify a service by name and nodes by ID, so no other application may use either. */
static bool names_free(const struct runtime *runtime, uint32_t application,
                       const struct schema *schema, struct runtime_order_outcome *outcome) {
    const struct runtime_config *config = &runtime->config;
    const struct row_application *own = &runtime->deployment->applications[application].rows;
    for (uint32_t i = 0; i < config->application_count; i++)
        if (strcmp(config->applications[i]->name, schema->name) == 0)
            runtime_order_refuse(outcome, MRN_CODE_ALREADY_EXISTS,
                                 "the nodes' key applications has a %s already", schema->name);
    for (uint32_t i = 0; i < schema->method_count && outcome->code == MRN_CODE_OK; i++) {
        const char *service = schema->methods[i].service;
        const struct method_entry *other =
            runtime_service_find(runtime, wire_name_id(service, strlen(service)));
        if (other != NULL && other->application != own)
            runtime_order_refuse(outcome, MRN_CODE_ALREADY_EXISTS,
                                 "another application has the service %.200s, or one of the same "
                                 "number: give it another name",
                                 service);
    }
    return outcome->code == MRN_CODE_OK;
}

/* Method IDs are hashes of names, and can collide. */
static bool methods_differ(const struct schema *schema, struct runtime_order_outcome *outcome) {
    for (uint32_t i = 0; i < schema->method_count; i++)
        for (uint32_t k = 0; k < i; k++) {
            const struct schema_method *one = &schema->methods[i], *other = &schema->methods[k];
            if (wire_name_id(one->name, strlen(one->name)) !=
                    wire_name_id(other->name, strlen(other->name)) ||
                wire_name_id(one->service, strlen(one->service)) !=
                    wire_name_id(other->service, strlen(other->service)))
                continue;
            runtime_order_refuse(outcome, MRN_CODE_INVALID_ARGUMENT,
                                 "the methods %.100s and %.100s have the same number: give one "
                                 "another name",
                                 one->name, other->name);
            return false;
        }
    return true;
}

/* Access rules need ABI 2, so that the same file is never served without them at a lower level. */
static bool rules_allowed(const struct runtime *runtime, const struct schema *schema,
                          struct runtime_order_outcome *outcome) {
    char reason[REASON_STORED_BYTES];
    if (!schema->has_rules || schema->abi >= 2 || !runtime_has(runtime, FEATURE_CALLERS))
        return true;
    reason_print(reason, REASON_RULES_NEED_ABI_2, "%s", "");
    runtime_order_refuse(outcome, MRN_CODE_FAILED_PRECONDITION, "%s", reason);
    return false;
}

static bool queues_allowed(const struct runtime *runtime, const struct schema *schema,
                           struct runtime_order_outcome *outcome) {
    char reason[REASON_STORED_BYTES];
    if (tasks_queues_allow(runtime, schema, reason))
        return true;
    runtime_order_refuse(outcome, MRN_CODE_FAILED_PRECONDITION, "%s", reason);
    return false;
}

/* Returns how many more table numbers the version needs: one for each new table, and one for
 * each table whose layout changes. */
static uint32_t tables_wanted(const struct runtime *runtime, uint32_t application) {
    const struct deployed_application *a = &runtime->deployment->applications[application];
    uint32_t wanted =
        runtime_deployed_table(runtime, application, CATALOGUE_CHANGES, 0) == REGION_TABLES_MAX;
    for (uint32_t i = 0; i < a->staged.made.table_count; i++)
        wanted += a->staged.made.before[i] == SCHEMA_NOWHERE || a->staged.tables[i].to_rows != NULL;
    return wanted +
           runtime_queue_tables_wanted(runtime, runtime->deployment->codes[a->staged.code - 1]);
}

/* A version that moves no rows can replace the newest layout. One that does leaves a slot for the
 * prune, which may be the only way to get stalled rows moving again. */
static uint32_t layouts_wanted(const struct runtime *runtime, uint32_t application) {
    const struct staged_version *staged = &runtime->deployment->applications[application].staged;
    if (!runtime_has(runtime, FEATURE_FULL_STATE_RECOVERY))
        return 1;
    if (!runtime_staged_moves_rows(staged))
        return 0;
    return staged->prune ? 1 : 2;
}

static void check_room(const struct runtime *runtime, uint32_t application,
                       struct runtime_order_outcome *outcome) {
    const struct catalogue *catalogue = runtime_catalogue(runtime);
    uint32_t wanted = tables_wanted(runtime, application), free = 0, layouts = 0;
    for (uint32_t i = runtime->table_count; i < REGION_TABLES_MAX; i++)
        free += catalogue->tables[i].application == 0;
    for (uint32_t i = 0; i < GENERATIONS_MAX; i++)
        layouts += catalogue->applications[application].layouts[i].page != 0;
    if (wanted > free && runtime_has(runtime, FEATURE_REASONS))
        runtime_order_refuse(outcome, MRN_CODE_RESOURCE_EXHAUSTED,
                             "it needs %u more tables, and the cluster has room for %u: the limit "
                             "is %u tables, including maroon's own; merge tables, or prune an "
                             "application",
                             wanted, free, REGION_TABLES_MAX);
    else if (wanted > free)
        runtime_order_refuse(outcome, MRN_CODE_RESOURCE_EXHAUSTED,
                             "it needs %u more tables, and the cluster has room for %u: prune an "
                             "application",
                             wanted, free);
    else if (layouts + layouts_wanted(runtime, application) > GENERATIONS_MAX)
        runtime_order_refuse(outcome, MRN_CODE_UNAVAILABLE,
                             "rows still move to the layout of the last version: try again later");
}

int runtime_staged_ready(struct runtime *runtime, uint32_t code, bool prune, uint32_t rows_max) {
    uint32_t place = runtime_version_record(runtime, code)->application - 1;
    int error = runtime_staged_open(runtime, code, prune);
    if (error != 0)
        return error;
    bool more = runtime_staged_step(runtime, &runtime->deployment->applications[place], rows_max);
    if (runtime->state.failed)
        return MRN_ERR_NO_MEMORY;
    return more ? MRN_ERR_AGAIN : 0;
}

void runtime_staged_check(const struct runtime *runtime, uint32_t code,
                          struct runtime_order_outcome *outcome) {
    uint32_t place = runtime_version_record(runtime, code)->application - 1;
    char text[RUNTIME_OUTCOME_TEXT_BYTES];
    if (runtime_staged_allowed(runtime, &runtime->deployment->applications[place], text))
        check_room(runtime, place, outcome);
    else
        runtime_order_refuse(outcome, MRN_CODE_FAILED_PRECONDITION, "%s", text);
}

int runtime_activation_check(struct runtime *runtime, const struct wire_order_activate *order,
                             uint32_t rows_max, struct runtime_order_outcome *outcome,
                             uint32_t *ret_code) {
    const struct catalogue *catalogue = runtime_catalogue(runtime);
    uint32_t code = runtime_version_find(runtime, &order->code);
    *ret_code = RUNTIME_VERSION_NONE;
    if (runtime_version_record(runtime, code)->application == 0) {
        runtime_order_refuse(outcome, MRN_CODE_NOT_FOUND,
                             "the cluster does not have all of this code");
        return 0;
    }
    uint32_t place = runtime_version_record(runtime, code)->application - 1;
    uint32_t active = catalogue->applications[place].active;
    struct wire_hash replaces = {{0}};
    if (active == code + 1)
        return 0;
    if (active != 0)
        replaces = runtime_version_record(runtime, active - 1)->hash;
    if (memcmp(&replaces, &order->replaces, sizeof replaces) != 0) {
        runtime_order_refuse(outcome, MRN_CODE_ABORTED,
                             active != 0 ? "another version became active in the meantime"
                                         : "no version is active that it could replace");
        return 0;
    }
    if (runtime_prune_job_deletes(runtime, place)) {
        runtime_order_refuse(outcome, MRN_CODE_UNAVAILABLE,
                             "a prune is deleting the application's values: try again later");
        return 0;
    }
    const struct schema *schema = runtime->deployment->codes[code];
    if (!rules_allowed(runtime, schema, outcome) || !queues_allowed(runtime, schema, outcome))
        return 0;
    int error = runtime_staged_ready(runtime, code, false, rows_max);
    if (error != 0)
        return error;
    if (names_free(runtime, place, schema, outcome) && methods_differ(schema, outcome))
        runtime_staged_check(runtime, code, outcome);
    if (outcome->code == MRN_CODE_OK)
        *ret_code = code;
    return 0;
}
