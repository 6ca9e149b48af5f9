/* Since level 9, a large code section is stored once for all modules that have it, as an engine.
 * All TypeScript versions of one release have the same one. The module's own blob keeps an empty
 * code section in its place, so its schema, imports and exports can be read without the engine. */
#include <stdlib.h>
#include <string.h>

#include "runtime/internal.h"
#include "wasm/wasm.h"

#define ENGINE_MIN_BYTES (UINT32_C(64) << 10)

static uint32_t find_engine(const struct runtime *runtime, const struct wire_hash *hash) {
    for (uint32_t i = 0; i < runtime_version_slots(runtime); i++) {
        const struct code_record *record = runtime_version_record(runtime, i);
        if (record->status == CATALOGUE_ENGINE && memcmp(&record->hash, hash, sizeof *hash) == 0)
            return i;
    }
    return RUNTIME_VERSION_NONE;
}

/* Returns the engine's slot, or RUNTIME_VERSION_NONE if the region is full. */
static uint32_t store_engine(struct runtime *runtime, const uint8_t *bytes, uint32_t length_bytes) {
    struct code_record engine = {.hash = wire_hash_blake2b(bytes, length_bytes),
                                 .received_bytes = length_bytes,
                                 .status = CATALOGUE_ENGINE};
    uint32_t slot = find_engine(runtime, &engine.hash);
    if (slot != RUNTIME_VERSION_NONE)
        return slot;
    slot = runtime_version_free_slot(runtime);
    if (slot == RUNTIME_VERSION_NONE || !runtime_blob_take(runtime, length_bytes, &engine.file))
        return RUNTIME_VERSION_NONE;
    memcpy(runtime_blob_change(runtime, &engine.file), bytes, length_bytes);
    *runtime_version_record_change(runtime, slot) = engine;
    return slot;
}

void runtime_engine_share(struct runtime *runtime, uint32_t code) {
    const struct blob whole = runtime_version_record(runtime, code)->file;
    const uint8_t *file = runtime_blob_at(runtime, &whole);
    const struct wasm_extent section = wasm_code_section(file, whole.length_bytes);
    const uint32_t end = section.offset_bytes + section.length_bytes;
    struct blob rest;
    if (section.length_bytes < ENGINE_MIN_BYTES ||
        !runtime_blob_take(
            runtime, whole.length_bytes - section.length_bytes + WASM_EMPTY_SECTION_BYTES, &rest))
        return;
    const uint32_t engine =
        store_engine(runtime, file + section.offset_bytes, section.length_bytes);
    if (engine == RUNTIME_VERSION_NONE) {
        runtime_blob_drop(runtime, &rest, 0);
        return;
    }
    uint8_t *to = runtime_blob_change(runtime, &rest);
    memcpy(to, file, section.offset_bytes + 1); /* with the section's id; its length stays 0 */
    memcpy(to + section.offset_bytes + WASM_EMPTY_SECTION_BYTES, file + end,
           whole.length_bytes - end);
    runtime_blob_drop(runtime, &whole, whole.length_bytes);
    struct code_record *record = runtime_version_record_change(runtime, code);
    record->file = rest;
    record->received_bytes = rest.length_bytes;
    record->engine = engine + 1;
}

void runtime_engine_release(struct runtime *runtime, uint32_t engine) {
    for (uint32_t i = 0; i < runtime_version_slots(runtime); i++)
        if (runtime_version_record(runtime, i)->engine == engine + 1)
            return;
    struct code_record *record = runtime_version_record_change(runtime, engine);
    runtime_blob_drop(runtime, &record->file, record->file.length_bytes);
    *record = (struct code_record){0};
}

uint32_t runtime_engine_bytes(const struct runtime *runtime, const struct code_record *record) {
    if (record->engine == 0)
        return 0;
    return runtime_version_record(runtime, record->engine - 1)->file.length_bytes -
           WASM_EMPTY_SECTION_BYTES;
}

const void *runtime_engine_join(const struct runtime *runtime, const struct code_record *record) {
    struct deployment *deployment = runtime->deployment;
    const uint8_t *rest = runtime_blob_at(runtime, &record->file);
    if (record->engine == 0)
        return rest;
    if (deployment->joined != NULL &&
        memcmp(&deployment->joined_hash, &record->hash, sizeof record->hash) == 0)
        return deployment->joined;
    const struct blob *engine = &runtime_version_record(runtime, record->engine - 1)->file;
    const uint32_t offset = wasm_code_section(rest, record->file.length_bytes).offset_bytes;
    const uint32_t end = offset + WASM_EMPTY_SECTION_BYTES;
    uint8_t *file = realloc(deployment->joined,
                            record->file.length_bytes + runtime_engine_bytes(runtime, record));
    if (file == NULL)
        return NULL;
    memcpy(file, rest, offset);
    memcpy(file + offset, runtime_blob_at(runtime, engine), engine->length_bytes);
    memcpy(file + offset + engine->length_bytes, rest + end, record->file.length_bytes - end);
    deployment->joined = file;
    deployment->joined_hash = record->hash;
    return file;
}
