/* module: parses and validates a WebAssembly file, except for its function bodies (function.h).
 *
 * Ownership: the module owns its arrays. Names and bodies point into the file.
 * Errors: `error` holds the first error's message. */
#ifndef MAROON_WASM_MODULE_H
#define MAROON_WASM_MODULE_H

#include "wasm/limits.h"
#include "wasm/reader.h"
#include "wasm/wasm.h"

enum {
    MODULE_I32 = 0x7f,
    MODULE_I64 = 0x7e,
    MODULE_F32 = 0x7d, /* floats need ABI 2 */
    MODULE_F64 = 0x7c,
    MODULE_NOTHING = 0x40
};

/* Whether values of the type have 64 bits. Generated code holds a float as an integer of its size. */
static inline bool module_is_wide(uint8_t type) {
    return type == MODULE_I64 || type == MODULE_F64;
}

static inline bool module_is_float(uint8_t type) {
    return type == MODULE_F32 || type == MODULE_F64;
}

struct module_type {
    uint8_t parameters[WASM_PARAMETERS_MAX];
    uint32_t parameter_count;
    uint8_t result;  /* or NOTHING */
    uint32_t number; /* from 1; equal types have the same number */
};

struct module_function {
    uint32_t type;
    uint32_t import; /* if imported: its index in imports.def */
    uint32_t room;   /* limits.h; known once its body is checked, and 0 for an import */
    struct reader body;
};

struct module_global {
    uint8_t type;
    bool changes;
    uint64_t value;
};

struct module_export {
    const uint8_t *name;
    uint32_t name_bytes;
    uint8_t kind; /* 0 function, 1 table, 2 memory, 3 global */
    uint32_t place;
};

struct module_data {
    uint32_t at;
    const uint8_t *bytes;
    uint32_t length_bytes;
};

struct module {
    struct module_type *types;
    struct module_function *functions; /* imported ones first */
    struct module_global *globals;
    struct module_export *exports;
    struct module_data *data;
    uint32_t *table; /* function index + 1; 0: empty */
    uint32_t type_count, function_count, import_count, global_count, export_count, data_count;
    uint32_t table_size, pages;
    uint32_t abi; /* wasm_abi */
    struct wasm_limits limits;
    bool has_table, has_memory, has_data_count;
    struct reader names; /* of functions */
    bool *waits;         /* reach.h; NULL: no function waits */
    struct reach *calls; /* the call graph, during reach_find */
    char error[WASM_ERROR_BYTES];
    bool no_memory; /* the file may be valid despite the error */
};

/* Whether the module's ABI has values of this type. */
static inline bool module_has_type(const struct module *module, uint8_t type) {
    return type == MODULE_I32 || type == MODULE_I64 || (module->abi == 2 && module_is_float(type));
}

#define MODULE_UNSUPPORTED_TYPE \
    "it uses a vector or reference type: compile it without SIMD and externref"

/* On failure, these return false and set `error`; close the module even then. module_open takes
 * the ABI from the exports. */
bool module_open(struct module *module, const void *file, size_t file_bytes);
bool module_open_abi(struct module *module, const void *file, size_t file_bytes, uint32_t abi);
void module_close(struct module *module);

/* Records the first error. Returns false. */
bool module_fail(struct module *module, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

bool module_no_memory(struct module *module); /* module_fail for a failed allocation */

/* The export of this name and kind, or NULL. */
const struct module_export *module_export(const struct module *module, const char *name,
                                          uint8_t kind);

/* Writes the function's name from the name section, or "". */
void module_function_name(const struct module *module, uint32_t place, char ret_name[128]);

/* Whether two types are the same. */
bool module_same_type(const struct module_type *a, const struct module_type *b);

#endif
