#include "runtime/exec/import.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "proto/call_ids.h"
#include "proto/wire_import.h"
#include "runtime/exec/module.h"
#include "runtime/exec/partition.h"
#include "runtime/internal.h"
#include "runtime/stored_rows.h"
#include "runtime/tables/key_text.h"
#include "runtime/tables/row_values.h"
#include "runtime/upcalls.h"
#include "schema/app_config.h"
#include "schema/index_extended.h"
#include "wasm/wasm.h"

#define SCHEMA_PART_BYTES 32768
#define ENCODING_SPARE_BYTES 1024

static enum mrn_code malformed(struct mrn_context *context) {
    return runtime_fail_reason(context, REASON_IMPORT_MALFORMED, NULL, "%s", "");
}

/* ---- Describe ---- */

static int fold(char c) {
    return c >= 'A' && c <= 'Z' ? c - 'A' + 'a' : c;
}

/* Compares without case, dots and underscores. */
static bool names_alike(const char *a, const char *b) {
    for (;; a++, b++) {
        a += strspn(a, "._");
        b += strspn(b, "._");
        if (*a == '\0' || fold(*a) != fold(*b))
            return *a == '\0' && *b == '\0';
    }
}

struct search {
    const struct row_application *application;
    uint32_t table, count;
    bool exact;
};

static void search_in(struct search *search, const struct row_application *application,
                      const char *name) {
    const struct schema *schema = application->schema;
    for (uint32_t t = 0; schema != NULL && t < schema->table_count && !search->exact; t++) {
        char brief[2 * SCHEMA_NAME_BYTES];
        const char *full = schema->tables[t].message->name;
        snprintf(brief, sizeof brief, "%s.%s", schema->name,
                 schema_table_name(schema, &schema->tables[t]));
        bool exact = strcmp(name, brief) == 0 || strcmp(name, full) == 0;
        if (exact || names_alike(name, brief) || names_alike(name, full))
            *search = (struct search){application, t, exact ? 1 : search->count + 1, exact};
    }
}

static enum mrn_code describe(struct mrn_context *context, const void *bytes, size_t length_bytes) {
    const struct runtime *runtime = context->runtime;
    struct wire_import_describe request;
    struct search search = {0};
    if (length_bytes != sizeof request)
        return malformed(context);
    memcpy(&request, bytes, sizeof request);
    request.name[sizeof request.name - 1] = '\0';
    for (uint32_t i = 0; i < CATALOGUE_SYSTEM; i++)
        search_in(&search, &runtime->deployment->applications[i].rows, request.name);
    if (search.count != 1)
        return runtime_fail_reason(context, REASON_IMPORT_NO_TABLE, NULL, "%s", request.name);

    char error[WASM_ERROR_BYTES];
    size_t schema_bytes = 0;
    const struct code_record *code = runtime_version_record(runtime, search.application->code - 1);
    const uint8_t *schema = wasm_schema(runtime_blob_at(runtime, &code->file),
                                        code->file.length_bytes, &schema_bytes, error);
    if (request.schema_offset_bytes > schema_bytes)
        return malformed(context);
    const struct generations *rows = &search.application->tables[search.table].rows;
    const int64_t free_bytes = runtime->state.budget_left_bytes;
    const struct wire_import_table table = {
        .code = code->hash,
        .table = search.table,
        .abi = search.application->schema->abi,
        .schema_bytes = (uint32_t)schema_bytes,
        .row_bytes =
            rows->list[0].rows->entry_bytes + (uint32_t)sizeof(uint32_t) +
            (runtime_has(runtime, FEATURE_MEMORY_BUDGET) ? runtime_indexes_row_bytes(rows->schema)
                                                         : 0),
        .rows = runtime_generations_count(rows),
        .max_rows = rows->list[0].rows->entries_max,
        .state_bytes = runtime->rules.state_bytes,
        .free_bytes = free_bytes > 0 ? (uint64_t)free_bytes : 0,
        .max_transaction_bytes = runtime->rules.max_transaction_bytes};
    size_t part_bytes = schema_bytes - request.schema_offset_bytes;
    if (part_bytes > SCHEMA_PART_BYTES)
        part_bytes = SCHEMA_PART_BYTES;
    if (part_bytes > context->response_max_bytes - sizeof table)
        part_bytes = context->response_max_bytes - sizeof table;
    (void)mrn_respond_bytes(context, &table, sizeof table);
    memcpy(context->response + sizeof(uint32_t) + sizeof table,
           schema + request.schema_offset_bytes, part_bytes);
    context->response_bytes += (uint32_t)part_bytes;
    return MRN_CODE_OK;
}

