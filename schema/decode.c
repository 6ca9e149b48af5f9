/* Protobuf's bytes into flat structs. */
#include <string.h>

#include "schema/bytes.h"
#include "schema/varint.h"

static bool take_fixed(struct bytes *in, uint32_t length_bytes, uint64_t *ret_number) {
    if ((size_t)(in->end - in->at) < length_bytes)
        return false;
    *ret_number = 0;
    memcpy(ret_number, in->at, length_bytes);
    in->at += length_bytes;
    return true;
}

static bool take_delimited(struct bytes *in, struct bytes *ret_bytes) {
    uint64_t length_bytes;
    if (!varint_take(in, &length_bytes) || length_bytes > (uint64_t)(in->end - in->at))
        return false;
    *ret_bytes = (struct bytes){in->at, in->at + length_bytes};
    in->at += length_bytes;
    return true;
}

static bool skip(struct bytes *in, uint32_t wire) {
    uint64_t number;
    struct bytes bytes;
    switch (wire) {
    case WIRE_VARINT: return varint_take(in, &number);
    case WIRE_FIXED64: return take_fixed(in, 8, &number);
    case WIRE_DELIMITED: return take_delimited(in, &bytes);
    case WIRE_FIXED32: return take_fixed(in, 4, &number);
    default: return false; /* groups are of proto2 */
    }
}

static bool take_scalar(const struct schema_field *field, struct bytes *in, uint8_t *to) {
    uint64_t value;
    if (!(field->coding == SCHEMA_FIXED ? take_fixed(in, field->value_bytes, &value)
                                        : varint_take(in, &value)))
        return false;
    if (field->coding == SCHEMA_ZIGZAG) {
        if (field->value_bytes == 4) /* what is above is cut first, as protobuf does */
            value = (uint32_t)value;
        value = value >> 1 ^ (0 - (value & 1));
    }
    uint32_t half = (uint32_t)value;
    if (field->kind == SCHEMA_BOOL)
        *to = value != 0;
    else if (field->value_bytes == sizeof half)
        memcpy(to, &half, sizeof half);
    else
        memcpy(to, &value, sizeof value);
    return true;
}

static bool decode(const struct schema_message *message, struct bytes in, uint8_t *to, char *error);

static bool malformed(const struct schema_message *message, char *error) {
    return bytes_say(error, "the request is no %s", message->name);
}

static bool take_one(const struct schema_message *message, const struct schema_field *field,
                     struct bytes *in, uint8_t *whole, uint8_t *to, char *error) {
    if (field->coding != SCHEMA_DELIMITED)
        return take_scalar(field, in, to) || malformed(message, error);
    struct bytes bytes;
    if (!take_delimited(in, &bytes))
        return malformed(message, error);
    if (field->kind == SCHEMA_MESSAGE) /* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_DEPTH_MAX */
        return decode(field->message, bytes, to, error);
    size_t length_bytes = (size_t)(bytes.end - bytes.at);
    if (length_bytes > field->max_bytes)
        return bytes_say(error, "%s.%s has %zu bytes, more than %u", message->name, field->name,
                         length_bytes, field->max_bytes);
    if (field->kind == SCHEMA_TEXT && !bytes_are_text(bytes.at, length_bytes))
        return bytes_say(error, "%s.%s is not UTF-8, or has a zero in it", message->name,
                         field->name);
    memcpy(to, bytes.at, length_bytes);
    memset(to + length_bytes, 0, field->value_bytes - length_bytes);
    uint32_t length = (uint32_t)length_bytes;
    if (field->length_offset != SCHEMA_NOWHERE)
        memcpy(whole + field->length_offset, &length, sizeof length);
    return true;
}

/* One more of a repeated field. */
static bool take_next(const struct schema_message *message, const struct schema_field *field,
                      struct bytes *in, uint8_t *whole, char *error) {
    uint32_t count;
    memcpy(&count, whole + field->count_offset, sizeof count);
    if (count == field->max_count)
        return bytes_say(error, "%s.%s has more than %u", message->name, field->name,
                         field->max_count);
    uint8_t *to = whole + field->offset + (size_t)count * field->value_bytes;
    if (!take_one(message, field, in, whole, to, error)) /* NOLINT(misc-no-recursion) */
        return false;
    count++;
    memcpy(whole + field->count_offset, &count, sizeof count);
    return true;
}

/* Of a oneof the last one counts. */
static void clear_others(const struct schema_message *message, const struct schema_field *field,
                         uint8_t *whole) {
    for (uint32_t i = 0; i < message->field_count; i++) {
        const struct schema_field *other = &message->fields[i];
        if (other->choice != field->choice || other == field || whole[other->has_offset] == 0)
            continue;
        whole[other->has_offset] = 0;
        memset(whole + other->offset, 0, other->value_bytes);
        if (other->length_offset != SCHEMA_NOWHERE)
            memset(whole + other->length_offset, 0, sizeof(uint32_t));
    }
}

