/* Flat structs into protobuf's bytes, from the end: so the length of a message is known when it is
 * written. */
#include <string.h>

#include "proto/utf8.h"
#include "schema/codec/bytes.h"
#include "schema/codec/plan.h"
#include "schema/codec/varint.h"
#include "schema/spans.h"

struct out {
    uint8_t *begin, *at;
    bool full;
    char *error;
    const struct schema_memory *memory; /* NULL: the message has no spans */
    uint32_t depth;                     /* of spans */
};

static void put_bytes(struct out *out, const void *bytes, size_t length_bytes) {
    if ((size_t)(out->at - out->begin) < length_bytes) {
        out->full = true;
        return;
    }
    out->at -= length_bytes;
    if (length_bytes > 0) /* they can overlap in level 9's WIRE_ORDER_CONFIGURE */
        memmove(out->at, bytes, length_bytes);
}

static void put_long_number(struct out *out, uint64_t number) {
    uint32_t count = (70 - (uint32_t)__builtin_clzll(number | 1)) / 7;
    if ((size_t)(out->at - out->begin) < count) {
        out->full = true;
        return;
    }
    uint8_t *at = out->at -= count;
    for (; number >= 128; number >>= 7)
        *at++ = (uint8_t)(number | 128);
    *at = (uint8_t)number;
}

static inline void put_number(struct out *out, uint64_t number) {
    if (number < 128 && out->at > out->begin)
        *--out->at = (uint8_t)number;
    else
        put_long_number(out, number);
}

/* Zero-extended, or with the sign to 64 bits as protobuf has negative numbers. */
static inline uint64_t load(const struct schema_field *field, const uint8_t *at) {
    uint32_t half;
    uint64_t value;
    if (field->kind == SCHEMA_BOOL)
        return *at != 0;
    if (field->value_bytes == sizeof value) {
        memcpy(&value, at, sizeof value);
        return value;
    }
    memcpy(&half, at, sizeof half);
    if (field->kind == SCHEMA_UINT32)
        return half;
    return (uint64_t)(int64_t)(int32_t)half;
}

static void put_fixed(struct out *out, const struct schema_field *field, uint64_t value) {
    if (field->kind == SCHEMA_FLOAT || field->kind == SCHEMA_DOUBLE)
        value = bytes_one_nan(field->kind, value);
    put_bytes(out, &value, field->value_bytes);
}

static inline void put_scalar(struct out *out, const struct schema_field *field, uint64_t value) {
    if (field->coding == SCHEMA_FIXED)
        put_fixed(out, field, value);
    else if (field->coding == SCHEMA_ZIGZAG)
        put_number(out, value << 1 ^ (0 - (value >> 63)));
    else
        put_number(out, value);
}

static inline void put_field_number(struct out *out, const struct schema_field *field,
                                    uint64_t value) {
    put_scalar(out, field, value);
    put_number(out, (uint64_t)field->number << 3 | wire_of(field));
}

/* The values of a packed list. */
static void put_scalars(struct out *out, const struct schema_field *field, const uint8_t *first,
                        uint32_t count) {
    const size_t stride_bytes = field->value_bytes;
    const bool is_small_varint = field->coding == SCHEMA_VARINT && stride_bytes == sizeof(uint32_t);
    for (const uint8_t *next = first + count * stride_bytes; next > first && !out->full;) {
        uint8_t *at = out->at;
        const uint8_t *begin = out->begin;

        /* Most enums and counts take one byte. */
        for (uint32_t value; is_small_varint && next > first && at > begin; next -= sizeof value) {
            memcpy(&value, next - sizeof value, sizeof value);
            if (value >= 128)
                break;
            *--at = (uint8_t)value;
        }
        out->at = at;
        if (next > first) {
            next -= stride_bytes;
            put_scalar(out, field, load(field, next));
        }
    }
}

static bool encode(const struct schema_message *message, const uint8_t *from, struct out *out);

static bool put_span_field(struct out *out, const struct schema_message *message,
                           const struct schema_field *field, const uint8_t *at, bool always);

