/* An application with a schema, from what its shared object exports. */
#include <stdio.h>
#include <string.h>

#include "applications/applications.h"
#include "applications/stacks.h"

/* Each method of the schema gets its function. Returns one that has none, or NULL. */
static const struct schema_method *bind_methods(const struct mrn_module *module,
                                                const struct schema *schema) {
    for (uint32_t m = 0; m < schema->method_count; m++) {
        struct schema_method *method = &schema->methods[m];
        for (uint32_t i = 0; i < module->entry_count; i++)
            if (!strcmp(module->entries[i].service, method->service) &&
                !strcmp(module->entries[i].method, method->name))
                method->call = module->entries[i].call;
        if (!method->call)
            return method;
    }
    return NULL;
}

static bool has_durable(const struct schema *schema) {
    for (uint32_t i = 0; i < schema->method_count; i++)
        if (schema->methods[i].durable)
            return true;
    return false;
}

const struct mrn_application *applications_of_module(const struct mrn_module *module,
                                                     char ret_error[SCHEMA_ERROR_BYTES]) {
    struct schema_error error = {.text = ""};
    struct schema *schema = schema_open(module->schema, module->schema_bytes, &error);
    snprintf(ret_error, SCHEMA_ERROR_BYTES, "%s", error.text);
    if (!schema)
        return NULL;
    const struct schema_method *missing = bind_methods(module, schema);
    bool waits = !missing && has_durable(schema);
    const struct mrn_application *application =
        !missing && (!waits || stacks_open(schema)) ? schema_application(schema) : NULL;
    if (missing)
        snprintf(ret_error, SCHEMA_ERROR_BYTES, "it has no function for %.200s.%.200s",
                 missing->service, missing->name);
    else if (!application)
        snprintf(ret_error, SCHEMA_ERROR_BYTES, "no memory");
    if (!application)
        schema_close(schema);
    return application;
}
