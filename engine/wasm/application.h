/* application: a WebAssembly file that is one of maroon's: its module, its schema, and where a call
 * begins. Errors as in module.h. */
#ifndef MAROON_WASM_APPLICATION_H
#define MAROON_WASM_APPLICATION_H

#include <stdio.h>

#include "schema/schema.h"
#include "wasm/module.h"

struct application {
    struct module module;
    struct schema *schema;
    uint32_t heap_at;       /* memory from here on is for requests, responses, and mrn_call_alloc */
    uint32_t call;          /* the function's place */
    uint32_t stack_pointer; /* the global's place; UINT32_MAX: it is not known */
};

/* Checks all of it, and writes its C if `out` is not NULL. Close it in any case. */
bool application_open(struct application *application, const void *file, size_t file_bytes,
                      FILE *out);
void application_close(struct application *application);

#endif
