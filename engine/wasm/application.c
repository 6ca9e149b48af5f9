#include "wasm/application.h"

#include <string.h>

#include "wasm/translate.h"

#define ALIGN_BYTES 16U

/* The global's place, if what is below it is the stack's alone: then that need not be saved. */
static uint32_t find_stack_pointer(const struct module *module, uint32_t heap_at) {
    const struct module_export *stack = module_export(module, "__stack_pointer", 3);
    if (stack == NULL || module->globals[stack->place].type != MODULE_I32)
        return UINT32_MAX;
    uint64_t begins = module->globals[stack->place].value;
    bool below = begins < heap_at; /* else variables without values may lie there */
    for (uint32_t i = 0; i < module->data_count; i++)
        below &= begins <= module->data[i].at;
    return below ? stack->place : UINT32_MAX;
}

static bool find_call(struct application *application) {
    static const struct module_type CALL = {.parameters = {MODULE_I32, MODULE_I32, MODULE_I32},
                                            .parameter_count = 3,
                                            .result = MODULE_I32};
    struct module *module = &application->module;
    const struct module_export *call =
        module_export(module, module->abi == 2 ? "call_v2" : "call", 0);
    const struct module_export *heap = module_export(module, "__heap_base", 3);
    if (call == NULL ||
        !module_same_type(&module->types[module->functions[call->place].type], &CALL))
        return module_fail(module, "it has no function call(method, request, response)");
    if (heap == NULL || module->globals[heap->place].type != MODULE_I32 || !module->has_memory)
        return module_fail(module, "it does not export __heap_base, where its free memory begins");
    application->call = call->place;
    application->heap_at = (uint32_t)module->globals[heap->place].value;
    application->stack_pointer = find_stack_pointer(module, application->heap_at);
    application->heap_at += -application->heap_at % ALIGN_BYTES;
    return true;
}

static bool find_schema(struct application *application, const void *file, size_t file_bytes) {
    struct module *module = &application->module;
    struct schema_error error = {.text = ""};
    size_t schema_bytes;
    const void *set = wasm_schema(file, file_bytes, &schema_bytes, module->error);
    if (set == NULL)
        return false;
    application->schema = schema_open_abi(set, schema_bytes, module->abi, &error);
    if (application->schema == NULL && error.no_memory)
        return module_no_memory(module);
    if (application->schema == NULL)
        return module_fail(module, "its schema: %.400s", error.text);
    for (uint32_t i = 0; i < application->schema->method_count; i++) {
        const struct schema_method *method = &application->schema->methods[i];
        uint64_t end =
            application->heap_at + method->request->bytes + method->response->bytes + ALIGN_BYTES;
        if (module->abi == 2) /* ABI 1 adds in 32 bits */
            end = (uint64_t)application->heap_at + method->request->bytes +
                  method->response->bytes + ALIGN_BYTES;
        if (end > (uint64_t)module->pages * WASM_PAGE_BYTES)
            return module_fail(module, "its memory has no room for a call of %.200s", method->name);
    }
    return true;
}

bool application_parse(struct application *application, const void *file, size_t file_bytes) {
    *application = (struct application){0};
    return module_open(&application->module, file, file_bytes) && find_call(application) &&
           find_schema(application, file, file_bytes);
}

bool application_check_functions(struct application *application) {
    return translate(&application->module, NULL);
}

bool application_open_code(struct application *application, const void *file, size_t file_bytes) {
    *application = (struct application){0};
    return module_open(&application->module, file, file_bytes) && find_call(application) &&
           application_check_functions(application);
}

bool application_translate(struct application *application, FILE *out) {
    if (!translate(&application->module, out))
        return false;
    fprintf(out,
            "#ifndef __TINYC__\n__attribute__((visibility(\"default\")))\n#endif\n"
            "u32 maroon_call(M *m, u32 method, u32 request, u32 response) {\n"
            "u32 code;\nfrom_machine(code = f%u(m, %u, method, request, response));\n"
            "return code;\n}\n",
            application->call, application->module.limits.room);
    return true;
}

void application_close(struct application *application) {
    module_close(&application->module);
    if (application->schema != NULL)
        schema_close(application->schema);
}