/* ---- Rows ---- */

struct batch {
    struct wire_import_rows head;
    const uint8_t *at, *end;
    struct wire_import_counts counts;
    const struct schema_field *partition_key; /* of the table's message, or NULL */
    uint32_t position;                        /* of the current row */
};

struct edit {
    struct row_application application; /* a copy whose spans lie in `memory`; it comes first */
    const struct schema_memory *memory;
    void (*function)(void *user);
    void *user;
};

static const struct schema_memory *edit_memory(void *instance) {
    (void)instance;
    return ((const struct edit *)module_current->context->method->application)->memory;
}

static void enter_and_edit(void *user) {
    const struct edit *edit = user;
    (void)module_enter(&edit->application);
    edit->function(edit->user);
}

enum mrn_code runtime_edit_rows(struct mrn_context *context,
                                const struct row_application *application,
                                const struct schema_memory *memory, void (*function)(void *user),
                                void *user) {
    static const struct schema_span_calls SPAN_CALLS = {.memory = edit_memory};
    struct edit edit = {*application, memory, function, user};
    edit.application.machine.span_calls = &SPAN_CALLS;
    const struct method_entry *entry = context->method;
    struct method_entry bound = *entry; /* module_memory looks at the method's application */
    bound.application = &edit.application;
    context->method = &bound;
    enum mrn_code code = module_system(context, enter_and_edit, &edit);
    context->method = entry;
    return code;
}

const struct row_application *runtime_active_application(const struct runtime *runtime,
                                                         const struct wire_hash *code) {
    const struct code_record *module =
        runtime_version_record(runtime, runtime_version_find(runtime, code));
    return module->status == RUNTIME_VERSION_ACTIVE
               ? &runtime->deployment->applications[module->application - 1].rows
               : NULL;
}

/* Whether the active version reads the stored row as this canonical encoding. */
static bool reads_as(const struct row_table *table, const void *stored, const uint8_t *bytes,
                     uint32_t length_bytes) {
    char error[SCHEMA_ERROR_BYTES];
    uint64_t row[ROW_WORDS];
    const struct row_reader reader = {&module_rows()->blobs, &module_scratch_memory,
                                      &module_scratch_memory};
    if (table->to_code != NULL) {
        if (table->schema->message->spans
                ? runtime_row_values_read(&reader, table->to_code, stored, row) != NULL
                : schema_convert(table->to_code, stored, row) != NULL)
            return false;
        stored = row;
    }
    const size_t room_bytes = (size_t)length_bytes + ENCODING_SPARE_BYTES;
    uint8_t *buffer = module_scratch(room_bytes);
    return schema_encode_spans(table->code->message, stored, &module_scratch_memory, buffer,
                               room_bytes, error) == length_bytes &&
           memcmp(buffer + room_bytes - length_bytes, bytes, length_bytes) == 0;
}

/* An absent row whose time has come may be one that an earlier import has inserted, and that is archived. */
static void check_not_archived(const struct schema_table *table, const void *row) {
    const struct runtime *runtime = module_current->runtime;
    uint64_t entry[STORED_INDEX_KEY_WORDS];
    int64_t seconds;
    int32_t nanos;
    if (!table->archives || !runtime_has(runtime, FEATURE_ARCHIVES))
        return;
    schema_index_key(table->expiry, row, 1, 0, entry);
    index_extended_time(entry, &seconds, &nanos);
    if (entry[0] >= INDEX_FIRST_SET_WORD &&
        seconds <= (int64_t)(region(runtime)->logical_time_us / 1000000))
        module_stop(
            MRN_CODE_INVALID_ARGUMENT,
            "the row has expired, so each import would archive it again; remove such rows "
            "from the file, and add those that PostgreSQL lacks to its table of expired rows");
}

