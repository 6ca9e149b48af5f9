/* The section that makes a WebAssembly file an application. */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "schema/schema.h"
#include "wasm/limits.h"
#include "wasm/reader.h"
#include "wasm/wasm.h"

const void *wasm_schema(const void *file, size_t file_bytes, size_t *ret_schema_bytes,
                        char ret_error[WASM_ERROR_BYTES]) {
    static const char NAME[] = "maroon.schema";
    struct reader reader = reader_open(file, file_bytes);
    struct reader_section section;
    const uint8_t *schema = NULL;
    for (uint32_t count = 0; reader_section(&reader, &section); count++) {
        if (count == WASM_SECTIONS_MAX)
            reader_fail(&reader, "it has more than 1000 sections");
        if (section.id != 0 || section.name_bytes != sizeof NAME - 1 ||
            memcmp(section.name, NAME, sizeof NAME - 1) != 0)
            continue;
        if (schema != NULL)
            reader_fail(&reader, "it has two sections \"maroon.schema\"");
        schema = section.body.at;
        *ret_schema_bytes = (size_t)(section.body.end - section.body.at);
    }
    if (reader.wrong == NULL && schema == NULL)
        reader.wrong = "it has no section \"maroon.schema\": `maroonctl app build` makes one";
    else if (reader.wrong == NULL && *ret_schema_bytes > WASM_LARGE_SCHEMA_MAX_BYTES)
        reader.wrong =
            "its schema has more than 1 MiB: import fewer files, or split the application";
    if (reader.wrong == NULL)
        return schema;
    snprintf(ret_error, WASM_ERROR_BYTES, "%s", reader.wrong);
    return NULL;
}

struct schema *wasm_schema_open(const void *file, size_t file_bytes,
                                struct schema_error *ret_error) {
    static_assert(WASM_ERROR_BYTES <= SCHEMA_ERROR_BYTES, "the text fits");
    size_t set_bytes;
    *ret_error = (struct schema_error){.text = ""};
    const void *set = wasm_schema(file, file_bytes, &set_bytes, ret_error->text);
    if (set == NULL)
        return NULL;
    uint32_t abi = wasm_abi(file, file_bytes);
    struct schema *schema = schema_open_abi(set, set_bytes, abi, ret_error);
    if (schema != NULL || abi == 1 || ret_error->no_memory)
        return schema;
    /* A released level may have stored the file, which no level can activate. */
    struct schema_error first;
    schema = schema_open_abi(set, set_bytes, 1, &first);
    ret_error->no_memory = first.no_memory;
    return schema;
}
