/* The schema of a built application, and what differs from the one before. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <dlfcn.h>

#include "common/io.h"
#include "ctl/ctl_app.h"
#include "schema/changes/plan.h"
#include "wasm/wasm.h"
#include <maroon/module.h>

struct schema *app_schema(const char *object) {
    struct schema_error error;
    char *path = realpath(object, NULL);
    void *loaded = path ? dlopen(path, RTLD_NOW | RTLD_LOCAL) : NULL;
    const struct mrn_module *module = loaded ? dlsym(loaded, "mrn_module") : NULL;
    struct schema *schema = module && (module->version == MRN_MODULE_VERSION ||
                                       module->version == MRN_MODULE_VERSION_WITH_RULES)
                                ? schema_open(module->schema, module->schema_bytes, &error)
                                : NULL;
    free(path);
    if (loaded)
        (void)dlclose(loaded);
    return schema;
}

struct schema *app_module_schema(const char *module) {
    struct schema_error error = {.text = "it cannot be read"};
    size_t length_bytes;
    void *bytes = io_load_file(module, &length_bytes);
    struct schema *schema = bytes ? wasm_schema_open(bytes, length_bytes, &error) : NULL;
    if (!schema)
        fprintf(stderr, "maroonctl: %s: %s\n", module, error.text);
    free(bytes);
    return schema;
}

void app_plan_print(const struct schema *active, const struct schema *next) {
    const struct schema_plan_basis basis = {.active = active}; /* the new node starts empty */
    struct schema_plan *plan = active && next ? schema_plan_open(&basis, next) : NULL;
    if (plan && plan->count > 0)
        schema_plan_print(plan, stdout);
    schema_plan_close(plan);
}
