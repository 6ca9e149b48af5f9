/* Protobuf's bytes into flat structs. */
#include <string.h>

#include "proto/utf8.h"
#include "schema/codec/bytes.h"
#include "schema/codec/plan.h"
#include "schema/codec/varint.h"
#include "schema/spans.h"

struct decoding {
    char *error;
    const struct schema_memory *memory; /* NULL: the message has no spans */
    uint32_t depth;                     /* of spans */
};

static bool take_fixed(struct bytes *in, uint32_t length_bytes, uint64_t *ret_number) {
    if ((size_t)(in->end - in->at) < length_bytes)
        return false;
    *ret_number = 0;
    memcpy(ret_number, in->at, length_bytes);
    in->at += length_bytes;
    return true;
}

static inline bool take_delimited(struct bytes *in, struct bytes *ret_bytes) {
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

static bool decode(const struct schema_message *message, struct bytes in, uint8_t *to,
                   struct decoding *d);

static bool malformed(const struct schema_message *message, struct decoding *d) {
    return bytes_say(d->error, "the request is no %s", message->name);
}

/* ---- fuel ---- */

#define RECORD_FUEL 2 /* to look at one field of the input */

/* A call can decode the messages inside a stored span any number of times, so it pays for their
 * fields. */
static inline void charge_in_span(const struct decoding *d, uint32_t units) {
    if (d->depth > 0 && d->memory != NULL && d->memory->charge != NULL)
        d->memory->charge(d->memory->user, units);
}

/* A call that runs out of fuel must overdraw it by the same amount as if it had paid for each record in
 * turn, because the scheduler counts the work of failed steps too. */
static inline void charge_records(const struct decoding *d, uint64_t count) {
    if (d->depth == 0)
        return;
    long long *balance = d->memory != NULL ? d->memory->balance : NULL;
    const long long units = (long long)count * RECORD_FUEL;
    if (balance != NULL && *balance >= units) {
        *balance -= units;
        return;
    }
    for (; count > 0; count--)
        charge_in_span(d, RECORD_FUEL);
}

/* ---- short fields ----
 *
 * These functions take the input after the tag, which is not empty, and return the end of the value. They
 * return NULL, without writing, if the value is unusual or invalid. take_record then decodes it. */

/* Takes only ASCII. */
static const uint8_t *take_short_text(const struct schema_field *field, const uint8_t *at,
                                      const uint8_t *end, uint8_t *whole) {
    const uint8_t *text = at + 1;
    const uint32_t length = *at;
    if (length > field->max_bytes || length > (uint64_t)(end - text) ||
        !bytes_are_ascii(text, length))
        return NULL;
    memcpy(whole + field->offset, text, length);
    memset(whole + field->offset + length, 0, field->value_bytes - length);
    return text + length;
}

static const uint8_t *take_short_bytes(const struct schema_field *field, const uint8_t *at,
                                       const uint8_t *end, uint8_t *whole) {
    struct bytes in = {at, end}, bytes;
    if (!take_delimited(&in, &bytes) || (size_t)(bytes.end - bytes.at) > field->max_bytes)
        return NULL;
    uint32_t length = (uint32_t)(bytes.end - bytes.at), earlier;
    memcpy(&earlier, whole + field->length_offset, sizeof earlier);
    memcpy(whole + field->length_offset, &length, sizeof length);
    memcpy(whole + field->offset, bytes.at, length);
    if (earlier > length) /* otherwise the rest is still zero */
        memset(whole + field->offset + length, 0, field->max_bytes - length);
    return bytes.end;
}

static inline const uint8_t *take_short_fixed(const uint8_t *at, const uint8_t *end, uint8_t *to,
                                              size_t value_bytes) {
    if ((size_t)(end - at) < value_bytes)
        return NULL;
    memcpy(to, at, value_bytes);
    return at + value_bytes;
}

/* Keeps the registers of the other kinds out of the loops below. */
__attribute__((noinline)) static const uint8_t *take_short_other(const struct schema_field *field,
                                                                 const uint8_t *at,
                                                                 const uint8_t *end,
                                                                 uint8_t *whole) {
    if (field->kind == SCHEMA_TEXT)
        return take_short_text(field, at, end, whole);
    if (field->kind == SCHEMA_BYTES)
        return take_short_bytes(field, at, end, whole);
    if (field->kind != SCHEMA_BOOL)
        return take_short_fixed(at, end, whole + field->offset, sizeof(uint32_t));
    if (*at >= 128)
        return NULL;
    whole[field->offset] = *at != 0;
    return at + 1;
}

static inline __attribute__((always_inline)) const uint8_t *
take_short_varint(const uint8_t *at, const uint8_t *end, uint8_t *to, size_t value_bytes) {
    uint64_t value = at[0];
    if (__builtin_expect(value < 128, 1)) {
        memcpy(to, &value, value_bytes);
        return at + 1;
    }
    if (__builtin_expect(at + 1 < end && at[1] < 128, 1)) {
        value += ((uint64_t)at[1] << 7) - 128;
        memcpy(to, &value, value_bytes);
        return at + 2;
    }
    const uint8_t *next = end - at >= VARINT_QUICK_BYTES ? varint_quickly(at, &value) : NULL;
    if (next == NULL)
        next = varint_slowly(at, end, &value);
    if (next != NULL)
        memcpy(to, &value, value_bytes);
    return next;
}

static inline __attribute__((always_inline)) const uint8_t *
take_short(const struct schema_codec_plan *plan, const struct schema_step *steps, size_t tag,
           uint8_t kind, const uint8_t *at, const uint8_t *end, uint8_t *whole) {
    if (__builtin_expect(kind == SCHEMA_SHORT_VARINT64, 1))
        return take_short_varint(at, end, whole + steps[tag].offset, sizeof(uint64_t));
    if (__builtin_expect(kind == SCHEMA_SHORT_VARINT32, 1))
        return take_short_varint(at, end, whole + steps[tag].offset, sizeof(uint32_t));
    if (__builtin_expect(kind == SCHEMA_SHORT_FIXED64, 1))
        return take_short_fixed(at, end, whole + steps[tag].offset, sizeof(uint64_t));
    if (kind == SCHEMA_SHORT_NONE)
        return NULL;
    return take_short_other(plan->by_number[tag >> 3], at, end, whole);
}

/* A message's leading records cost no fuel while they have a `free_kind` and rising numbers. Returns the
 * end of those records. The input must not be empty. */
static inline __attribute__((always_inline)) const uint8_t *
take_free_records(const struct schema_codec_plan *plan, const uint8_t *at, const uint8_t *end,
                  uint8_t *whole) {
    const struct schema_step *steps = plan->steps;
    const uint8_t *last = end - 1;
    for (size_t least_tag = 0; at < last;) {
        const size_t tag = *at;
        if (tag >= 128 || steps[tag].free_kind == SCHEMA_SHORT_NONE || tag < least_tag)
            break;
        const uint8_t *next =
            take_short(plan, steps, tag, steps[tag].free_kind, at + 1, end, whole);
        if (next == NULL)
            break;
        at = next;
        least_tag = tag + 1;
    }
    return at;
}

/* Decodes records of short fields in any order, pays for them, and returns their end. */
static inline __attribute__((always_inline)) const uint8_t *
take_short_records(const struct schema_codec_plan *plan, const uint8_t *at, const uint8_t *end,
                   uint8_t *whole, const struct decoding *d) {
    const struct schema_step *steps = plan->steps;
    const uint8_t *last = end - 1;
    uint64_t count = 0;
    for (; at < last; count++) {
        const uint8_t *next;
        size_t tag = *at;
        if (__builtin_expect(tag < 128, 1)) {
            next = take_short(plan, steps, tag, steps[tag].kind, at + 1, end, whole);
        } else {
            tag += ((size_t)at[1] << 7) - 128;
            if (at[1] >= 128 || tag >> 3 >= plan->number_count || at + 1 == last)
                break;
            next = take_short(plan, steps, tag, steps[tag].kind, at + 2, end, whole);
        }
        if (next == NULL)
            break;
        at = next;
    }
    charge_records(d, count);
    return at;
}

static bool decode_rest(const struct schema_message *message, const uint8_t *at, const uint8_t *end,
                        uint8_t *to, struct decoding *d);

/* `decode` for the loops over lists. */
/* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_SPAN_DEPTH_MAX */
static inline __attribute__((always_inline)) bool
decode_inline(const struct schema_message *message, struct bytes in, uint8_t *to,
              struct decoding *d) {
    if (in.at == in.end)
        return true;
    const uint8_t *at = take_free_records(message->plan, in.at, in.end, to);
    if (at != in.end)
        at = take_short_records(message->plan, at, in.end, to, d);
    return at == in.end || decode_rest(message, at, in.end, to, d);
}

/* ---- spans that are one value ---- */

static void *allocate(const struct schema_message *message, const struct schema_field *field,
                      uint64_t length_bytes, uint64_t *ret_address, struct decoding *d) {
    void *memory =
        d->memory != NULL ? d->memory->alloc(d->memory->user, length_bytes, ret_address) : NULL;
    if (memory == NULL)
        (void)bytes_say(d->error, "%s.%s needs too much memory", message->name, field->name);
    return memory;
}

static bool descend(const struct schema_message *message, const struct schema_field *field,
                    struct decoding *d) {
    return ++d->depth <= SCHEMA_SPAN_DEPTH_MAX ||
           bytes_say(d->error, "%s.%s is nested more than %d deep", message->name, field->name,
                     SCHEMA_SPAN_DEPTH_MAX);
}

/* A message that comes twice is merged. */
/* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_SPAN_DEPTH_MAX */
static bool take_boxed(const struct schema_message *message, const struct schema_field *field,
                       struct bytes bytes, uint8_t *to, struct decoding *d) {
    const struct schema_message *held = field->element->message;
    struct schema_span span;
    memcpy(&span, to, sizeof span);
    if (!descend(message, field, d))
        return false;
    uint8_t *value = span.count == 0 ? allocate(message, field, held->bytes, &span.address, d)
                                     : d->memory->at(d->memory->user, span.address, held->bytes);
    if (value == NULL || !decode(held, bytes, value, d))
        return false;
    d->depth--;
    span.count = 1;
    memcpy(to, &span, sizeof span);
    return true;
}

/* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_SPAN_DEPTH_MAX */
static bool take_span(const struct schema_message *message, const struct schema_field *field,
                      struct bytes bytes, uint8_t *to, struct decoding *d) {
    if (field->span == SCHEMA_SPAN_MESSAGE)
        return take_boxed(message, field, bytes, to, d);
    bool text = field->span == SCHEMA_SPAN_TEXT;
    size_t length_bytes = (size_t)(bytes.end - bytes.at);
    struct schema_span span = {0, length_bytes};
    if (field->limit != 0 && length_bytes > field->limit)
        return bytes_say(d->error, "%s.%s has %zu bytes, more than %u", message->name, field->name,
                         length_bytes, field->limit);
    if (length_bytes > 0) {
        uint8_t *value = allocate(message, field, length_bytes + text, &span.address, d);
        if (value == NULL)
            return false;
        if (text && !utf8_is_valid(bytes.at, length_bytes))
            return bytes_say(d->error, "%s.%s is not UTF-8", message->name, field->name);
        memcpy(value, bytes.at, length_bytes);
    }
    memcpy(to, &span, sizeof span);
    return true;
}

/* ---- fields ---- */

static bool take_one(const struct schema_message *message, const struct schema_field *field,
                     struct bytes *in, uint8_t *whole, uint8_t *to, struct decoding *d) {
    if (field->coding != SCHEMA_DELIMITED)
        return take_scalar(field, in, to) || malformed(message, d);
    struct bytes bytes;
    if (!take_delimited(in, &bytes))
        return malformed(message, d);
    if (field->kind == SCHEMA_SPAN) /* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_SPAN_DEPTH_MAX */
        return take_span(message, field, bytes, to, d);
    if (field->kind == SCHEMA_MESSAGE) /* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_DEPTH_MAX */
        return decode(field->message, bytes, to, d);
    size_t length_bytes = (size_t)(bytes.end - bytes.at);
    if (length_bytes > field->max_bytes)
        return bytes_say(d->error, "%s.%s has %zu bytes, more than %u", message->name, field->name,
                         length_bytes, field->max_bytes);
    if (field->kind == SCHEMA_TEXT && !bytes_are_text(bytes.at, length_bytes))
        return bytes_say(d->error, "%s.%s is not UTF-8, or has a zero in it", message->name,
                         field->name);
    uint32_t length = (uint32_t)length_bytes, earlier = UINT32_MAX;
    if (field->length_offset != SCHEMA_NOWHERE) {
        memcpy(&earlier, whole + field->length_offset, sizeof earlier);
        memcpy(whole + field->length_offset, &length, sizeof length);
    }
    memcpy(to, bytes.at, length_bytes);
    if (earlier > length) /* otherwise the rest is still zero */
        memset(to + length_bytes, 0, field->value_bytes - length_bytes);
    return true;
}

/* One more of a repeated field. */
static bool take_next(const struct schema_message *message, const struct schema_field *field,
                      struct bytes *in, uint8_t *whole, struct decoding *d) {
    uint32_t count;
    memcpy(&count, whole + field->count_offset, sizeof count);
    if (count == field->max_count)
        return bytes_say(d->error, "%s.%s has more than %u", message->name, field->name,
                         field->max_count);
    uint8_t *to = whole + field->offset + (size_t)count * field->value_bytes;
    if (!take_one(message, field, in, whole, to, d)) /* NOLINT(misc-no-recursion) */
        return false;
    count++;
    memcpy(whole + field->count_offset, &count, sizeof count);
    return true;
}

#define NO_TAG UINT32_MAX

/* The tag of a repeated message or string, if it has one byte; otherwise NO_TAG. */
static uint32_t delimited_tag(const struct schema_field *field) {
    if (field->number == 0 || field->number >= SCHEMA_ONE_BYTE_NUMBERS ||
        field->coding != SCHEMA_DELIMITED)
        return NO_TAG;
    return field->number << 3 | WIRE_DELIMITED;
}

/* Whether the input starts with a whole record that has this tag and a one-byte length. The elements of
 * a list usually follow each other in this form. */
static inline bool is_short_record(const uint8_t *at, const uint8_t *end, uint32_t tag) {
    return end - at >= 2 && at[0] == tag && at[1] < 128 && at[1] <= end - at - 2;
}

/* Decodes the short records that continue a bounded list of messages. */
/* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_DEPTH_MAX */
__attribute__((noinline)) static bool take_more_bounded(const struct schema_field *field,
                                                        struct bytes *in, uint8_t *whole,
                                                        struct decoding *d) {
    const uint32_t tag = delimited_tag(field);
    const uint8_t *at = in->at, *end = in->end;
    uint32_t count;
    memcpy(&count, whole + field->count_offset, sizeof count);
    while (count < field->max_count && is_short_record(at, end, tag)) {
        const struct bytes record = {at + 2, at + 2 + at[1]};
        charge_records(d, 1);
        if (!decode_inline(field->message, record,
                           whole + field->offset + (size_t)count * field->value_bytes, d))
            return false;
        count++;
        memcpy(whole + field->count_offset, &count, sizeof count);
        at = record.end;
    }
    in->at = at;
    return true;
}

/* ---- lists and maps ---- */

/* A span while its list is filled. The array is allocated once, at the list's first element. */
struct filling {
    uint64_t address;
    uint32_t count, free_count;
};
static_assert(sizeof(struct filling) == sizeof(struct schema_span), "a full list is its span");

static bool is_packed(const struct schema_field *element, uint32_t wire) {
    return wire == WIRE_DELIMITED && element->coding != SCHEMA_DELIMITED;
}

/* Skips one record of a list, and returns the number of its elements. */
static uint64_t count_record(const struct schema_field *element, uint32_t wire, struct bytes *in) {
    struct bytes packed;
    if (!is_packed(element, wire)) {
        if (!skip(in, wire))
            in->at = in->end; /* decoding reports it */
        return wire == wire_of(element);
    }
    if (!take_delimited(in, &packed)) {
        in->at = in->end;
        return 0;
    }
    if (element->coding == SCHEMA_FIXED)
        return (uint64_t)(packed.end - packed.at) / element->value_bytes;
    uint64_t count = 0;
    for (; packed.at < packed.end; packed.at++)
        count += *packed.at < 0x80;
    return count;
}

/* The elements of a list from the current record to the end of its message. */
static uint64_t count_elements(const struct schema_field *field, uint32_t wire, struct bytes in,
                               const struct schema_memory *memory) {
    uint64_t count = count_record(field->element, wire, &in), records = 1, tag;

    const uint32_t usual_tag = delimited_tag(field->element);
    while (is_short_record(in.at, in.end, usual_tag)) {
        in.at += 2 + in.at[1];
        count++;
        records++;
    }
    for (; in.at < in.end && varint_take(&in, &tag); records++)
        if (tag >> 3 == field->number)
            count += count_record(field->element, tag & 7, &in);
        else if (!skip(&in, tag & 7))
            break;
    if (memory != NULL && memory->charge != NULL)
        memory->charge(memory->user, RECORD_FUEL * (records + count));
    return count;
}

/* The list has elements already if its message comes twice. */
static bool reserve(const struct schema_message *message, const struct schema_field *field,
                    uint64_t more, struct filling *list, struct decoding *d) {
    uint64_t stride_bytes = field->element->value_bytes, before = list->address;
    uint32_t limit = field->limit != 0 ? field->limit : UINT32_MAX;
    if (more == 0)
        return malformed(message, d);
    if (list->count + more > limit)
        return bytes_say(d->error, "%s.%s has more than %u", message->name, field->name, limit);
    uint8_t *array =
        allocate(message, field, (list->count + more) * stride_bytes, &list->address, d);
    if (array != NULL && list->count > 0)
        memcpy(array, d->memory->at(d->memory->user, before, list->count * stride_bytes),
               list->count * stride_bytes);
    list->free_count = (uint32_t)more;
    return array != NULL;
}

/* Sorts a full map. An entry's message is always present, as in protobuf. */
static bool finish_map(const struct schema_message *message, const struct schema_field *field,
                       struct filling *list, struct decoding *d) {
    const struct schema_message *entry = field->element->message;
    const struct schema_field *value = &entry->fields[entry->by_number[1]];
    const uint32_t *order;
    size_t stride_bytes = entry->bytes;
    uint8_t *entries = d->memory->at(d->memory->user, list->address, list->count * stride_bytes);
    for (uint32_t i = 0; value->kind == SCHEMA_MESSAGE && i < list->count; i++)
        entries[i * stride_bytes + value->has_offset] = 1;
    list->count = schema_map_order(field, entries, list->count, d->memory, &order, d->error);
    if (list->count == UINT32_MAX || order == NULL)
        return list->count != UINT32_MAX;
    uint8_t *sorted = allocate(message, field, list->count * stride_bytes, &list->address, d);
    for (uint32_t i = 0; sorted != NULL && i < list->count; i++)
        memcpy(sorted + i * stride_bytes, entries + order[i] * stride_bytes, stride_bytes);
    return sorted != NULL;
}

/* Decodes the short records that continue a list of messages. The caller has descended into the list. */
/* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_SPAN_DEPTH_MAX */
__attribute__((noinline)) static bool take_more_messages(const struct schema_field *field,
                                                         struct bytes *in, struct filling *list,
                                                         uint8_t *to, struct decoding *d) {
    const struct schema_message *type = field->element->message;
    const struct schema_memory *memory = d->memory;
    const uint32_t tag = delimited_tag(field->element), stride_bytes = field->element->value_bytes;
    const uint8_t *at = in->at, *end = in->end;
    while (list->free_count > 0 && is_short_record(at, end, tag)) {
        const struct bytes record = {at + 2, at + 2 + at[1]};
        memcpy(to, list, sizeof *list);
        if (d->depth > 1) /* the message that holds the list is in a span too */
            charge_records(d, 1);
        const uint64_t address = list->address + (uint64_t)list->count * stride_bytes;
        list->count++;
        list->free_count--;
        if (!decode_inline(type, record, memory->at(memory->user, address, stride_bytes), d))
            return false;
        at = record.end;
    }
    in->at = at;
    return true;
}

/* One record of a list or map: an element, or several that are packed. */
/* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_SPAN_DEPTH_MAX */
static bool take_elements(const struct schema_message *message, const struct schema_field *field,
                          uint32_t wire, struct bytes *in, uint8_t *to, struct decoding *d) {
    const struct schema_field *element = field->element;
    const struct bytes rest = *in;
    struct bytes packed = {0}, *from = is_packed(element, wire) ? &packed : in;
    struct filling list;
    if (d->memory == NULL)
        return bytes_say(d->error, "%s.%s needs too much memory", message->name, field->name);
    if (from == in && wire != wire_of(element))
        return skip(in, wire) || malformed(message, d);
    if (from == &packed && !take_delimited(in, &packed))
        return malformed(message, d);
    if (from == &packed && packed.at == packed.end)
        return true;
    memcpy(&list, to, sizeof list);
    if (!descend(message, field, d) ||
        (list.free_count == 0 &&
         !reserve(message, field, count_elements(field, wire, rest, d->memory), &list, d)))
        return false;
    do {
        if (list.free_count-- == 0)
            return malformed(message, d);
        uint64_t address = list.address + (uint64_t)list.count++ * element->value_bytes;
        uint8_t *value = d->memory->at(d->memory->user, address, element->value_bytes);
        if (!take_one(message, element, from, value, value, d))
            return false;
    } while (packed.at < packed.end);
    if (element->kind == SCHEMA_MESSAGE && !take_more_messages(field, in, &list, to, d))
        return false;
    d->depth--;
    if (field->span == SCHEMA_SPAN_MAP && list.free_count == 0 &&
        !finish_map(message, field, &list, d))
        return false;
    memcpy(to, &list, sizeof list);
    return true;
}

/* ---- messages ---- */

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
                       uint32_t wire, struct bytes *in, uint8_t *whole, struct decoding *d) {
    struct bytes packed;
    if (field->span == SCHEMA_SPAN_LIST || field->span == SCHEMA_SPAN_MAP)
        return take_elements(message, field, wire, in, whole + field->offset, d); /* NOLINT */
    if (field->max_count > 0 && wire == WIRE_DELIMITED && field->coding != SCHEMA_DELIMITED) {
        if (!take_delimited(in, &packed))
            return malformed(message, d);
        while (packed.at < packed.end)
            if (!take_next(message, field, &packed, whole, d))
                return false;
        return true;
    }
    if (wire != wire_of(field))
        return skip(in, wire) || malformed(message, d);
    if (field->max_count > 0) /* NOLINTNEXTLINE(misc-no-recursion) */
        return take_next(message, field, in, whole, d) &&
               (field->kind != SCHEMA_MESSAGE || take_more_bounded(field, in, whole, d));
    if (field->has_offset != SCHEMA_NOWHERE)
        whole[field->has_offset] = 1;
    if (field->choice != 0) {
        charge_in_span(d, message->field_count);
        clear_others(message, field, whole);
    }
    /* NOLINTNEXTLINE(misc-no-recursion) */
    return take_one(message, field, in, whole, whole + field->offset, d);
}

