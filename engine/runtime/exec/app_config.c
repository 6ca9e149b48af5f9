#include "runtime/exec/app_config.h"

#include <string.h>

#include "runtime/exec/import.h"
#include "runtime/exec/module.h"
#include "runtime/upcalls.h"
#include "schema/app_config.h"
#include "schema/join.h"

#define MALFORMED "the command is malformed"

static const uint64_t ZEROS[ROW_WORDS];

struct access {
    struct wire_hash code;
    const uint8_t *numbers, *values; /* of a change */
    uint32_t field_count, value_bytes;
    uint32_t table;
};

static void copy_field(const struct schema_field *field, void *to, const void *from) {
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
    for (uint32_t i = 0, number; i < access->field_count; i++) {
        memcpy(&number, access->numbers + i * sizeof number, sizeof number);
        const struct schema_field *field = join_find(layout->message, number);
        if (field == NULL || field->offset < layout->key_bytes)
            module_stop(MRN_CODE_INVALID_ARGUMENT, MALFORMED);
        copy_field(field, to, from);
    }
}

/* The old values of the named fields are never converted, so one that is too wide for the active version
 * can be replaced. */
static void write_row(void *user) {
    const struct access *access = user;
    const struct row_table *table = module_table(access->table);
    char error[SCHEMA_ERROR_BYTES];
    uint64_t values[ROW_WORDS] = {0}, stored[ROW_WORDS], converted[ROW_WORDS];
    if (!schema_decode_spans(table->code->message, access->values, access->value_bytes, values,
                             &module_scratch_memory, error))
        module_stop(MRN_CODE_INVALID_ARGUMENT, error);
    (void)module_read_stored(table, ZEROS, stored);
    copy_named_fields(access, table->schema, stored, ZEROS);
    uint64_t *row = table->to_code != NULL ? converted : stored;
    if (table->to_code != NULL)
        module_give_row(table, stored, row);
    copy_named_fields(access, table->code, row, values);
    mrn_row_save(access->table, row);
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
        runtime_active_application(context->runtime, &access->code);
    if (application == NULL)
        return runtime_fail(context, MRN_CODE_ABORTED,
                            "another version has become active; repeat the command");
    const struct schema_table *table = schema_config(application->schema);
    if (table == NULL)
        return runtime_fail(context, MRN_CODE_INVALID_ARGUMENT, MALFORMED);
    access->table = (uint32_t)(table - application->schema->tables);
    return runtime_edit_rows(context, application, function, access);
}

static enum mrn_code handle_read(struct mrn_context *context, const void *bytes,
                                 size_t length_bytes) {
    struct access access = {0};
    if (length_bytes == sizeof access.code)
        memcpy(&access.code, bytes, sizeof access.code);
    return run(context, read_row, &access);
}

static enum mrn_code handle_order(struct mrn_context *context, const void *bytes,
                                  size_t length_bytes) {
    struct wire_order_configure order;
    memcpy(&order, bytes, sizeof order);
    const size_t values_at = sizeof order + order.field_count * sizeof(uint32_t);
    if (values_at > length_bytes)
        return runtime_fail(context, MRN_CODE_INVALID_ARGUMENT, MALFORMED);
    struct access access = {.code = order.code,
                            .numbers = (const uint8_t *)bytes + sizeof order,
                            .values = (const uint8_t *)bytes + values_at,
                            .field_count = order.field_count,
                            .value_bytes = (uint32_t)(length_bytes - values_at)};
    return run(context, write_row, &access);
}

const struct method_entry *runtime_app_config_reader(uint32_t method) {
    static const struct schema_method SCHEMA = {
        .service = "maroon", .name = "Configuration", .every = "", .reads = true};
    static const struct method_entry ENTRY = {.handler = handle_read, .schema = &SCHEMA};
    return method == wire_name_id(RUNTIME_APP_CONFIG_READ, strlen(RUNTIME_APP_CONFIG_READ)) ? &ENTRY
                                                                                            : NULL;
}

void runtime_app_config_order(struct runtime *runtime, const struct runtime_epoch *epoch,
                              struct runtime_order_outcome *outcome) {
    static const struct schema_method SCHEMA = {
        .service = "maroon", .name = "Configure", .every = ""};
    static const struct method_entry ENTRY = {.handler = handle_order, .schema = &SCHEMA};
    (void)tasks_order_transaction(runtime, &ENTRY, epoch, 0, outcome);
}
