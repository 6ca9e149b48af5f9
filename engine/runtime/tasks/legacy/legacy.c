/* maroon.v1.Tasks at levels 5 to 7.
 *
 * These levels run by the frozen schema in legacy.proto: it decodes requests, sizes the call's memory,
 * encodes responses and shapes the tables. The handlers are those of the current schema. Each call
 * converts its request up and its response down, so a handler sees zeros in newer fields, and what it
 * writes to them is dropped. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "runtime/exec/module.h"
#include "runtime/tasks/tasks.h"

#define METHODS 8         /* of legacy.proto */
#define COUNTED_ROWS 1000 /* in one call of tasks_legacy_held_count */

extern const unsigned char task_legacy_set[];
extern const size_t task_legacy_set_bytes;

struct tasks_legacy {
    struct schema *current;
    struct legacy_method {
        const struct schema_method *current;
        struct schema_conversion *request, *response;
    } methods[METHODS];
    uint8_t *request, *response; /* structs of the current schema */

    struct row_application read_application; /* the same rows with the current methods */
    struct method_entry read_method;

    uint64_t held, counted, counted_rows; /* the last complete count, and the one in progress */
};

/* ---- the schema ---- */

struct schema *tasks_legacy_schema(void) {
    struct schema_error error;
    return schema_open(task_legacy_set, task_legacy_set_bytes, &error);
}

static uint32_t call(void *machine, uint32_t number, const void *request, void *response) {
    const struct tasks_legacy *legacy = machine;
    const struct legacy_method *method = &legacy->methods[number];
    memset(legacy->request, 0, method->current->request->bytes);
    memset(legacy->response, 0, method->current->response->bytes);
    (void)schema_convert(method->request, request, legacy->request); /* no field became narrower */
    uint32_t code = method->current->call(legacy->request, legacy->response);
    if (code == MRN_CODE_OK)
        (void)schema_convert(method->response, legacy->response, response);
    return code;
}

static const struct schema_method *method_by_id(const struct schema *schema, uint32_t id) {
    for (uint32_t i = 0; i < schema->method_count; i++)
        if (wire_name_id(schema->methods[i].name, strlen(schema->methods[i].name)) == id)
            return &schema->methods[i];
    return NULL;
}

static bool methods_open(struct tasks_legacy *legacy, const struct schema *schema) {
    assert(schema->method_count == METHODS);
    for (uint32_t i = 0; i < METHODS; i++) {
        const struct schema_method *old = &schema->methods[i];
        struct legacy_method *method = &legacy->methods[i];
        method->current = method_by_id(legacy->current, wire_name_id(old->name, strlen(old->name)));
        assert(method->current != NULL);
        method->request = schema_conversion_open_message(old->request, method->current->request);
        method->response = schema_conversion_open_message(method->current->response, old->response);
        if (method->request == NULL || method->response == NULL)
            return false;
    }
    return true;
}

struct schema *tasks_legacy_open(struct deployment *deployment) {
    struct tasks_legacy *legacy = deployment->legacy = calloc(1, sizeof *legacy);
    if (legacy == NULL)
        return NULL;
    legacy->current = tasks_schema();
    legacy->request = malloc(SCHEMA_MESSAGE_MAX_BYTES);
    legacy->response = malloc(SCHEMA_MESSAGE_MAX_BYTES);
    struct schema *schema = tasks_legacy_schema();
    if (schema == NULL || legacy->current == NULL || legacy->request == NULL ||
        legacy->response == NULL || !methods_open(legacy, schema)) {
        schema_close(schema);
        return NULL;
    }
    schema->call = call;
    schema->machine = legacy;
    return schema;
}

void tasks_legacy_close(struct deployment *deployment) {
    struct tasks_legacy *legacy = deployment->legacy;
    if (legacy == NULL)
        return;
    for (uint32_t i = 0; i < METHODS; i++) {
        schema_conversion_close(legacy->methods[i].request);
        schema_conversion_close(legacy->methods[i].response);
    }
    schema_close(legacy->current);
    free(legacy->request);
    free(legacy->response);
    free(legacy);
    deployment->legacy = NULL;
}

bool tasks_is_legacy_call(void) {
    return module_current->application->schema->call == call;
}

uint32_t tasks_legacy_tables_added(const struct runtime *runtime) {
    return runtime->deployment->legacy->current->table_count -
           tasks_application(runtime)->table_count;
}

const struct method_entry *tasks_legacy_read_method(struct runtime *runtime, uint32_t service,
                                                    uint32_t method) {
    struct tasks_legacy *legacy = runtime->deployment->legacy;
    const char *name = legacy->current->methods[0].service;
    if (service != wire_name_id(name, strlen(name)))
        return NULL;
    legacy->read_application = *tasks_application(runtime);
    legacy->read_application.schema = legacy->current;
    runtime_rows_bind_schema(&legacy->read_application);
    legacy->read_method = (struct method_entry){.ids = (uint64_t)service << 32 | method,
                                                .handler = runtime_module_call,
                                                .schema = method_by_id(legacy->current, method),
                                                .application = &legacy->read_application};
    return legacy->read_method.schema != NULL ? &legacy->read_method : NULL;
}

/* ---- rules that changed ---- */

bool tasks_legacy_selects(const char *selector, const char *name) {
    return strncmp(name, selector, strlen(selector)) == 0;
}

uint64_t tasks_legacy_held_count(const struct runtime *runtime) {
    struct tasks_legacy *legacy = runtime->deployment->legacy;
    const struct generations *asks = &tasks_table(runtime, TASKS_TABLE_OUTSIDE)->rows;
    uint64_t count = runtime_generations_count(asks), room[ROW_WORDS];
    for (uint32_t i = 0; i < COUNTED_ROWS && legacy->counted_rows < count; i++)
        legacy->counted +=
            tasks_is_held(runtime, runtime_generations_row(asks, legacy->counted_rows++, room));
    if (legacy->counted_rows >= count) {
        legacy->held = legacy->counted;
        legacy->counted = legacy->counted_rows = 0;
    }
    return legacy->held > legacy->counted ? legacy->held : legacy->counted;
}

static void adopt_hold(void *user) {
    struct maroon_outside *external = user;
    external_hold(external, external->message);
}

/* If there is no room for a row of Delivery, the call keeps its message: the next gateway that claims
 * it returns it unsent, which holds it. */
void tasks_holds_adopt(struct runtime *runtime) {
    const struct generations *asks = &tasks_table(runtime, TASKS_TABLE_OUTSIDE)->rows;
    for (uint64_t i = 0; i < runtime_generations_count(asks); i++) {
        struct maroon_outside external;
        runtime_generations_at(asks, i, &external);
        if (external_is_open(&external) && tasks_has_hold_message(&external))
            (void)tasks_try(runtime, adopt_hold, &external);
    }
}
