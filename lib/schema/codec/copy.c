/* Flat structs of any kind into ones that have the same bytes when they say the same; texts. */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "proto/utf8.h"
#include "schema/codec/bytes.h"
#include "schema/codec/plan.h"

bool bytes_say(char error[SCHEMA_ERROR_BYTES], const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(error, SCHEMA_ERROR_BYTES, format, arguments);
    va_end(arguments);
    return false;
}

bool bytes_are_text(const uint8_t *at, size_t length_bytes) {
    return bytes_are_ascii(at, length_bytes) ||
           (memchr(at, 0, length_bytes) == NULL && utf8_is_valid(at, length_bytes));
}

/* Less than a word of them. */
struct bytes_text bytes_text_rest(uint8_t *to, const uint8_t *from, uint32_t at, uint32_t end,
                                  uint64_t seen) {
    uint32_t length_bytes = at;
    for (; at < end; at++) {
        const uint8_t byte = at == length_bytes ? from[at] : 0;
        to[at] = byte;
        length_bytes += byte != 0;
        seen |= byte & 0x80;
    }
    return (struct bytes_text){length_bytes, seen == 0};
}

static inline bool copy_text(const struct schema_field *field, uint8_t *to, const uint8_t *from) {
    struct bytes_text text = bytes_text(to, from, field->max_bytes);
    if (text.length_bytes == field->max_bytes && from[field->max_bytes] != 0)
        return false;
    return text.ascii || bytes_are_text(to, text.length_bytes);
}

static void copy_real(const struct schema_field *field, uint8_t *to, const uint8_t *from) {
    uint64_t bits = 0;
    memcpy(&bits, from, field->value_bytes);
    bits = bytes_one_nan(field->kind, bits);
    memcpy(to, &bits, field->value_bytes);
}

static const struct schema_field *copy_one(const struct schema_field *field, uint8_t *to,
                                           const uint8_t *from, uint32_t length) {
    switch (field->kind) {
    case SCHEMA_BOOL: *to = *from != 0; return NULL;
    case SCHEMA_MESSAGE: /* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_DEPTH_MAX */
        return schema_copy(field->message, to, from);
    case SCHEMA_TEXT: to[field->max_bytes] = 0; return copy_text(field, to, from) ? NULL : field;
    case SCHEMA_BYTES: memcpy(to, from, length); return NULL;
    case SCHEMA_INT32:
    case SCHEMA_UINT32:
    case SCHEMA_ENUM: memcpy(to, from, sizeof(uint32_t)); return NULL;
    case SCHEMA_INT64:
    case SCHEMA_UINT64: memcpy(to, from, sizeof(uint64_t)); return NULL;
    case SCHEMA_FLOAT:
    case SCHEMA_DOUBLE: copy_real(field, to, from); return NULL;
    case SCHEMA_SPAN: memcpy(to, from, field->value_bytes); return NULL;
    }
    return field;
}

static void copy_key_bytes(const struct schema_field *field, uint8_t *to, const uint8_t *from) {
    uint32_t length = bytes_length(field, from);
    memcpy(to + field->length_offset, &length, sizeof length);
    memcpy(to + field->offset, from + field->offset, length);
}

__attribute__((noinline)) static void copy_key_fields(const struct schema_table *table, void *to,
                                                      const void *from) {
    memset(to, 0, table->key_bytes);
    for (uint32_t i = 0; i < table->key_count; i++) {
        const struct schema_field *field = table->key[i];
        uint8_t *into = (uint8_t *)to + field->offset;
        const uint8_t *at = (const uint8_t *)from + field->offset;
        if (field->kind == SCHEMA_TEXT)
            (void)bytes_text(into, at, field->max_bytes);
        else if (field->kind == SCHEMA_BYTES)
            copy_key_bytes(field, to, from);
        else if (field->value_bytes == sizeof(uint64_t))
            memcpy(into, at, sizeof(uint64_t));
        else if (field->value_bytes == sizeof(uint32_t))
            memcpy(into, at, sizeof(uint32_t));
        else
            memcpy(into, at, field->value_bytes);
    }
}

void schema_copy_key(const struct schema_table *table, void *to, const void *from) {
    if (table->exact_key)
        struct_copy(to, from, table->key_bytes);
    else
        copy_key_fields(table, to, from);
}

