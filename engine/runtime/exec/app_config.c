#include "runtime/exec/app_config.h"

#include <string.h>

#include "runtime/exec/app_config_legacy.h"
#include "runtime/exec/import.h"
#include "runtime/exec/module.h"
#include "runtime/upcalls.h"
#include "schema/app_config.h"
#include "schema/join.h"

#define MALFORMED "the command is malformed"

static const uint64_t ZEROS[ROW_WORDS];

struct access {
    struct wire_order_configure order; /* a read has only the code */
    const uint8_t *numbers, *values;   /* of a change */
    uint32_t value_bytes;
    uint32_t table;
    struct legacy_config_memory legacy;
};

void runtime_app_config_copy_field(const struct schema_field *field, void *to, const void *from) {
    const struct {
        uint32_t offset, bytes;
    } parts[] = {
        {field->offset, field->value_bytes * (field->max_count > 0 ? field->max_count : 1)},
        {field->has_offset, sizeof(bool)},
        {field->count_offset, sizeof(uint32_t)},
        {field->length_offset, sizeof(uint32_t)}};
    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++)
        if (parts[i].offset != SCHEMA_NOWHERE)
            memcpy((uint8_t *)to + parts[i].offset, (const uint8_t *)from + parts[i].offset,
                   parts[i].bytes);
}

static void copy_named_fields(const struct access *access, const struct schema_table *layout,
                              void *to, const void *from) {
    for (uint32_t i = 0, number; i < access->order.field_count; i++) {
        memcpy(&number, access->numbers + i * sizeof number, sizeof number);
        const struct schema_field *field = join_find(layout->message, number);
        if (field == NULL || field->offset < layout->key_bytes)
            module_stop(MRN_CODE_INVALID_ARGUMENT, MALFORMED);
        runtime_app_config_copy_field(field, to, from);
    }
}

/* Reads the row without the named fields. Their old values are never converted, so one that is too wide
 * for the active version can be replaced. */
static void read_other_fields(const struct access *access, uint64_t ret_row[ROW_WORDS]) {
    const struct row_table *table = module_table(access->table);
    uint64_t buffer[ROW_WORDS], *stored = table->to_code != NULL ? buffer : ret_row;
    (void)module_read_stored(table, ZEROS, stored);
    copy_named_fields(access, table->schema, stored, ZEROS);
    if (table->to_code != NULL)
        module_give_row(table, stored, ret_row);
}

static void write_row(void *user) {
    struct access *access = user;
    const struct row_table *table = module_table(access->table);
    char error[SCHEMA_ERROR_BYTES];
    uint64_t values[ROW_WORDS] = {0}, row[ROW_WORDS];
    if (!schema_decode_spans(table->code->message, access->values, access->value_bytes, values,
                             module_memory(), error))
        module_stop(MRN_CODE_INVALID_ARGUMENT, error);

    read_other_fields(access, row);
    copy_named_fields(access, table->code, row, values);
    access->legacy.is_decoded = true;
    mrn_row_save(access->table, row);
}

static void complete_order(void *user) {
    const struct access *access = user;
    uint64_t row[ROW_WORDS];
    read_other_fields(access, row);
    legacy_config_complete(access->order, access->numbers, access->values, access->value_bytes,
                           module_table(access->table)->code->message, row);
}

static void read_row(void *user) {
    const struct access *access = user;
    uint64_t row[ROW_WORDS];
    uint32_t length_bytes;
    (void)mrn_row_get(access->table, ZEROS, row);
    const uint8_t *bytes = module_encode_spans(module_table(access->table)->code->message, row,
                                               &module_scratch_memory, &length_bytes);
    if (mrn_respond_bytes(module_current->context, bytes, length_bytes) != MRN_CODE_OK)
        module_stop(MRN_CODE_RESOURCE_EXHAUSTED,
                    "the configuration is larger than a response; query it with `maroonctl sql`");
}

static enum mrn_code run(struct mrn_context *context, void (*function)(void *user),
                         struct access *access) {
    const struct row_application *application =
        runtime_active_application(context->runtime, &access->order.code);
    if (application == NULL)
        return runtime_fail(context, MRN_CODE_ABORTED,
                            "another version has become active; repeat the command");
    const struct schema_table *table = schema_config(application->schema);
    if (table == NULL)
        return runtime_fail(context, MRN_CODE_INVALID_ARGUMENT, MALFORMED);
    access->table = (uint32_t)(table - application->schema->tables);

    const bool is_legacy =
        function == write_row && !runtime_has(context->runtime, FEATURE_PARTIAL_CONFIG);
    legacy_config_memory_init(&access->legacy);
    context->reads_released_scratch = is_legacy;
    const enum mrn_code code = runtime_edit_rows(
        context, application, is_legacy ? &access->legacy.memory : &module_scratch_memory, function,
        access);
    context->reads_released_scratch = false;
    return code;
}

static enum mrn_code handle_read(struct mrn_context *context, const void *bytes,
                                 size_t length_bytes) {
    struct access access = {0};
    if (length_bytes == sizeof access.order.code)
        memcpy(&access.order.code, bytes, length_bytes);
    return run(context, read_row, &access);
}

static enum mrn_code run_order(struct mrn_context *context, void (*function)(void *user),
                               const uint8_t *bytes, size_t length_bytes) {
    struct wire_order_configure order;
    memcpy(&order, bytes, sizeof order);
    const size_t values_at = sizeof order + order.field_count * sizeof(uint32_t);
    if (values_at > length_bytes)
        return runtime_fail(context, MRN_CODE_INVALID_ARGUMENT, MALFORMED);
    struct access access = {.order = order,
                            .numbers = bytes + sizeof order,
                            .values = bytes + values_at,
                            .value_bytes = (uint32_t)(length_bytes - values_at)};
    return run(context, function, &access);
}

static enum mrn_code handle_order(struct mrn_context *context, const void *bytes,
                                  size_t length_bytes) {
    return run_order(context, write_row, bytes, length_bytes);
}

static enum mrn_code handle_complete(struct mrn_context *context, const void *bytes,
                                     size_t length_bytes) {
    if (length_bytes < sizeof(struct wire_order_configure) || length_bytes > WIRE_ORDER_MAX_BYTES)
        return runtime_fail(context, MRN_CODE_INVALID_ARGUMENT, MALFORMED);
    return run_order(context, complete_order, bytes, length_bytes);
}

const struct method_entry *runtime_app_config_reader(uint32_t method) {
    static const struct schema_method SCHEMA = {
        .service = "maroon", .name = "Configuration", .every = "", .reads = true};
    static const char *const NAMES[] = {RUNTIME_APP_CONFIG_READ, RUNTIME_APP_CONFIG_COMPLETE};
    static const struct method_entry ENTRIES[] = {{.handler = handle_read, .schema = &SCHEMA},
                                                  {.handler = handle_complete, .schema = &SCHEMA}};
    for (size_t i = 0; i < sizeof NAMES / sizeof *NAMES; i++)
        if (method == wire_name_id(NAMES[i], strlen(NAMES[i])))
            return &ENTRIES[i];
    return NULL;
}

void runtime_app_config_order(struct runtime *runtime, const struct runtime_epoch *epoch,
                              struct runtime_order_outcome *outcome) {
    static const struct schema_method SCHEMA = {
        .service = "maroon", .name = "Configure", .every = ""};
    static const struct method_entry ENTRY = {.handler = handle_order, .schema = &SCHEMA};
    (void)tasks_order_transaction(runtime, &ENTRY, epoch, 0, outcome);
}