/* With its tag, unless it is nothing and need not be said. */
static bool put_one(struct out *out, const struct schema_message *message,
                    const struct schema_field *field, const uint8_t *whole, const uint8_t *at,
                    bool always) {
    uint32_t length = 0;
    if (field->coding != SCHEMA_DELIMITED) {
        uint64_t value = load(field, at);
        if (value == 0 && !always)
            return true;
        put_field_number(out, field, value);
        return true;
    }
    if (field->kind == SCHEMA_SPAN) /* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_SPAN_DEPTH_MAX */
        return put_span_field(out, message, field, at, always);
    if (field->kind == SCHEMA_MESSAGE) {
        const uint8_t *end = out->at;
        if (!encode(field->message, at, out)) /* NOLINT(misc-no-recursion): SCHEMA_DEPTH_MAX */
            return false;
        length = (uint32_t)(end - out->at);
    } else {
        if (field->length_offset != SCHEMA_NOWHERE)
            memcpy(&length, whole + field->length_offset, sizeof length);
        else
            length = (uint32_t)strnlen((const char *)at, field->value_bytes);
        if (length > field->max_bytes)
            return bytes_say(out->error, "%s.%s has more than %u bytes", message->name, field->name,
                             field->max_bytes);
        if (field->kind == SCHEMA_TEXT && !bytes_are_text(at, length))
            return bytes_say(out->error, "%s.%s is not UTF-8", message->name, field->name);
        if (length == 0 && !always)
            return true;
        put_bytes(out, at, length);
    }
    put_number(out, length);
    put_number(out, (uint64_t)field->number << 3 | WIRE_DELIMITED);
    return true;
}

static bool put_repeated(struct out *out, const struct schema_message *message,
                         const struct schema_field *field, const uint8_t *whole) {
    uint32_t count;
    memcpy(&count, whole + field->count_offset, sizeof count);
    if (count > field->max_count)
        return bytes_say(out->error, "%s.%s_count is %u, more than %u", message->name, field->name,
                         count, field->max_count);
    const uint8_t *end = out->at, *first = whole + field->offset;
    if (field->coding != SCHEMA_DELIMITED && count > 0) {
        put_scalars(out, field, first, count);
        put_number(out, (uint64_t)(end - out->at));
        put_number(out, (uint64_t)field->number << 3 | WIRE_DELIMITED);
        return true;
    }
    for (uint32_t i = count; i-- > 0 && !out->full;) /* NOLINTNEXTLINE(misc-no-recursion) */
        if (!put_one(out, message, field, whole, first + (size_t)i * field->value_bytes, true))
            return false;
    return true;
}

/* ---- spans ---- */

#define ELEMENT_FUEL 4

/* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_SPAN_DEPTH_MAX */
static bool put_elements(struct out *out, const struct schema_message *message,
                         const struct schema_field *field, const uint8_t *first, uint32_t count) {
    const struct schema_field *element = field->element;
    const uint8_t *end = out->at;
    const uint32_t *order = NULL;
    if (out->memory->charge != NULL)
        out->memory->charge(out->memory->user, (uint64_t)ELEMENT_FUEL * count);
    if (field->span == SCHEMA_SPAN_MAP)
        count = schema_map_order(field, first, count, out->memory, &order, out->error);
    if (field->span == SCHEMA_SPAN_MAP && count == UINT32_MAX)
        return false;
    if (element->coding != SCHEMA_DELIMITED) {
        put_scalars(out, element, first, count);
        put_number(out, (uint64_t)(end - out->at));
        put_number(out, (uint64_t)field->number << 3 | WIRE_DELIMITED);
        return true;
    }
    for (uint32_t i = count; i-- > 0 && !out->full;) {
        const uint8_t *at = first + (size_t)(order != NULL ? order[i] : i) * element->value_bytes;
        if (!put_one(out, message, element, at, at, true))
            return false;
    }
    return true;
}