static void import_row(struct batch *batch, const uint8_t *bytes, uint32_t length_bytes) {
    const struct row_table *table = module_table(batch->head.table);
    const struct schema_message *message = table->code->message;
    const bool writes = (batch->head.mode & WIRE_IMPORT_DRY_RUN) == 0;
    char text[SCHEMA_ERROR_BYTES];
    uint64_t row[ROW_WORDS], stored[ROW_WORDS];
    memset(row, 0, message->bytes);
    if (!schema_decode_spans(message, bytes, length_bytes, row, &module_scratch_memory, text))
        module_stop(MRN_CODE_INVALID_ARGUMENT, text);
    if (runtime_is_foreign(module_current->runtime, batch->partition_key, bytes, length_bytes))
        module_stop_reason(REASON_IMPORT_PARTITION, NULL, "%" PRIu32 "|%" PRIu32,
                           schema_partition_of(batch->partition_key, bytes, length_bytes),
                           module_current->runtime->partition);
    if (!module_read_stored(table, row, stored)) {
        check_not_archived(table->code, row);
        if (writes)
            mrn_row_insert(batch->head.table, row);
        else if ((batch->head.mode & WIRE_IMPORT_REPLACE) ==
                 0) /* a replacement may free the value */
            module_check_unique(table, row);
        batch->counts.inserted++;
    } else if (reads_as(table, stored, bytes, length_bytes)) {
        batch->counts.unchanged++;
    } else if (batch->head.mode & WIRE_IMPORT_REPLACE) {
        const uint64_t change = module_change_of(table->schema, stored);
        memcpy((uint8_t *)row + message->change_offset, &change, sizeof change);
        if (writes)
            mrn_row_save(batch->head.table, row);
        batch->counts.replaced++;
    } else {
        runtime_row_key_text(module_current->runtime, table->code, row, text, sizeof text);
        module_stop_reason(REASON_IMPORT_ROW_DIFFERS, NULL, "%s", text);
    }
}

/* Stops before the undo log is full, so the limits of a transaction never fail a batch. */
static void import_rows(void *user) {
    struct batch *batch = user;
    struct state *state = &module_current->runtime->state;
    state->overdraws = false; /* imported rows count against state-bytes like any others */
    while (batch->at < batch->end && batch->position < WIRE_IMPORT_ROWS_MAX &&
           (batch->position == 0 || state->undo_used_bytes < state->undo_limit_bytes / 2)) {
        uint32_t length_bytes = UINT32_MAX;
        const size_t left_bytes = (size_t)(batch->end - batch->at);
        if (left_bytes >= sizeof length_bytes)
            memcpy(&length_bytes, batch->at, sizeof length_bytes);
        if (sizeof length_bytes + (uint64_t)length_bytes > left_bytes)
            module_stop_reason(REASON_IMPORT_MALFORMED, NULL, "%s", "");
        import_row(batch, batch->at + sizeof length_bytes, length_bytes);
        module_scratch_release(0);
        batch->at += sizeof length_bytes + length_bytes;
        batch->position++;
    }
}

static enum mrn_code fail_at_row(struct mrn_context *context, enum mrn_code code,
                                 uint32_t position) {
    char text[REASON_STORED_BYTES + 32];
    snprintf(text, sizeof text, WIRE_IMPORT_ROW_PREFIX "%" PRIu32 ": %.*s", position,
             (int)context->response_bytes, (const char *)context->response + sizeof(uint32_t));
    return runtime_fail(context, code, text);
}