static bool take_field(const struct schema_message *message, const struct schema_field *field,
                       uint32_t wire, struct bytes *in, uint8_t *whole, char *error) {
    struct bytes packed;
    if (field->max_count > 0 && wire == WIRE_DELIMITED && field->coding != SCHEMA_DELIMITED) {
        if (!take_delimited(in, &packed))
            return malformed(message, error);
        while (packed.at < packed.end)
            if (!take_next(message, field, &packed, whole, error))
                return false;
        return true;
    }
    if (wire != wire_of(field))
        return skip(in, wire) || malformed(message, error);
    if (field->max_count > 0)
        return take_next(message, field, in, whole, error); /* NOLINT(misc-no-recursion) */
    if (field->has_offset != SCHEMA_NOWHERE)
        whole[field->has_offset] = 1;
    if (field->choice != 0)
        clear_others(message, field, whole);
    /* NOLINTNEXTLINE(misc-no-recursion) */
    return take_one(message, field, in, whole, whole + field->offset, error);
}

static const struct schema_field *find_field(const struct schema_message *message, uint64_t number,
                                             uint32_t hint) {
    if (hint < message->field_count && message->fields[message->by_number[hint]].number == number)
        return &message->fields[message->by_number[hint]];
    uint32_t low = 0, high = message->field_count;
    while (low < high) {
        uint32_t middle = (low + high) / 2;
        const struct schema_field *field = &message->fields[message->by_number[middle]];
        if (field->number == number)
            return field;
        if (field->number < number)
            low = middle + 1;
        else
            high = middle;
    }
    return NULL;
}

/* A text of letters that are a byte each; false: it is another, and nothing was done. */
static bool take_short_text(const struct schema_short *field, struct bytes *in, uint8_t *to) {
    const uint8_t *text = in->at + 1;
    uint32_t length = in->at < in->end ? *in->at : UINT32_MAX;
    if (length > field->most || length > (uint64_t)(in->end - text))
        return false;
    for (uint32_t i = 0; i < length; i++)
        if (text[i] == 0 || text[i] > 127)
            return false;
    memcpy(to, text, length);
    memset(to + length, 0, field->bytes - length);
    in->at = text + length;
    return true;
}

/* False: they are too long or cut off, and nothing was done. */
static bool take_short_bytes(const struct schema_short *field, struct bytes *in, uint8_t *whole) {
    struct bytes bytes;
    if (!take_delimited(in, &bytes) || (size_t)(bytes.end - bytes.at) > field->most)
        return false;
    uint32_t length = (uint32_t)(bytes.end - bytes.at);
    memcpy(whole + field->count_offset, &length, sizeof length);
    memcpy(whole + field->offset, bytes.at, length);
    if (length < field->most)
        memset(whole + field->offset + length, 0, field->most - length);
    return true;
}

/* Fields that come as they are mostly sent: each once, by their numbers. What is left is for decode_rest. */
static inline struct bytes take_shorts(const struct schema_message *message, struct bytes in,
                                       uint8_t *whole) {
    const struct schema_short *next = message->shorts, *end = next + message->field_count;
    for (; next < end && in.at < in.end; next++) {
        uint8_t *to = whole + next->offset;
        struct bytes rest = {in.at + 1, in.end};
        uint64_t value;
        if (next->tag != *in.at)
            continue;
        if (next->kind == SCHEMA_SHORT_NUMBER) {
            if (!varint_take(&rest, &value))
                return in;
            uint32_t half = (uint32_t)value;
            if (next->bytes == sizeof value)
                memcpy(to, &value, sizeof value);
            else
                memcpy(to, &half, sizeof half);
        } else if (next->kind == SCHEMA_SHORT_TEXT) {
            if (!take_short_text(next, &rest, to))
                return in;
        } else if (next->kind == SCHEMA_SHORT_BYTES) {
            if (!take_short_bytes(next, &rest, whole))
                return in;
        } else if (next->kind == SCHEMA_SHORT_BOOL && rest.at < rest.end && *rest.at < 128) {
            *to = *rest.at++ != 0;
        } else {
            return in;
        }
        in = rest;
    }
    return in;
}

__attribute__((noinline)) static bool decode_rest(const struct schema_message *message,
                                                  struct bytes in, uint8_t *to, char *error) {
    for (uint32_t hint = 0; in.at < in.end; hint++) { /* mostly they come by their numbers */
        uint64_t tag;
        if (!varint_take(&in, &tag) || tag >> 3 == 0 || tag >> 3 > UINT32_MAX >> 3)
            return malformed(message, error);
        const struct schema_field *field = find_field(message, tag >> 3, hint);
        uint32_t wire = tag & 7;
        if (field == NULL) {
            if (!skip(&in, wire))
                return malformed(message, error);
        } else if (!take_field(message, field, wire, &in, to, error)) { /* NOLINT */
            return false;
        }
    }
    return true;
}

static bool decode(const struct schema_message *message, struct bytes in, uint8_t *to,
                   char *error) {
    in = take_shorts(message, in, to);
    return in.at == in.end || decode_rest(message, in, to, error); /* NOLINT(misc-no-recursion) */
}

bool schema_decode(const struct schema_message *message, const uint8_t *bytes, size_t length_bytes,
                   void *ret_struct, char ret_error[SCHEMA_ERROR_BYTES]) {
    return decode(message, (struct bytes){bytes, bytes + length_bytes}, ret_struct, ret_error);
}