/* As schema_encode_value. Only the low half of a count is read, as a module's size_t has 32 bits. */
/* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_SPAN_DEPTH_MAX */
static bool put_span(struct out *out, const struct schema_message *message,
                     const struct schema_field *field, struct schema_span span) {
    const struct schema_field *element = field->element;
    uint32_t count = field->span == SCHEMA_SPAN_MESSAGE ? 1 : (uint32_t)span.count;
    uint64_t length_bytes = (uint64_t)count * (element != NULL ? element->value_bytes : 1);
    if (count == 0)
        return true;
    if (field->limit != 0 && count > field->limit)
        return bytes_say(out->error, "%s.%s has %u %s, more than %u", message->name, field->name,
                         count, element != NULL ? "elements" : "bytes", field->limit);
    const uint8_t *at =
        out->memory != NULL ? out->memory->at(out->memory->user, span.address, length_bytes) : NULL;
    if (at == NULL)
        return bytes_say(out->error, "%s.%s has an invalid pointer or length", message->name,
                         field->name);
    if (element == NULL) {
        if (field->span == SCHEMA_SPAN_TEXT && !utf8_is_valid(at, count))
            return bytes_say(out->error, "%s.%s is not UTF-8", message->name, field->name);
        put_bytes(out, at, count);
        return true;
    }
    if (++out->depth > SCHEMA_SPAN_DEPTH_MAX)
        return bytes_say(out->error, "%s.%s is nested more than %d deep", message->name,
                         field->name, SCHEMA_SPAN_DEPTH_MAX);
    bool done = field->span == SCHEMA_SPAN_MESSAGE ? encode(element->message, at, out)
                                                   : put_elements(out, message, field, at, count);
    out->depth--;
    return done;
}

/* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_SPAN_DEPTH_MAX */
static bool put_span_field(struct out *out, const struct schema_message *message,
                           const struct schema_field *field, const uint8_t *at, bool always) {
    const uint8_t *end = out->at;
    struct schema_span span;
    memcpy(&span, at, sizeof span);
    if (!put_span(out, message, field, span))
        return false;
    if (field->span == SCHEMA_SPAN_LIST || field->span == SCHEMA_SPAN_MAP ||
        (out->at == end && !always))
        return true;
    put_number(out, (uint64_t)(end - out->at));
    put_number(out, (uint64_t)field->number << 3 | WIRE_DELIMITED);
    return true;
}

/* ---- messages ---- */

/* A pass over the fields of a message. Inside a span, nothing else bounds how many there are. */
static inline void charge_fields(const struct out *out, const struct schema_message *message) {
    if (out->depth > 0 && out->memory->charge != NULL)
        out->memory->charge(out->memory->user, message->field_count);
}

/* Whether no field before this one is set in the same oneof. */
static bool check_choice(const struct schema_message *message, const struct schema_field *field,
                         const uint8_t *from, struct out *out) {
    charge_fields(out, message);
    for (const struct schema_field *other = message->fields; other < field; other++)
        if (other->choice == field->choice && from[other->has_offset] != 0)
            return bytes_say(out->error, "%s.%s and %s are both set, and are in one oneof",
                             message->name, other->name, field->name);
    return true;
}

static uint8_t *put_shorts(const struct schema_message *message, const uint8_t *from, uint8_t *at);

#define SMALL_MESSAGE_BYTES 512

/* Encodes a small message forwards, which is faster, and then moves it into place. Returns false, without
 * writing, if the general code must encode it. */
__attribute__((noinline)) static bool put_small_message(const struct schema_message *message,
                                                        const uint8_t *from, struct out *out) {
    /* put_shorts does not charge for inner messages. The overlap is that of put_bytes. */
    const bool is_charged = out->depth > 0 && out->memory->charge != NULL;
    const bool overlaps = (uintptr_t)from < (uintptr_t)out->at &&
                          (uintptr_t)from + message->bytes > (uintptr_t)out->begin;
    if ((is_charged && !message->plain) || overlaps || out->full)
        return false;
    uint8_t bytes[SMALL_MESSAGE_BYTES + SCHEMA_BLOCK_BYTES];
    const uint8_t *end = put_shorts(message, from, bytes);
    if (end == NULL || end - bytes > out->at - out->begin)
        return false;
    put_bytes(out, bytes, (size_t)(end - bytes));
    return true;
}

static bool encode(const struct schema_message *message, const uint8_t *from, struct out *out) {
    const uint32_t most_bytes = message->plan->most_bytes;
    charge_fields(out, message);
    if (most_bytes > 0 && most_bytes <= SMALL_MESSAGE_BYTES &&
        put_small_message(message, from, out))
        return true;
    for (uint32_t i = message->field_count; i-- > 0 && !out->full;) {
        const struct schema_field *field = &message->fields[message->by_number[i]];
        bool has = field->has_offset != SCHEMA_NOWHERE;
        if (!has && field->max_count == 0 && field->coding != SCHEMA_DELIMITED) { /* most */
            uint64_t value = load(field, from + field->offset);
            if (value != 0)
                put_field_number(out, field, value);
            continue;
        }
        if (has && from[field->has_offset] == 0)
            continue;
        if (field->choice != 0 && !check_choice(message, field, from, out))
            return false;
        if (!(field->max_count > 0 /* NOLINTNEXTLINE(misc-no-recursion) */
                  ? put_repeated(out, message, field, from)
                  : put_one(out, message, field, from, from + field->offset, has)))
            return false;
    }
    return true;
}