static const struct schema_field *find_field(const struct schema_message *message,
                                             uint64_t number) {
    if (number < message->plan->number_count)
        return message->plan->by_number[number];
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

/* Decodes any one record. Returns its end, or NULL after an error. */
/* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_SPAN_DEPTH_MAX */
static const uint8_t *take_record(const struct schema_message *message, struct bytes in,
                                  uint8_t *to, struct decoding *d) {
    uint64_t tag;
    if (!varint_take(&in, &tag) || tag >> 3 == 0 || tag >> 3 > UINT32_MAX >> 3) {
        (void)malformed(message, d);
        return NULL;
    }
    const struct schema_field *field = find_field(message, tag >> 3);
    const uint32_t wire = tag & 7;
    charge_records(d, 1);
    const bool taken = field != NULL ? take_field(message, field, wire, &in, to, d)
                                     : skip(&in, wire) || malformed(message, d);
    return taken ? in.at : NULL;
}

/* Decodes the rest of a message, from a record that is not short. */
/* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_SPAN_DEPTH_MAX */
__attribute__((noinline)) static bool decode_rest(const struct schema_message *message,
                                                  const uint8_t *at, const uint8_t *end,
                                                  uint8_t *to, struct decoding *d) {
    while (at != end) {
        at = take_record(message, (struct bytes){at, end}, to, d);
        if (at == NULL)
            return false;
        at = take_short_records(message->plan, at, end, to, d);
    }
    return true;
}

/* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_SPAN_DEPTH_MAX */
static bool decode(const struct schema_message *message, struct bytes in, uint8_t *to,
                   struct decoding *d) {
    return decode_inline(message, in, to, d);
}

bool schema_decode(const struct schema_message *message, const uint8_t *bytes, size_t length_bytes,
                   void *ret_struct, char ret_error[SCHEMA_ERROR_BYTES]) {
    return schema_decode_spans(message, bytes, length_bytes, ret_struct, NULL, ret_error);
}

bool schema_decode_spans(const struct schema_message *message, const uint8_t *bytes,
                         size_t length_bytes, void *ret_struct, const struct schema_memory *memory,
                         char ret_error[SCHEMA_ERROR_BYTES]) {
    return decode(message, (struct bytes){bytes, bytes + length_bytes}, ret_struct,
                  &(struct decoding){ret_error, memory, 0});
}

bool schema_decode_value(const struct schema_message *message, const struct schema_field *field,
                         const uint8_t *bytes, size_t length_bytes, struct schema_span *ret_span,
                         const struct schema_memory *memory, char ret_error[SCHEMA_ERROR_BYTES]) {
    struct decoding d = {ret_error, memory, 0};
    struct bytes in = {bytes, bytes + length_bytes};
    *ret_span = (struct schema_span){0};
    if (field->span != SCHEMA_SPAN_LIST && field->span != SCHEMA_SPAN_MAP)
        return take_span(message, field, in, (uint8_t *)ret_span, &d);
    for (uint64_t tag; in.at < in.end;) {
        if (!varint_take(&in, &tag) || tag >> 3 != field->number)
            return malformed(message, &d);
        if (!take_elements(message, field, tag & 7, &in, (uint8_t *)ret_span, &d))
            return false;
    }
    return true;
}
