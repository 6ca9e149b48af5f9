#include "runtime/tables/row_values.h"

#include "runtime/internal.h"

#define READ_BYTES_PER_FUEL 8

static_assert(REGION_DEPLOYED_OFFSET + sizeof(struct deployed_head) <= ROW_BLOBS_HEAD_OFFSET &&
                  ROW_BLOBS_HEAD_OFFSET + sizeof(struct row_blobs_head) <= REGION_MEMBERS_OFFSET,
              "the heads share page 0");

/* ---- reading ---- */

static void charge_read(const struct row_reader *reader, uint32_t length_bytes) {
    const struct schema_memory *memory = reader->memory;
    if (memory->charge != NULL)
        memory->charge(memory->user, length_bytes / READ_BYTES_PER_FUEL);
}

static void copy_value(void *user, struct schema_slot slot, uint8_t *ret_bytes) {
    const struct row_reader *reader = user;
    if (slot.bytes != NULL)
        memcpy(ret_bytes, slot.bytes, slot.length_bytes);
    else if (reader->blobs == NULL)
        memcpy(ret_bytes, (const void *)(uintptr_t)slot.reference, slot.length_bytes);
    else
        runtime_row_blob_read(reader->blobs, runtime_row_blob_of(slot), ret_bytes);
}

const uint8_t *runtime_row_value_bytes(const struct row_reader *reader, struct schema_slot slot) {
    uint64_t address;
    if (slot.bytes != NULL)
        return slot.bytes;
    charge_read(reader, slot.length_bytes);
    uint8_t *bytes = reader->temporary->alloc(reader->temporary->user, slot.length_bytes, &address);
    if (bytes != NULL)
        copy_value((void *)(uintptr_t)reader, slot, bytes);
    return bytes;
}

/* A string or bytes was validated when it was stored, so it is only copied. */
static bool give_bytes(struct row_reader *reader, const struct schema_field *field,
                       struct schema_slot slot, struct schema_span *ret_span) {
    const struct schema_memory *memory = reader->memory;
    *ret_span = (struct schema_span){0, slot.length_bytes};
    if (slot.length_bytes == 0)
        return true;
    charge_read(reader, slot.length_bytes);
    uint8_t *bytes = memory->alloc(
        memory->user, slot.length_bytes + (field->span == SCHEMA_SPAN_TEXT), &ret_span->address);
    if (bytes != NULL)
        copy_value(reader, slot, bytes);
    return bytes != NULL;
}

static bool give_value(void *user, const struct schema_value *value, struct schema_slot slot,
                       struct schema_span *ret_span) {
    char error[SCHEMA_ERROR_BYTES];
    struct row_reader *reader = user;
    if (value->code->element == NULL)
        return give_bytes(reader, value->code, slot, ret_span);
    const struct schema_bytes bytes = {runtime_row_value_bytes(reader, slot), slot.length_bytes};
    if (bytes.at == NULL ||
        ((value->traits & SCHEMA_VALUE_NARROW) && !schema_value_fits(value, bytes, reader->memory)))
        return false;
    return schema_decode_value(value->message, value->code, bytes.at, bytes.length_bytes, ret_span,
                               reader->memory, error);
}

const struct schema_field *runtime_row_values_read(const struct row_reader *reader,
                                                   const struct schema_conversion *to_code,
                                                   const void *stored, void *ret_row) {
    struct row_reader copy = *reader;
    const struct schema_values values = {.read = copy_value, .give = give_value, .user = &copy};
    return schema_convert_values(to_code, stored, ret_row, &values);
}

bool runtime_row_convert(const struct runtime *runtime, const struct schema_conversion *conversion,
                         const void *stored, void *ret_row, const struct schema_memory *memory) {
    const struct row_reader reader = {&runtime->rows.blobs, memory, memory};
    return runtime_row_values_read(&reader, conversion, stored, ret_row) == NULL;
}

struct expanding {
    struct row_reader reader;
    const struct schema_message *message; /* for error messages */
    uint8_t *row;
    bool failed;
};

static void expand_slot(void *user, const struct schema_field *field, uint32_t offset) {
    struct expanding *e = user;
    const struct schema_value value = {e->message, field, field, 0};
    struct schema_span span = {0};
    e->failed |= !give_value(&e->reader, &value, schema_slot_read(e->row + offset), &span);
    memcpy(e->row + offset, &span, sizeof span);
}

bool runtime_row_expand(const struct runtime *runtime, const struct schema_message *stored,
                        void *row, const struct schema_memory *memory) {
    struct expanding e = {{&runtime->rows.blobs, memory, memory}, stored, row, false};
    schema_slots_each(stored, NULL, expand_slot, &e);
    return !e.failed;
}

uint64_t runtime_blobs_used_bytes(const struct runtime *runtime) {
    return runtime_row_blobs_bytes(&runtime->rows.blobs);
}

/* ---- the check ---- */

struct checking {
    const uint8_t *value; /* of the current row: its bytes after the key */
    uint32_t key_bytes;
    struct row_blobs_tally owned;
    bool invalid;
};

static void check_blob(void *user, struct schema_slot slot) {
    struct checking *c = user;
    if (slot.flags == 0)
        return;
    if (slot.flags != SCHEMA_SLOT_BLOB || slot.length_bytes <= SCHEMA_SLOT_INLINE_BYTES ||
        slot.length_bytes > SCHEMA_VALUE_MAX_BYTES)
        c->invalid = true;
    else
        runtime_row_blobs_tally(&c->owned, runtime_row_blob_of(slot));
}

static void check_slot(void *user, const struct schema_field *field, uint32_t offset) {
    struct checking *c = user;
    const struct schema_slot slot = schema_slot_read(c->value + (offset - c->key_bytes));
    c->invalid |= slot.flags == 0 && slot.length_bytes > schema_slot_room_bytes(field);
    check_blob(c, slot);
}

static void check_application(struct checking *c, const struct row_application *application) {
    for (uint32_t t = 0; t < application->table_count; t++) {
        const struct generations *rows = &application->tables[t].rows;
        for (const struct generation *g = rows->list; g < rows->list + rows->count; g++) {
            c->key_bytes = g->schema->key_bytes;
            for (uint32_t i = 0; g->schema->message->spans && i < runtime_table_count(g->rows);
                 i++) {
                c->value = runtime_table_at(g->rows, i) + g->rows->value_at;
                schema_slots_each(g->schema->message, NULL, check_slot, c);
            }
        }
    }
}

const char *runtime_row_values_check(const struct runtime *runtime, runtime_slots_walk *discarded) {
    struct checking c = {.invalid = false};
    for (uint32_t i = 0; i < runtime->rows.application_count; i++)
        check_application(&c, &runtime->rows.applications[i]);
    for (uint32_t i = 0; runtime->deployment != NULL && i < RUNTIME_VERSIONS_MAX; i++)
        check_application(&c, &runtime->deployment->applications[i].rows);
    if (runtime->deployment != NULL)
        discarded(runtime, check_blob, &c);
    if (c.invalid)
        return "blobs: a row has an invalid slot";
    return runtime_row_blobs_check(&runtime->state, &runtime->rows.blobs, c.owned);
}
