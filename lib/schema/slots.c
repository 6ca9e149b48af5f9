/* The slots and oneofs of stored rows. */
#include "schema/slots.h"

#include "schema/join.h"

void schema_slot_write(const struct schema_field *field, uint8_t *at, struct schema_slot slot) {
    const uint32_t head = slot.length_bytes | slot.flags;
    memset(at, 0, field->value_bytes);
    memcpy(at, &head, sizeof head);
    if (slot.flags != 0)
        memcpy(at + sizeof(uint64_t), &slot.reference, sizeof slot.reference);
    else if (slot.length_bytes > 0)
        memcpy(at + SCHEMA_SLOT_HEAD_BYTES, slot.bytes, slot.length_bytes);
}

static uint32_t element_count(const struct schema_field *field) {
    return field->max_count > 0 ? field->max_count : 1;
}

/* A slot is larger than a span by a multiple of every alignment, so the padding stays the same. */
/* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_DEPTH_MAX */
uint32_t schema_stored_bytes(const struct schema_message *message) {
    uint32_t bytes = message->bytes;
    for (uint32_t i = 0; message->spans && i < message->field_count; i++) {
        const struct schema_field *field = &message->fields[i];
        if (field->kind == SCHEMA_SPAN && !schema_is_slot(field))
            bytes += SCHEMA_SLOT_BYTES - field->value_bytes;
        else if (field->kind == SCHEMA_MESSAGE)
            bytes +=
                element_count(field) * (schema_stored_bytes(field->message) - field->value_bytes);
    }
    return bytes;
}

/* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_DEPTH_MAX */
static void visit_slots(const struct schema_message *message, const struct schema_message *kept,
                        uint32_t offset, schema_slot_callback callback, void *user) {
    for (uint32_t i = 0; message->spans && i < message->field_count; i++) {
        const struct schema_field *field = &message->fields[i];
        if (field->kind != SCHEMA_SPAN && field->kind != SCHEMA_MESSAGE)
            continue;
        const struct schema_field *later = join_find(kept, field->number);
        if (field->kind == SCHEMA_SPAN && later == NULL)
            callback(user, field, offset + field->offset);
        for (uint32_t n = 0;
             field->message != NULL && field->message->spans && n < element_count(field); n++)
            visit_slots(field->message, later != NULL ? later->message : NULL,
                        offset + field->offset + n * field->value_bytes, callback, user);
    }
}

void schema_slots_each(const struct schema_message *message, const struct schema_message *kept,
                       schema_slot_callback callback, void *user) {
    visit_slots(message, kept, 0, callback, user);
}

/* ---- oneofs ---- */

static void clear_member(const struct schema_field *field, uint8_t *row) {
    row[field->has_offset] = 0;
    memset(row + field->offset, 0, field->value_bytes);
    if (field->length_offset != SCHEMA_NOWHERE)
        memset(row + field->length_offset, 0, sizeof(uint32_t));
}

/* `field` is newly set. Returns false if another member is, too. */
static bool clear_other_members(const struct schema_message *message,
                                const struct schema_field *field, const uint8_t *before,
                                uint8_t *row) {
    for (uint32_t i = 0; i < message->field_count; i++) {
        const struct schema_field *other = &message->fields[i];
        if (other == field || other->choice != field->choice || row[other->has_offset] == 0)
            continue;
        if (before[other->has_offset] == 0)
            return false;
        clear_member(other, row);
    }
    return true;
}

/* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_DEPTH_MAX */
const struct schema_field *schema_settle_oneofs(const struct schema_message *message,
                                                const uint8_t *before, uint8_t *row) {
    for (uint32_t i = 0; i < message->field_count; i++) {
        const struct schema_field *field = &message->fields[i];
        if (field->choice != 0 && row[field->has_offset] != 0 && before[field->has_offset] == 0 &&
            !clear_other_members(message, field, before, row))
            return field;
        for (uint32_t n = 0;
             field->message != NULL && field->message->chooses && n < element_count(field); n++) {
            uint32_t at = field->offset + n * field->value_bytes;
            const struct schema_field *wrong =
                schema_settle_oneofs(field->message, before + at, row + at);
            if (wrong != NULL)
                return wrong;
        }
    }
    return NULL;
}
