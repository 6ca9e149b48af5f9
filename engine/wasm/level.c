/* Facts that a module's sections give without validation, such as the cluster level that it needs. */
#include "wasm/level.h"

#include <string.h>

#include "proto/levels.h"
#include "wasm/imports.h"
#include "wasm/limits.h"
#include "wasm/reader.h"
#include "wasm/wasm.h"

#define IMPORT_SECTION 2
#define EXPORT_SECTION 7
#define CODE_SECTION 10
#define IMPORT_KIND_FUNCTION 0 /* and of an export */

static bool is_named(const uint8_t *name, uint32_t name_bytes, const char *wanted) {
    return name != NULL && name_bytes == strlen(wanted) && memcmp(name, wanted, name_bytes) == 0;
}

/* `wanted` is a function of the module `source`, or NULL for any. Stops at the first entry that
 * makes the module invalid at every level. */
static bool imports_function(struct reader imports_section, const char *source,
                             const char *wanted) {
    struct reader *imports = &imports_section;
    uint32_t count = reader_u32(imports);
    for (uint32_t i = 0; i < count && i < WASM_IMPORTS_MAX && imports->wrong == NULL; i++) {
        uint32_t module_bytes, name_bytes;
        const uint8_t *module = reader_name(imports, &module_bytes);
        const uint8_t *name = reader_name(imports, &name_bytes);
        if (reader_byte(imports) != IMPORT_KIND_FUNCTION)
            return false;
        if (is_named(module, module_bytes, source) &&
            (wanted == NULL || is_named(name, name_bytes, wanted)))
            return true;
        (void)reader_u32(imports); /* its type */
    }
    return false;
}

static bool exports_function(struct reader exports_section, const char *wanted) {
    struct reader *exports = &exports_section;
    uint32_t count = reader_u32(exports);
    for (uint32_t i = 0; i < count && i < WASM_EXPORTS_MAX && exports->wrong == NULL; i++) {
        uint32_t name_bytes;
        const uint8_t *name = reader_name(exports, &name_bytes);
        bool function = reader_byte(exports) == IMPORT_KIND_FUNCTION;
        (void)reader_u32(exports); /* its index */
        if (function && is_named(name, name_bytes, wanted))
            return true;
    }
    return false;
}

static bool file_exports(const void *file, size_t file_bytes, const char *name) {
    struct reader reader = reader_open(file, file_bytes);
    struct reader_section section;
    for (uint32_t i = 0; i < WASM_SECTIONS_MAX && reader_section(&reader, &section); i++)
        if (section.id == EXPORT_SECTION)
            return exports_function(section.body, name);
    return false;
}

uint32_t wasm_abi(const void *file, size_t file_bytes) {
    return file_exports(file, file_bytes, "call_v2") && !file_exports(file, file_bytes, "call") ? 2
                                                                                                : 1;
}

struct wasm_extent wasm_code_section(const void *file, size_t file_bytes) {
    struct reader reader = reader_open(file, file_bytes);
    struct reader_section section;
    const uint8_t *start = reader.at;
    for (uint32_t i = 0; i < WASM_SECTIONS_MAX && reader_section(&reader, &section); i++) {
        if (section.id == CODE_SECTION)
            return (struct wasm_extent){(uint32_t)(start - (const uint8_t *)file),
                                        (uint32_t)(reader.at - start)};
        start = reader.at;
    }
    return (struct wasm_extent){0};
}

static bool file_imports(const void *file, size_t file_bytes, const char *source,
                         const char *name) {
    struct reader reader = reader_open(file, file_bytes);
    struct reader_section section;
    for (uint32_t i = 0; i < WASM_SECTIONS_MAX && reader_section(&reader, &section); i++)
        if (section.id == IMPORT_SECTION)
            return imports_function(section.body, source, name);
    return false;
}

bool wasm_calls_children(const void *file, size_t file_bytes) {
    return file_imports(file, file_bytes, "maroon", "mrn_task_call");
}

bool wasm_uses_abi_3(const void *file, size_t file_bytes) {
    return file_imports(file, file_bytes, IMPORT_MODULE_V3, NULL);
}

static bool uses_abi_4(const void *file, size_t file_bytes) {
    return file_imports(file, file_bytes, IMPORT_MODULE_V4, NULL);
}

bool wasm_expects_level_10(const void *file, size_t file_bytes, bool began_at_level_10) {
    return uses_abi_4(file, file_bytes) ||
           (began_at_level_10 && file_exports(file, file_bytes, "rules_10"));
}

bool wasm_needs_upgrade(const void *file, size_t file_bytes, uint32_t level) {
    return (!level_has(level, FEATURE_ABI_2) && wasm_abi(file, file_bytes) == 2) ||
           (!level_has(level, FEATURE_ABI_3) && wasm_uses_abi_3(file, file_bytes)) ||
           (!level_has(level, FEATURE_ABI_4) && uses_abi_4(file, file_bytes)) ||
           (!level_has(level, FEATURE_ABI_5) &&
            file_imports(file, file_bytes, IMPORT_MODULE_V5, NULL)) ||
           (!level_has(level, FEATURE_LOGGING) &&
            file_imports(file, file_bytes, "maroon", "mrn_call_log")) ||
           (!level_has(level, FEATURE_CHILD_CALLS) && wasm_calls_children(file, file_bytes));
}