static enum mrn_code write_rows(struct mrn_context *context, const void *bytes,
                                size_t length_bytes) {
    const struct runtime *runtime = context->runtime;
    if (length_bytes < sizeof(struct wire_import_rows))
        return malformed(context);
    struct batch batch = {.at = (const uint8_t *)bytes + sizeof batch.head,
                          .end = (const uint8_t *)bytes + length_bytes};
    memcpy(&batch.head, bytes, sizeof batch.head);
    const struct row_application *application =
        runtime_active_application(runtime, &batch.head.code);
    if (application == NULL)
        return runtime_fail_reason(context, REASON_IMPORT_VERSION, NULL, "%s", "");
    if (batch.head.table >= application->schema->table_count ||
        batch.head.mode > (WIRE_IMPORT_REPLACE | WIRE_IMPORT_DRY_RUN))
        return malformed(context);
    if (runtime_has(runtime, FEATURE_ABI_3) &&
        &application->schema->tables[batch.head.table] == schema_config(application->schema))
        return runtime_fail(context, MRN_CODE_PERMISSION_DENIED,
                            "the configuration cannot be imported; use `maroonctl app config set`");
    if (application->schema->semantics >= 2)
        batch.partition_key =
            schema_partition_key(application->schema->tables[batch.head.table].message);
    enum mrn_code code =
        runtime_edit_rows(context, application, &module_scratch_memory, import_rows, &batch);
    return code == MRN_CODE_OK ? mrn_respond_bytes(context, &batch.counts, sizeof batch.counts)
                               : fail_at_row(context, code, batch.position);
}

/* ---- Reserve ---- */

uint32_t runtime_import_ranges(const struct runtime *runtime) {
    return runtime_has(runtime, FEATURE_IMPORTED_IDS) ? region_growth(runtime)->imported_ranges : 0;
}

static enum mrn_code reserve(struct mrn_context *context, const void *bytes, size_t length_bytes) {
    struct runtime *runtime = context->runtime;
    struct wire_import_reserve request;
    if (length_bytes != sizeof request)
        return malformed(context);
    memcpy(&request, bytes, sizeof request);
    if (request.ranges > WIRE_IMPORT_RANGES_MAX || request.task_ids > WIRE_IMPORT_TASK_IDS_MAX)
        return malformed(context);
    if (request.ranges > runtime_import_ranges(runtime))
        region_growth_change(runtime)->imported_ranges = request.ranges;
    if (request.task_ids > runtime_catalogue(runtime)->tasks.ids)
        runtime_catalogue_change(runtime)->tasks.ids = request.task_ids;
    if (request.task_ids > 0) /* beyond every floor from which another cluster can have counted */
        tasks_ids_raise(runtime, context->logical_time_us + CALL_IDS_FLOOR_TICK_US);
    uint32_t open = 0;
    for (uint32_t i = 0; i < runtime_table_count(&runtime->ranges); i++) {
        uint64_t range;
        memcpy(&range, runtime_table_at(&runtime->ranges, i), sizeof range);
        open += range < request.ranges;
    }
    return mrn_respond_bytes(context, &open, sizeof open);
}

/* ---- the methods ---- */

static bool has_id(const char *name, uint32_t id) {
    return wire_name_id(name, strlen(name)) == id;
}

const struct method_entry *runtime_import_method(const struct runtime *runtime, uint32_t service,
                                                 uint32_t method) {
    static const struct schema_method SCHEMAS[] = {
        {.service = WIRE_IMPORT_SERVICE, .name = WIRE_IMPORT_DESCRIBE, .every = ""},
        {.service = WIRE_IMPORT_SERVICE, .name = WIRE_IMPORT_ROWS, .every = ""},
        {.service = WIRE_IMPORT_SERVICE, .name = WIRE_IMPORT_RESERVE, .every = ""}};
    static const struct method_entry ENTRIES[] = {{.handler = describe, .schema = &SCHEMAS[0]},
                                                  {.handler = write_rows, .schema = &SCHEMAS[1]},
                                                  {.handler = reserve, .schema = &SCHEMAS[2]}};
    if (!runtime_has(runtime, FEATURE_IMPORT) || !has_id(WIRE_IMPORT_SERVICE, service))
        return NULL;
    for (size_t i = 0; i < sizeof ENTRIES / sizeof *ENTRIES; i++)
        if (has_id(SCHEMAS[i].name, method) &&
            (ENTRIES[i].handler != reserve || runtime_has(runtime, FEATURE_IMPORTED_IDS)))
            return &ENTRIES[i];
    return NULL;
}