size_t schema_encode(const struct schema_message *message, const void *from, uint8_t *buffer,
                     size_t room_bytes, char ret_error[SCHEMA_ERROR_BYTES]) {
    return schema_encode_spans(message, from, NULL, buffer, room_bytes, ret_error);
}

size_t schema_encode_spans(const struct schema_message *message, const void *from,
                           const struct schema_memory *memory, uint8_t *buffer, size_t room_bytes,
                           char ret_error[SCHEMA_ERROR_BYTES]) {
    /* NOLINTNEXTLINE(clang-analyzer-core.NullPointerArithm): a null buffer has no room */
    struct out out = {buffer, buffer + room_bytes, false, ret_error, memory, 0};
    *ret_error = '\0';
    if (!encode(message, from, &out) || out.full)
        return SIZE_MAX;
    return (size_t)(buffer + room_bytes - out.at);
}

size_t schema_encode_value(const struct schema_message *message, const struct schema_field *field,
                           struct schema_span span, const struct schema_memory *memory,
                           uint8_t *buffer, size_t room_bytes, char ret_error[SCHEMA_ERROR_BYTES]) {
    struct out out = {buffer, buffer + room_bytes, false, ret_error, memory, 0};
    *ret_error = '\0';
    if (!put_span(&out, message, field, span) || out.full)
        return SIZE_MAX;
    return (size_t)(buffer + room_bytes - out.at);
}

/* ---- from the beginning ----
 *
 * These functions need room for the plan's most_bytes and one more block. */

/* Writes nothing for 0. */
static inline uint8_t *put_short_varint(uint8_t tag, uint64_t value, uint8_t *at) {
    if (value == 0)
        return at;
    *at++ = tag;
    if (value >= 128) {
        for (; value >> 28 != 0; value >>= 28, at += sizeof(uint32_t)) {
            const uint32_t four = varint_spread((uint32_t)value) | UINT32_C(0x80808080);
            memcpy(at, &four, sizeof four);
        }
        for (; value >= 128; value >>= 7)
            *at++ = (uint8_t)(value | 128);
    }
    *at++ = (uint8_t)value;
    return at;
}

static inline uint8_t *put_short_fixed(uint8_t tag, const uint8_t *from, size_t value_bytes,
                                       uint8_t *at) {
    uint64_t value = 0;
    memcpy(&value, from, value_bytes);
    if (value == 0)
        return at;
    *at = tag;
    memcpy(at + 1, &value, value_bytes);
    return at + 1 + value_bytes;
}

/* NULL: it has no such text. */
__attribute__((noinline)) static uint8_t *put_any_text(const struct schema_short *field,
                                                       const uint8_t *from, uint8_t *at) {
    const uint8_t *lies = from + field->offset;
    struct bytes_text text = bytes_text(at + 2, lies, field->most);
    if ((text.length_bytes == field->most && lies[field->most] != 0) ||
        (!text.ascii && !bytes_are_text(lies, text.length_bytes)))
        return NULL;
    at[0] = field->tag;
    at[1] = (uint8_t)text.length_bytes;
    return text.length_bytes == 0 ? at : at + 2 + text.length_bytes;
}

/* Copies whole blocks, up to the first byte that is zero or not ASCII. */
static inline uint8_t *put_short_text(const struct schema_short *field, const uint8_t *from,
                                      uint8_t *at) {
#ifdef __SSE2__
    const uint8_t *text = from + field->offset;
    for (size_t length = 0; field->has_blocks && length <= field->most;
         length += SCHEMA_BLOCK_BYTES) {
        const __m128i block = _mm_loadu_si128((const void *)(text + length));
        const uint32_t stops = (uint32_t)_mm_movemask_epi8(_mm_cmplt_epi8(block, _mm_set1_epi8(1)));
        _mm_storeu_si128((void *)(at + 2 + length), block);
        if (stops == 0)
            continue;
        length += (uint32_t)__builtin_ctz(stops);
        if (length > field->most || text[length] != 0)
            break;
        at[0] = field->tag;
        at[1] = (uint8_t)length;
        return length == 0 ? at : at + 2 + length;
    }
#endif
    return put_any_text(field, from, at);
}