/* Copies one field into a struct in which it is zero. Returns the first invalid field, or NULL. */
/* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_DEPTH_MAX */
static const struct schema_field *copy_field(const struct schema_field *field, uint8_t *to,
                                             const uint8_t *from) {
    uint32_t count = 1, length = 0;
    if (field->has_offset != SCHEMA_NOWHERE) {
        if (from[field->has_offset] == 0)
            return NULL;
        to[field->has_offset] = 1;
    }
    if (field->count_offset != SCHEMA_NOWHERE) {
        memcpy(&count, from + field->count_offset, sizeof count);
        if (count > field->max_count)
            return field;
        memcpy(to + field->count_offset, &count, sizeof count);
    }
    if (field->length_offset != SCHEMA_NOWHERE) {
        memcpy(&length, from + field->length_offset, sizeof length);
        if (length > field->max_bytes)
            return field;
        memcpy(to + field->length_offset, &length, sizeof length);
    }
    for (uint32_t n = 0; n < count; n++) {
        const size_t at = field->offset + (size_t)n * field->value_bytes;
        const struct schema_field *wrong = copy_one(field, to + at, from + at, length);
        if (wrong != NULL)
            return wrong;
    }
    return NULL;
}

/* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_DEPTH_MAX */
__attribute__((noinline)) static const struct schema_field *
copy_fields(const struct schema_message *message, uint8_t *to, const uint8_t *from) {
    memset(to, 0, message->bytes);
    for (uint32_t i = 0; i < message->field_count; i++) {
        const struct schema_field *wrong = copy_field(&message->fields[i], to, from);
        if (wrong != NULL)
            return wrong;
    }
    if (message->change_offset != SCHEMA_NOWHERE)
        memcpy(to + message->change_offset, from + message->change_offset, sizeof(uint64_t));
    return NULL;
}

/* Copies a block, and lowers each byte to its ceiling. */
static inline void copy_block(uint8_t *to, const uint8_t *from, const uint8_t *ceilings) {
#ifdef __SSE2__
    _mm_storeu_si128((void *)to, _mm_min_epu8(_mm_loadu_si128((const void *)from),
                                              _mm_loadu_si128((const void *)ceilings)));
#else
    uint8_t block[SCHEMA_BLOCK_BYTES];
    for (size_t i = 0; i < SCHEMA_BLOCK_BYTES; i++)
        block[i] = from[i] < ceilings[i] ? from[i] : ceilings[i];
    memcpy(to, block, sizeof block);
#endif
}

/* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_DEPTH_MAX */
__attribute__((noinline)) static const struct schema_field *
run_checks(const struct schema_check *check, const struct schema_check *end, uint8_t *to,
           const uint8_t *from) {
    for (; check < end; check++) {
        const struct schema_field *field = check->field, *wrong = NULL;
        switch (check->kind) {
        case SCHEMA_CHECK_PRESENCE:
            if (from[field->has_offset] == 0)
                struct_clear(to + field->offset, field->value_bytes);
            break;
        case SCHEMA_CHECK_TEXT:
            if (!copy_text(field, to + field->offset, from + field->offset))
                wrong = field;
            break;
        case SCHEMA_CHECK_FIELD: wrong = copy_field(field, to, from); break;
        }
        if (wrong != NULL)
            return wrong;
    }
    return NULL;
}

/* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_DEPTH_MAX */
const struct schema_field *schema_copy(const struct schema_message *message, void *to,
                                       const void *from) {
    const struct schema_codec_plan *plan = message->plan;
    const uint8_t *ceilings = plan->ceilings, *source = from;
    uint8_t *target = to;
    if (ceilings == NULL || message->bytes < SCHEMA_BLOCK_BYTES)
        return copy_fields(message, to, from);

    /* The last block may overlap the one before it. */
    const size_t last = message->bytes - SCHEMA_BLOCK_BYTES;
    for (size_t at = 0; at < last; at += SCHEMA_BLOCK_BYTES)
        copy_block(target + at, source + at, ceilings + at);
    copy_block(target + last, source + last, ceilings + last);

    /* A value that is present needs no more work, and no stack frame. */
    const struct schema_check *check = plan->checks, *end = check + plan->check_count;
    for (; check < end; check++)
        if (check->kind != SCHEMA_CHECK_PRESENCE || source[check->field->has_offset] == 0)
            return run_checks(check, end, to, from);
    return NULL;
}
