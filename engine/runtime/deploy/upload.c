/* Stores uploaded modules in the state, and evicts old ones when there is no room. */
#include <string.h>

#include "runtime/internal.h"
#include "runtime/upcalls.h"
#include "wasm/limits.h"
#include "wasm/wasm.h"

uint32_t runtime_code_find(const struct runtime *runtime, const struct wire_hash *hash) {
    const struct code_record *codes = runtime_catalogue(runtime)->codes;
    uint32_t i = 0;
    while (i < RUNTIME_CODES_MAX &&
           (codes[i].file.page == 0 || memcmp(&codes[i].hash, hash, sizeof *hash) != 0))
        i++;
    return i;
}

/* ---- eviction ---- */

/* Frees the application's record if it has no module left. */
static void application_forget(struct runtime *runtime, uint32_t application) {
    struct catalogue *catalogue = runtime_catalogue_change(runtime);
    for (uint32_t i = 0; i < RUNTIME_CODES_MAX; i++)
        if (catalogue->codes[i].application == application + 1)
            return;
    catalogue->applications[application] = (struct application_record){0};
}

void runtime_code_drop(struct runtime *runtime, uint32_t code) {
    struct catalogue *catalogue = runtime_catalogue_change(runtime);
    struct code_record record = catalogue->codes[code];
    runtime_blob_drop(runtime, &record.file, record.received_bytes);
    catalogue->codes[code] = (struct code_record){0};
    tasks_views_close(runtime->deployment);
    schema_close(runtime->deployment->codes[code]);
    runtime->deployment->codes[code] = NULL;
    if (record.application == 0)
        return;
    struct application_record *application = &catalogue->applications[record.application - 1];
    if (application->before == code + 1)
        application->before = 0;
    struct deployed_application *derived =
        &runtime->deployment->applications[record.application - 1];
    if (derived->staged.code == code + 1)
        runtime_staged_close(&runtime->rows, derived);
    application_forget(runtime, record.application - 1);
}

/* Modules with a higher rank are evicted first: incomplete uploads, then modules that were never
 * active, then former versions. Rank 0 is never evicted; it includes the active version and its
 * predecessor. */
static uint32_t eviction_rank(const struct catalogue *catalogue, uint32_t code) {
    const struct code_record *record = &catalogue->codes[code];
    if (record->file.page == 0 || record->status == RUNTIME_CODE_ACTIVE ||
        catalogue->tasks.codes[code] > 0 || /* durable calls still use it */
        (record->application != 0 &&
         catalogue->applications[record->application - 1].before == code + 1))
        return 0;
    return record->status == RUNTIME_CODE_OFFERED  ? 3
           : record->status == RUNTIME_CODE_STORED ? 2
                                                   : 1;
}

/* Returns the oldest module of the highest rank, or RUNTIME_CODES_MAX if none can be evicted. */
static uint32_t eviction_victim(const struct catalogue *catalogue) {
    uint32_t first = RUNTIME_CODES_MAX, most = 0;
    for (uint32_t i = 0; i < RUNTIME_CODES_MAX; i++) {
        uint32_t rank = eviction_rank(catalogue, i);
        if (rank > most || (rank > 0 && rank == most &&
                            catalogue->codes[i].offered < catalogue->codes[first].offered)) {
            first = i;
            most = rank;
        }
    }
    return first;
}

/* Evicts modules until `bytes` fit, and returns a free record. If that is impossible, returns
 * RUNTIME_CODES_MAX and changes nothing. */
static uint32_t make_room(struct runtime *runtime, uint64_t bytes) {
    const struct catalogue *catalogue = runtime_catalogue(runtime);
    int64_t available_bytes = runtime->state.budget_left_bytes;
    uint32_t slot = 0;
    for (uint32_t i = 0; i < RUNTIME_CODES_MAX; i++)
        if (eviction_rank(catalogue, i) > 0)
            available_bytes += (int64_t)runtime_blob_bytes(catalogue->codes[i].file.length_bytes);
    if (available_bytes < (int64_t)bytes)
        return RUNTIME_CODES_MAX;
    for (;;) {
        for (slot = 0; slot < RUNTIME_CODES_MAX && catalogue->codes[slot].file.page != 0;)
            slot++;
        if (slot < RUNTIME_CODES_MAX && runtime->state.budget_left_bytes >= (int64_t)bytes)
            return slot;
        uint32_t code = eviction_victim(catalogue);
        if (code == RUNTIME_CODES_MAX)
            return RUNTIME_CODES_MAX;
        runtime_code_drop(runtime, code);
    }
}

/* ---- upload ---- */

void runtime_code_offer(struct runtime *runtime, const struct wire_order_offer *order,
                        struct runtime_order_outcome *outcome) {
    uint32_t code = runtime_code_find(runtime, &order->code);
    struct blob file;
    if (order->length_bytes == 0 || order->length_bytes > WIRE_CODE_MAX_BYTES) {
        runtime_order_refuse(outcome, MRN_CODE_INVALID_ARGUMENT,
                             "the code has %u bytes, and may have 1 to %u", order->length_bytes,
                             WIRE_CODE_MAX_BYTES);
        return;
    }
    if (code == RUNTIME_CODES_MAX) {
        code = make_room(runtime, runtime_blob_bytes(order->length_bytes));
        if (code == RUNTIME_CODES_MAX || !runtime_blob_take(runtime, order->length_bytes, &file)) {
            runtime_order_refuse(
                outcome, MRN_CODE_RESOURCE_EXHAUSTED,
                "the state has no room for %u bytes of code: raise state-bytes, or "
                "prune an application",
                order->length_bytes);
            return;
        }
        runtime_catalogue_change(runtime)->codes[code] =
            (struct code_record){.hash = order->code, .file = file};
    }
    struct catalogue *catalogue = runtime_catalogue_change(runtime);
    if (catalogue->codes[code].file.length_bytes != order->length_bytes)
        runtime_order_refuse(outcome, MRN_CODE_INVALID_ARGUMENT,
                             "code of this hash was offered with %u bytes, not with %u",
                             catalogue->codes[code].file.length_bytes, order->length_bytes);
    else if (catalogue->codes[code].status != RUNTIME_CODE_ACTIVE)
        catalogue->codes[code].offered = ++catalogue->offers;
}

