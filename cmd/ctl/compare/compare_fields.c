#include "ctl/compare/compare_fields.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "capture/note.h"
#include "common/secrets.h"
#include "common/text.h"
#include "schema/changes/changes.h"

#define SHOWN_BYTES 32 /* of a string */
#define SHOWN_BEFORE_BYTES 12

/* All occurrences of one field number in a message. */
struct occurrences {
    const struct schema_field *field; /* NULL: the type lacks it */
    struct bytes bytes;               /* with their tags */
    uint32_t count;
};

static bool are_equal(struct bytes a, struct bytes b) {
    return pb_length(a) == pb_length(b) && memcmp(a.at, b.at, pb_length(a)) == 0;
}

static uint32_t next_number(struct bytes rest) {
    struct pb_reader reader = {.rest = rest};
    return pb_next(&reader) ? reader.number : UINT32_MAX;
}

static struct occurrences take(struct compare_message *message, uint32_t number) {
    struct occurrences found = {.field = message->type ? join_find(message->type, number) : NULL,
                                .bytes = {message->bytes.at, message->bytes.at}};
    for (struct pb_reader reader = {.rest = message->bytes};
         pb_next(&reader) && reader.number == number; found.count++)
        found.bytes.end = message->bytes.at = reader.rest.at;
    return found;
}

/* Returns the next value, or the default after the last. */
static struct pb_value next_value(struct bytes *rest) {
    struct pb_reader reader = {.rest = *rest};
    if (!pb_next(&reader))
        return (struct pb_value){0};
    *rest = reader.rest;
    return reader.value;
}

static const struct schema_field *element_of(const struct schema_field *field) {
    return field->element ? field->element : field;
}

/* ---- values as text ---- */

static void show_number(const struct schema_field *field, uint64_t bits,
                        char ret_text[COMPARE_VALUE_BYTES]) {
    if (field->coding == SCHEMA_ZIGZAG)
        bits = pb_unzigzag(bits);
    const union pb_scalar wide = {.u64 = bits}, narrow = {.u32 = (uint32_t)bits};
    const char *name = field->kind == SCHEMA_BOOL ? (bits ? "true" : "false")
                       : field->kind == SCHEMA_ENUM
                           ? changes_value_name(field->values, (int32_t)bits, NULL)
                           : NULL;
    if (name)
        snprintf(ret_text, COMPARE_VALUE_BYTES, "%s", name);
    else if (field->kind == SCHEMA_DOUBLE)
        snprintf(ret_text, COMPARE_VALUE_BYTES, "%.17g", wide.f64);
    else if (field->kind == SCHEMA_FLOAT)
        snprintf(ret_text, COMPARE_VALUE_BYTES, "%.9g", (double)narrow.f32);
    else if (field->kind == SCHEMA_INT32 || field->kind == SCHEMA_ENUM)
        snprintf(ret_text, COMPARE_VALUE_BYTES, "%" PRId32, (int32_t)bits);
    else if (field->kind == SCHEMA_INT64)
        snprintf(ret_text, COMPARE_VALUE_BYTES, "%" PRId64, wide.i64);
    else
        snprintf(ret_text, COMPARE_VALUE_BYTES, "%" PRIu64, bits);
}

/* Shows the part of a long string in which it first differs from `other`. */
static void show_string(struct bytes value, struct bytes other,
                        char ret_text[COMPARE_VALUE_BYTES]) {
    char visible[TEXT_VISIBLE_MAX(SHOWN_BYTES)];
    size_t common = 0;
    while (common < pb_length(value) && common < pb_length(other) &&
           value.at[common] == other.at[common])
        common++;
    const size_t from = common >= SHOWN_BYTES ? common - SHOWN_BEFORE_BYTES : 0;
    const size_t left = pb_length(value) - from;
    text_visible(visible, (const char *)value.at + from, left < SHOWN_BYTES ? left : SHOWN_BYTES);
    snprintf(ret_text, COMPARE_VALUE_BYTES, "\"%s%s%s\"", from > 0 ? "..." : "", visible,
             left > SHOWN_BYTES ? "..." : "");
}

static void show(const struct schema_field *field, struct pb_value value, struct pb_value other,
                 bool is_secret, char ret_text[COMPARE_VALUE_BYTES]) {
    if (is_secret && pb_length(pb_bytes(value)) > 0)
        snprintf(ret_text, COMPARE_VALUE_BYTES, SECRETS_HIDDEN);
    else if (value.data || field->coding == SCHEMA_DELIMITED)
        show_string(pb_bytes(value), pb_bytes(other), ret_text);
    else
        show_number(field, value.bits, ret_text);
}

/* ---- fields ---- */

