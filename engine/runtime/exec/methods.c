/* Which function a call is for, by the numbers of service and method. */
#include <stdlib.h>
#include <string.h>

#include "runtime/internal.h"

struct methods {
    struct method_entry *entries;
    uint32_t mask, count;
};

static int method_add(struct methods *methods, const char *service, const char *name,
                      const struct method_entry *entry) {
    uint64_t ids =
        (uint64_t)wire_name_id(service, strlen(service)) << 32 | wire_name_id(name, strlen(name));
    uint32_t at = (uint32_t)(ids ^ ids >> 32) & methods->mask;
    for (; methods->entries[at].handler != NULL; at = (at + 1) & methods->mask)
        if (methods->entries[at].ids == ids)
            return MRN_ERR_INVALID;
    methods->entries[at] = *entry;
    methods->entries[at].ids = ids;
    methods->entries[at].lookahead_slot = 1 + methods->count++ % (LOOKAHEAD_METHODS - 1);
    return 0;
}

/* ---- of the config ---- */

/* The schema's own method of this name; NULL: the application has none. */
static const struct schema_method *method_schema(const struct mrn_application *application,
                                                 const char *service, const char *name) {
    const struct schema *schema = application->schema;
    for (uint32_t i = 0; schema != NULL && i < schema->method_count; i++)
        if (strcmp(schema->methods[i].service, service) == 0 &&
            strcmp(schema->methods[i].name, name) == 0)
            return &schema->methods[i];
    return NULL;
}

static int service_add(struct runtime *runtime, struct methods *methods,
                       const struct mrn_application *application, const struct mrn_service *service,
                       struct table *tables) {
    const ProtobufCServiceDescriptor *descriptor = service->descriptor;
    if (descriptor->n_methods != service->method_count)
        return MRN_ERR_INVALID;
    for (uint32_t i = 0; i < service->method_count; i++) {
        const struct mrn_method *method = &service->methods[i];
        const struct schema_method *schema =
            method_schema(application, descriptor->name, method->name);
        mrn_handler handler = schema != NULL ? runtime->module_call : method->handler;
        if (handler == NULL ||
            (schema != NULL && schema->call == NULL && application->schema->call == NULL) ||
            protobuf_c_service_descriptor_get_method_by_name(descriptor, method->name) == NULL)
            return MRN_ERR_INVALID;
        struct method_entry entry = {.handler = handler,
                                     .tables = tables,
                                     .table_count = application->table_count,
                                     .schema = schema,
                                     .application = runtime_rows_application(runtime, application)};
        int error = method_add(methods, descriptor->name, method->name, &entry);
        if (error != 0)
            return error;
    }
    return 0;
}

static int config_add(struct runtime *runtime, struct methods *methods) {
    const struct runtime_config *config = &runtime->config;
    struct table *tables = runtime->tables;
    int error = 0;
    for (uint32_t a = 0; a < config->application_count; a++) {
        const struct mrn_application *application = config->applications[a];
        for (uint32_t i = 0; i < application->service_count && error == 0; i++)
            error = service_add(runtime, methods, application, &application->services[i], tables);
        tables += application->table_count;
    }
    return error;
}

/* ---- of what is deployed ---- */

static int deployed_add(const struct runtime *runtime, struct methods *methods,
                        const struct row_application *application) {
    const struct schema *schema = application->schema;
    int error = 0;
    for (uint32_t i = 0; schema != NULL && i < schema->method_count && error == 0; i++) {
        const struct schema_method *method = &schema->methods[i];
        struct method_entry entry = {
            .handler = runtime->module_call, .schema = method, .application = application};
        error = method_add(methods, method->service, method->name, &entry);
    }
    return error;
}

/* ---- all of it ---- */

static uint32_t methods_count(const struct runtime *runtime) {
    const struct runtime_config *config = &runtime->config;
    uint32_t count = 0;
    for (uint32_t a = 0; a < config->application_count; a++)
        for (uint32_t i = 0; i < config->applications[a]->service_count; i++)
            count += config->applications[a]->services[i].method_count;
    for (uint32_t a = 0; runtime->deployment != NULL && a < RUNTIME_APPLICATIONS_MAX; a++)
        if (runtime->deployment->applications[a].rows.schema != NULL)
            count += runtime->deployment->applications[a].rows.schema->method_count;
    return count;
}

int runtime_methods_make(struct runtime *runtime) {
    uint32_t size = 8, count = methods_count(runtime);
    while (size < 2 * count)
        size *= 2;
    struct methods methods = {calloc(size, sizeof methods.entries[0]), size - 1, 0};
    if (methods.entries == NULL)
        return MRN_ERR_NO_MEMORY;
    int error = config_add(runtime, &methods);
    for (uint32_t a = 0; runtime->deployment != NULL && a < RUNTIME_APPLICATIONS_MAX && error == 0;
         a++)
        error = deployed_add(runtime, &methods, &runtime->deployment->applications[a].rows);
    if (error != 0) {
        free(methods.entries);
        return error;
    }
    free(runtime->methods);
    runtime->methods = methods.entries;
    runtime->method_mask = methods.mask;
    return 0;
}

const struct method_entry *runtime_service_find(const struct runtime *runtime, uint32_t service) {
    for (uint32_t i = 0; i <= runtime->method_mask; i++)
        if (runtime->methods[i].handler != NULL && runtime->methods[i].ids >> 32 == service)
            return &runtime->methods[i];
    return NULL;
}