/* Finds or creates the application's record. There is always room, because there are as many
 * records as modules. */
static uint32_t application_record(struct runtime *runtime, const char *name) {
    struct application_record *records = runtime_catalogue_change(runtime)->applications;
    uint32_t free = RUNTIME_CODES_MAX;
    for (uint32_t i = 0; i < RUNTIME_CODES_MAX; i++) {
        if (strncmp(records[i].name, name, sizeof records[i].name) == 0)
            return i;
        if (records[i].name[0] == '\0' && free == RUNTIME_CODES_MAX)
            free = i;
    }
    memcpy(records[free].name, name, strnlen(name, sizeof records[free].name - 1));
    return free;
}

/* The last piece has arrived: checks the hash and reads the schema. The module is compiled in
 * the background, and a failure to compile matters only at activation. */
static int complete(struct runtime *runtime, uint32_t code, uint64_t logical_time_us,
                    struct runtime_order_outcome *outcome) {
    struct code_record *record = &runtime_catalogue_change(runtime)->codes[code];
    const void *file = runtime_blob_at(runtime, &record->file);
    struct wire_hash hash = wire_hash_blake2b(file, record->file.length_bytes);
    struct schema_error error = {.text = ""};
    char text[WASM_ERROR_BYTES]; /* never stored in the state */
    size_t schema_bytes = 0;
    if (memcmp(&hash, &record->hash, sizeof hash) != 0) {
        runtime_order_refuse(outcome, MRN_CODE_INVALID_ARGUMENT,
                             "the bytes that came are not those of this hash");
        return 0;
    }
    const void *schema = wasm_schema(file, record->file.length_bytes, &schema_bytes, text);
    if (schema_bytes > WASM_SCHEMA_MAX_BYTES && !runtime_has(runtime, FEATURE_LARGE_SCHEMAS))
        schema = NULL;
    /* Below level 8, the rules of ABI 1 decide which files are stored. */
    struct schema *made = NULL;
    if (schema != NULL && !runtime_has(runtime, FEATURE_ABI_2)) {
        made = schema_open_abi(schema, schema_bytes, 1, &error);
        schema = made != NULL ? schema : NULL;
        schema_close(made);
    }
    made = schema != NULL ? wasm_schema_open(file, record->file.length_bytes, &error) : NULL;
    if (made == NULL && error.no_memory)
        return MRN_ERR_NO_MEMORY;
    if (made == NULL) {
        runtime_order_refuse(outcome, MRN_CODE_INVALID_ARGUMENT, RUNTIME_NO_APPLICATION);
        return 0;
    }
    runtime->deployment->codes[code] = made;
    record->application = application_record(runtime, made->name) + 1;
    record->status = RUNTIME_CODE_STORED;
    record->changed_us = logical_time_us;
    return 0;
}

int runtime_code_piece(struct runtime *runtime, const struct runtime_epoch *epoch,
                       struct runtime_order_outcome *outcome) {
    struct wire_order_piece order;
    memcpy(&order, epoch->order, sizeof order);
    uint64_t end = (uint64_t)order.offset_bytes + epoch->order_bytes - sizeof order;
    uint32_t code = runtime_code_find(runtime, &order.code);
    if (code == RUNTIME_CODES_MAX) {
        runtime_order_refuse(outcome, MRN_CODE_NOT_FOUND, "this code was not offered");
        return 0;
    }
    struct code_record *record = &runtime_catalogue_change(runtime)->codes[code];
    uint32_t from = record->received_bytes;
    if (end > record->file.length_bytes)
        runtime_order_refuse(outcome, MRN_CODE_INVALID_ARGUMENT,
                             "the code has %u bytes, and a piece ends at %llu",
                             record->file.length_bytes, (unsigned long long)end);
    else if (order.offset_bytes > from)
        runtime_order_refuse(outcome, MRN_CODE_OUT_OF_RANGE,
                             "bytes from %u on are missing before this piece", from);
    if (outcome->code != MRN_CODE_OK || end <= from)
        return 0; /* refused, or a duplicate */
    const uint8_t *bytes = (const uint8_t *)epoch->order + sizeof order;
    uint64_t to = ((uint64_t)record->file.page << STATE_PAGE_SHIFT) + from;
    memcpy(runtime_state_change(&runtime->state, to, end - from),
           bytes + (from - order.offset_bytes), end - from);
    record->received_bytes = (uint32_t)end;
    int error = 0;
    if (end == record->file.length_bytes)
        error = complete(runtime, code, epoch->logical_time_us, outcome);
    if (error == 0 && outcome->code != MRN_CODE_OK)
        runtime_code_drop(runtime, code);
    return error;
}