static bool compare_values(const char *path, const struct schema_field *old,
                           const struct schema_field *next, struct pb_value a, struct pb_value b,
                           const struct compare_visitor *visitor) {
    char before[COMPARE_VALUE_BYTES], after[COMPARE_VALUE_BYTES];
    if (old->message && next->message)
        return compare_fields(path, (struct compare_message){old->message, pb_bytes(a)},
                              (struct compare_message){next->message, pb_bytes(b)}, visitor);
    if (a.bits == b.bits && are_equal(pb_bytes(a), pb_bytes(b)))
        return false;
    show(old, a, b, visitor->in_secret, before);
    show(next, b, a, visitor->in_secret, after);
    visitor->differs(visitor->user, path, before, after);
    return true;
}

/* The elements of a repeated field, which may be packed. */
struct elements {
    const struct schema_field *element;
    bool is_map;
    struct bytes rest;
};

static struct elements elements_of(const struct schema_field *field, struct bytes bytes) {
    const bool is_map = field->span == SCHEMA_SPAN_MAP;
    field = element_of(field);
    return (struct elements){
        field, is_map, field->coding == SCHEMA_DELIMITED ? bytes : pb_bytes(next_value(&bytes))};
}

static bool next_element(struct elements *list, struct pb_value *ret_value) {
    const struct schema_field *field = list->element;
    struct pb_reader reader = {.rest = list->rest};
    if (field->coding != SCHEMA_DELIMITED)
        return pb_read_value(&list->rest,
                             field->coding != SCHEMA_FIXED ? PB_VARINT
                             : field->value_bytes == 8     ? PB_FIXED64
                                                           : PB_FIXED32,
                             ret_value);
    const bool found = pb_next(&reader);
    list->rest = reader.rest;
    *ret_value = reader.value;
    return found;
}

static size_t count_elements(struct elements list) {
    size_t count = 0;
    for (struct pb_value value; next_element(&list, &value);)
        count++;
    return count;
}

static bool compare_lists(const char *path, struct elements old, struct elements next,
                          const struct compare_visitor *visitor) {
    const size_t old_count = count_elements(old), next_count = count_elements(next);
    bool differs = old_count != next_count;
    if (differs) {
        char before[COMPARE_VALUE_BYTES], after[COMPARE_VALUE_BYTES];
        snprintf(before, sizeof before, "%zu elements", old_count);
        snprintf(after, sizeof after, "%zu elements", next_count);
        visitor->differs(visitor->user, path, before, after);
        return true;
    }
    for (struct pb_value a, b; next_element(&old, &a) && next_element(&next, &b);) {
        struct compare_visitor inner = *visitor;
        inner.in_secret |=
            old.is_map && (note_has_secret_key(pb_bytes(a)) || note_has_secret_key(pb_bytes(b)));
        differs |= compare_values(path, old.element, next.element, a, b, &inner);
    }
    return differs;
}

static bool compare_field(const char *path, struct occurrences a, struct occurrences b,
                          const struct compare_visitor *visitor) {
    const struct schema_field *old = a.field ? a.field : b.field, *next = b.field ? b.field : old;
    if (join_is_repeated(old) || join_is_repeated(next))
        return compare_lists(path, elements_of(old, a.bytes), elements_of(next, b.bytes), visitor);
    if (compare_values(path, element_of(old), element_of(next), next_value(&a.bytes),
                       next_value(&b.bytes), visitor))
        return true;
    if (a.count == b.count || old->has_offset == SCHEMA_NOWHERE ||
        next->has_offset == SCHEMA_NOWHERE)
        return false;
    visitor->differs(visitor->user, path, a.count ? "set" : "unset", b.count ? "set" : "unset");
    return true;
}

bool compare_fields(const char *root, struct compare_message before, struct compare_message after,
                    const struct compare_visitor *visitor) {
    bool differs = false;
    while (!are_equal(before.bytes, after.bytes)) {
        const uint32_t old = next_number(before.bytes), next = next_number(after.bytes);
        const uint32_t number = old < next ? old : next;
        if (number == UINT32_MAX)
            break;
        const struct occurrences a = take(&before, number), b = take(&after, number);
        char path[COMPARE_PATH_BYTES];
        if (are_equal(a.bytes, b.bytes) || (!a.field && !b.field))
            continue;
        snprintf(path, sizeof path, "%s.%s", root, (b.field ? b.field : a.field)->name);
        struct compare_visitor inner = *visitor;
        inner.in_secret |= (a.field && note_is_secret(before.type, a.field)) ||
                           (b.field && note_is_secret(after.type, b.field));
        if (!a.field && visitor->added)
            visitor->added(visitor->user, path);
        else
            differs |= compare_field(path, a, b, &inner);
    }
    return differs;
}
