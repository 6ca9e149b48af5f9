/* application: a WebAssembly module with its schema and entry point. Errors as in module.h. */
#ifndef MAROON_WASM_APPLICATION_H
#define MAROON_WASM_APPLICATION_H

#include <stdio.h>

#include "schema/schema.h"
#include "wasm/module.h"

struct application {
    struct module module;
    struct schema *schema;
    uint32_t heap_at;       /* memory from here on is for requests, responses, and mrn_call_alloc */
    uint32_t call;          /* function index */
    uint32_t stack_pointer; /* global index; UINT32_MAX: unknown */
};

/* Validates all of the file except its function bodies. Close the application even on failure. */
bool application_parse(struct application *application, const void *file, size_t file_bytes);
bool application_check_functions(struct application *application);
/* Both for a file without a schema, which can be translated but not run. */
bool application_open_code(struct application *application, const void *file, size_t file_bytes);
/* Translates a valid application to C, once. Returns false without memory. */
bool application_translate(struct application *application, FILE *out);
void application_close(struct application *application);

#endif
