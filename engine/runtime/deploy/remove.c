/* Removes an application: its versions, tables, schedules and name. The rows stop counting against
 * state-bytes at once, and later epochs free the pages, blobs and indexes. Nothing here needs room in the state. */
#include <inttypes.h>
#include <string.h>

#include "proto/destinations.h"
#include "runtime/internal.h"
#include "runtime/tasks/record.h"
#include "runtime/upcalls.h"

static bool has_code(const struct runtime *runtime, uint32_t application, uint32_t code) {
    return runtime_version_record(runtime, code)->application == application + 1;
}

static uint64_t count_calls(const struct runtime *runtime, uint32_t application) {
    uint64_t calls = 0;
    for (uint32_t i = 0; i < runtime_version_slots(runtime); i++)
        calls += has_code(runtime, application, i) ? runtime_version_calls(runtime, i) : 0;
    return calls;
}

static bool declares_service(const struct runtime *runtime, const struct schema *schema,
                             uint64_t service) {
    const uint32_t partitions = runtime_has(runtime, FEATURE_PARTITIONS) ? runtime->partitions : 0;
    for (uint32_t i = 0; schema != NULL && i < schema->outside_count; i++) {
        const char *name = schema->outside[i].service;
        if (destination_id(name, destination_of(name, service, partitions)) == service)
            return true;
    }
    return false;
}

/* A gateway can send an external call with the schema of any version. */
static bool any_version_declares(const struct runtime *runtime, uint32_t application,
                                 uint64_t service) {
    for (uint32_t i = 0; i < runtime_version_slots(runtime); i++)
        if (has_code(runtime, application, i) &&
            declares_service(runtime, runtime->deployment->codes[i], service))
            return true;
    return false;
}

static bool implements_service(const struct schema *schema, uint32_t service) {
    for (uint32_t i = 0; schema != NULL && i < schema->method_count; i++)
        if (wire_name_id(schema->methods[i].service, strlen(schema->methods[i].service)) == service)
            return true;
    return false;
}

/* For an application without waiting calls. The version of an ended call may have been pruned and its
 * place reused, so only the call's service can show that it belongs to another application. */
static bool may_own_call(const struct runtime *runtime, uint32_t application, uint64_t id) {
    struct maroon_task task;
    if (!tasks_read(runtime, id, &task))
        return true;
    if (!call_has_ended(&task) || call_version(&task) == 0)
        return false;
    for (uint32_t i = 0; i < CATALOGUE_SYSTEM; i++)
        if (implements_service(runtime->deployment->applications[i].rows.schema, task.service))
            return i == application;
    return true;
}

/* An external call can outlive its caller, and a gateway needs the application's schema to send it.
 * Returns the caller of one that has no answer yet, or 0. */
static uint64_t find_external_call(const struct runtime *runtime, uint32_t application) {
    const struct generations *asks = &tasks_table(runtime, TASKS_TABLE_OUTSIDE)->rows;
    for (uint64_t i = 0; i < runtime_generations_count(asks); i++) {
        struct maroon_outside external;
        runtime_generations_at(asks, i, &external);
        if (external_is_open(&external) &&
            any_version_declares(runtime, application, external_service(&external)) &&
            may_own_call(runtime, application, external.task))
            return external.task;
    }
    return 0;
}

static bool refuses(const struct runtime *runtime, uint32_t application,
                    struct runtime_order_outcome *outcome) {
    char reason[REASON_STORED_BYTES];
    const struct catalogue *catalogue = runtime_catalogue(runtime);
    const uint64_t calls = count_calls(runtime, application);
    const uint64_t caller = calls == 0 ? find_external_call(runtime, application) : 0;
    if (calls > 0)
        reason_print(reason, REASON_REMOVE_CALLS, "%" PRIu64 "|%s", calls,
                     catalogue->applications[application].name);
    else if (caller != 0)
        reason_print(reason, REASON_REMOVE_EXTERNAL_CALL, "%" PRIu64, caller);
    else
        return false;
    runtime_order_refuse(outcome, MRN_CODE_FAILED_PRECONDITION, "%s", reason);
    return true;
}

static void waste_rows(struct runtime *runtime, const struct row_application *application) {
    for (uint32_t t = 0; t < application->table_count; t++)
        for (uint32_t g = 0; g < application->tables[t].rows.count; g++)
            runtime_waste_rows(runtime, &application->tables[t].rows.list[g]);
}

static void drop_tables(struct runtime *runtime, uint32_t application) {
    struct catalogue *catalogue = runtime_catalogue_change(runtime);
    struct application_record *record = &catalogue->applications[application];
    /* Without a staged version, no field is kept. */
    runtime_staged_close(&runtime->rows, &runtime->deployment->applications[application]);
    if (runtime_has(runtime, FEATURE_MANY_VERSIONS))
        waste_rows(runtime, &runtime->deployment->applications[application].rows);
    else
        runtime_prune_discard_values(runtime, application);
    for (uint32_t i = 0; i < REGION_TABLES_MAX; i++) {
        if (catalogue->tables[i].application != application + 1)
            continue;
        runtime_table_clear(runtime, i);
        catalogue->tables[i] = (struct table_record){0};
    }
    for (uint32_t i = 0; i < GENERATIONS_MAX; i++) {
        runtime_blob_drop(runtime, &record->layouts[i], record->layouts[i].length_bytes);
        record->layouts[i] = (struct blob){0};
    }
    record->active = 0;
}

int runtime_remove(struct runtime *runtime, const struct wire_order_prune *order,
                   struct runtime_order_outcome *outcome) {
    const uint32_t application = runtime_application_find(runtime, order->name, outcome);
    if (application == RUNTIME_VERSIONS_MAX || refuses(runtime, application, outcome) ||
        tasks_archives_refuse(runtime, application, false, outcome))
        return 0;
    runtime_prune_job_cancel(runtime, application);
    drop_tables(runtime, application);
    int error = runtime_deployment_switch(runtime, application); /* to no version */
    if (error != 0)
        return error;
    for (uint32_t i = 0; i < runtime_version_slots(runtime); i++)
        if (has_code(runtime, application, i))
            runtime_version_drop(runtime, i); /* the last one takes the name with it */
    tasks_schedules_fit(runtime);
    tasks_queues_fit(runtime);
    tasks_archives_fit(runtime);
    return runtime->state.failed ? MRN_ERR_NO_MEMORY : 0;
}
