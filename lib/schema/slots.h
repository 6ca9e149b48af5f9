/* slots: how a stored row holds a value without a bound.
 *
 *   inline:   length (4 bytes) | the value, then zeros
 *   blob:     length + SCHEMA_SLOT_BLOB | 4 zeros | the blob's id (8 bytes) | zeros
 *   pending:  length + SCHEMA_SLOT_PENDING | 4 zeros | a pointer to the value | zeros
 *
 * A slot has SCHEMA_SLOT_BYTES. The slot of a field that had a bound is wide enough to hold that many
 * bytes inline, so rows can move to the new layout without blobs. A pending slot exists only while a
 * row is being saved, and never in the state. The value's bytes are those of schema_encode_value.
 *
 * Threads: any. Ownership: nothing here allocates, except in a schema_memory. */
#ifndef MAROON_SCHEMA_SLOTS_H
#define MAROON_SCHEMA_SLOTS_H

#include <string.h>

#include "schema/spans.h"
#include "schema/stored.h"

#define SCHEMA_SLOT_BLOB (UINT32_C(1) << 31)
#define SCHEMA_SLOT_PENDING (UINT32_C(1) << 30)
#define SCHEMA_SLOT_HEAD_BYTES 4
#define SCHEMA_SLOT_INLINE_BYTES (SCHEMA_SLOT_BYTES - SCHEMA_SLOT_HEAD_BYTES)

struct schema_slot {
    uint32_t length_bytes;
    uint32_t flags;       /* 0 if the value is inline */
    uint64_t reference;   /* a blob's id, or a pending value's address */
    const uint8_t *bytes; /* of an inline value; otherwise NULL */
};

static inline struct schema_slot schema_slot_read(const uint8_t *at) {
    uint32_t head;
    memcpy(&head, at, sizeof head);
    struct schema_slot slot = {.length_bytes = head & (SCHEMA_SLOT_PENDING - 1),
                               .flags = head & ~(SCHEMA_SLOT_PENDING - 1)};
    if (slot.flags != 0)
        memcpy(&slot.reference, at + sizeof(uint64_t), sizeof slot.reference);
    else
        slot.bytes = at + SCHEMA_SLOT_HEAD_BYTES;
    return slot;
}

/* An inline value must fit, and must not lie in the slot. */
void schema_slot_write(const struct schema_field *field, uint8_t *at, struct schema_slot slot);

static inline bool schema_is_slot(const struct schema_field *field) {
    return field->kind == SCHEMA_SPAN && field->value_bytes >= SCHEMA_SLOT_BYTES;
}

static inline uint32_t schema_slot_room_bytes(const struct schema_field *field) {
    return field->value_bytes - SCHEMA_SLOT_HEAD_BYTES;
}

/* Whether the active version lacks this field of the stored schema. */
static inline bool schema_is_hidden(const struct schema_field *stored) {
    return strchr(stored->name, '#') != NULL;
}

/* The size of a message once it is stored, with a slot in place of each span. */
uint32_t schema_stored_bytes(const struct schema_message *message);

/* Calls back with the offset of every slot of a stored message, also of the unused elements of its
 * lists. If `kept` is not NULL, it skips the slots of fields that this later layout still has. */
typedef void (*schema_slot_callback)(void *user, const struct schema_field *field, uint32_t offset);
void schema_slots_each(const struct schema_message *message, const struct schema_message *kept,
                       schema_slot_callback callback, void *user);

/* Leaves at most one member of each oneof set in a stored row that replaces `before`: a member that
 * was not set before clears the one that was. Returns NULL, or one of two members that are both new. */
const struct schema_field *schema_settle_oneofs(const struct schema_message *message,
                                                const uint8_t *before, uint8_t *row);

/* ---- conversion.c: rows between a stored layout and a version's struct ---- */

enum schema_value_trait {
    SCHEMA_VALUE_PARTIAL = 1, /* the stored type has fields that the version lacks */
    SCHEMA_VALUE_NARROW = 2,  /* the version has narrower integers */
    SCHEMA_VALUE_BOUNDED = 4, /* the version declares bounds */
    SCHEMA_VALUE_OLDER = 8    /* it lacks fields that the active version has */
};

/* One slot, and the field that a version has for it: a span, or a bounded string or bytes. */
struct schema_value {
    const struct schema_message *message; /* the version's, which has `code` */
    const struct schema_field *code, *stored;
    uint32_t traits;
};

/* What a conversion needs for the values in slots. The functions may leave by a jump. */
struct schema_values {
    /* Copies a blob. If it is NULL, no blob fits a bounded field. */
    void (*read)(void *user, struct schema_slot slot, uint8_t *ret_bytes);
    /* Makes a span of a slot. Returns false if the value does not fit the version's type. */
    bool (*give)(void *user, const struct schema_value *value, struct schema_slot slot,
                 struct schema_span *ret_span);
    /* Replaces a slot's value by that of `value->code` in the version's struct. */
    void (*take)(void *user, const struct schema_value *value, const uint8_t *from, uint8_t *slot);
    void *user;
    bool matches_elements; /* of bounded lists, wherever they have moved */
};

/* As schema_convert, which handles only inline values and no spans. */
const struct schema_field *schema_convert_values(const struct schema_conversion *conversion,
                                                 const void *from, void *ret_to,
                                                 const struct schema_values *values);

/* Converts over an existing row, and keeps the fields that `from` lacks. Elements of lists have no
 * identity, so a changed one loses them. With `matches_elements`, returns a list in which an element
 * was replaced, unless all elements that have values in newer fields stay as and where they are. */
const struct schema_field *schema_convert_values_over(const struct schema_conversion *conversion,
                                                      const void *from, void *to,
                                                      const struct schema_values *values);

/* ---- merge.c: lists, maps and messages that several versions write ----
 *
 * `memory` is charged for the work, and provides temporary memory. */

struct schema_bytes {
    const uint8_t *at;
    size_t length_bytes;
};

uint32_t schema_value_traits(const struct schema_field *code, const struct schema_field *stored);

/* Whether the version's integers can hold those of a stored value. */
bool schema_value_fits(const struct schema_value *value, struct schema_bytes stored,
                       const struct schema_memory *memory);

/* Whether the version sees a stored value as equal to one that it has encoded. */
bool schema_value_unchanged(const struct schema_value *value, struct schema_bytes stored,
                            struct schema_bytes written, const struct schema_memory *memory);

/* Whether two encodings of a stored message differ, but only in fields that `code` lacks. */
bool schema_differs_invisibly(const struct schema_message *code, struct schema_bytes a,
                              struct schema_bytes b);

/* Writes `written` to the start of a buffer, together with the fields of `stored` that the version
 * lacks. Messages keep them, and so do map entries with the same key and unchanged elements of lists,
 * wherever they have moved. Returns the length, or SIZE_MAX if there is no room or no memory. The
 * buffer needs SCHEMA_MERGE_SPARE_BYTES more than the result. Unless `ret_erases` is NULL, sets it if
 * there is a list as schema_convert_values_over would return it. */
#define SCHEMA_MERGE_SPARE_BYTES 4096
size_t schema_value_merge(const struct schema_value *value, struct schema_bytes stored,
                          struct schema_bytes written, const struct schema_memory *memory,
                          uint8_t *buffer, size_t room_bytes, bool *ret_erases);

#endif