__attribute__((noinline)) static uint8_t *put_long_text(const struct schema_short *field,
                                                        const uint8_t *from, uint8_t *at) {
    const uint8_t *text = from + field->offset;
    const size_t length_bytes = strnlen((const char *)text, field->most + 1);
    if (length_bytes > field->most || !bytes_are_text(text, length_bytes))
        return NULL;
    return mempcpy(put_short_varint(field->tag, length_bytes, at), text, length_bytes);
}

/* A list, or a message as a list of at most one. NULL: it is too long, or has an invalid value. */
/* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_DEPTH_MAX */
__attribute__((noinline)) static uint8_t *put_short_list(const struct schema_short *field,
                                                         const uint8_t *from, uint8_t *at) {
    const struct schema_message *message = field->message;
    uint32_t count = from[field->count_offset] != 0;
    if (field->kind == SCHEMA_SHORT_LIST) {
        memcpy(&count, from + field->count_offset, sizeof count);
        if (count > field->most)
            return NULL;
    }
    for (const uint8_t *lies = from + field->offset; count-- > 0; lies += message->bytes) {
        uint8_t *begin = at;
        at = put_shorts(message, lies, at + 2);
        if (at == NULL)
            return NULL;
        begin[0] = field->tag;
        begin[1] = (uint8_t)(at - begin - 2);
    }
    return at;
}

/* Returns the end, or NULL: schema_encode says what is wrong. */
/* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_DEPTH_MAX */
static uint8_t *put_shorts(const struct schema_message *message, const uint8_t *from, uint8_t *at) {
    const struct schema_short *field = message->plan->in_order, *end = field + message->field_count;
    for (; field < end; field++) {
        const uint8_t *value = from + field->offset;
        uint32_t half;
        switch (field->kind) {
        case SCHEMA_SHORT_VARINT32:
            memcpy(&half, value, sizeof half);
            at = put_short_varint(field->tag, field->sign ? (uint64_t)(int32_t)half : half, at);
            continue;
        case SCHEMA_SHORT_VARINT64:
            at = put_short_varint(field->tag, struct_load(value, 0), at);
            continue;
        case SCHEMA_SHORT_FIXED32:
            at = put_short_fixed(field->tag, value, sizeof(uint32_t), at);
            continue;
        case SCHEMA_SHORT_FIXED64:
            at = put_short_fixed(field->tag, value, sizeof(uint64_t), at);
            continue;
        case SCHEMA_SHORT_BOOL: at = put_short_varint(field->tag, *value != 0, at); continue;
        case SCHEMA_SHORT_TEXT: at = put_short_text(field, from, at); break;
        case SCHEMA_SHORT_LONG_TEXT: at = put_long_text(field, from, at); break;
        case SCHEMA_SHORT_MESSAGE:
        case SCHEMA_SHORT_LIST: at = put_short_list(field, from, at); break;
        case SCHEMA_SHORT_NONE:
        case SCHEMA_SHORT_BYTES: return NULL;
        }
        if (at == NULL)
            return NULL;
    }
    return at;
}

size_t schema_encode_front(const struct schema_message *message, const void *from, uint8_t *buffer,
                           size_t room_bytes, char ret_error[SCHEMA_ERROR_BYTES]) {
    const uint32_t most_bytes = message->plan->most_bytes;
    if (most_bytes > 0 && room_bytes >= (size_t)most_bytes + SCHEMA_BLOCK_BYTES) {
        const uint8_t *end = put_shorts(message, from, buffer);
        *ret_error = '\0';
        if (end != NULL)
            return (size_t)(end - buffer);
    }
    size_t length_bytes = schema_encode(message, from, buffer, room_bytes, ret_error);
    if (length_bytes != SIZE_MAX && length_bytes > 0)
        memmove(buffer, buffer + room_bytes - length_bytes, length_bytes);
    return length_bytes;
}
