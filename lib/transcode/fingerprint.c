#include "transcode/fingerprint.h"

#include <stdlib.h>
#include <string.h>

#include "transcode/unpack.h"

/* The contents of an Any are not validated. A Struct takes three messages for each level. */
#define DEPTH_MAX (3 * UNPACK_DEPTH_MAX)

struct entry {
    struct bytes encoded; /* with its tag */
    struct pb_value key;
};

/* Entries with equal keys keep their order, because the last one counts. */
static int compare_entries(const void *one, const void *other) {
    const struct entry *a = one, *b = other;
    if (a->key.bits != b->key.bits)
        return a->key.bits < b->key.bits ? -1 : 1;
    const int order =
        a->key.data && b->key.data ? memcmp(a->key.data, b->key.data, a->key.bits) : 0;
    return order ? order : (a->encoded.at > b->encoded.at) - (a->encoded.at < b->encoded.at);
}

/* `map` holds `count` entries, and nothing else. */
static bool sort_entries(struct bytes map, size_t count) {
    uint8_t *to = (uint8_t *)(uintptr_t)map.at, *copy = malloc(pb_length(map));
    struct entry *entries = copy ? calloc(count, sizeof *entries) : NULL;
    if (!entries) {
        free(copy);
        return false;
    }

    struct pb_reader in = {.rest = bytes_of(memcpy(copy, map.at, pb_length(map)), pb_length(map))};
    for (size_t i = 0; i < count; i++) {
        const uint8_t *start = in.rest.at;
        (void)pb_next(&in);
        entries[i] = (struct entry){{start, in.rest.at}, pb_last(pb_bytes(in.value), 1)};
    }
    qsort(entries, count, sizeof *entries, compare_entries);
    for (size_t i = 0; i < count; i++)
        to = mempcpy(to, entries[i].encoded.at, pb_length(entries[i].encoded));
    free(entries);
    free(copy);
    return true;
}

static const struct plan_type *type_within(const struct plan *plan, struct bytes any) {
    const struct bytes url = pb_bytes(pb_last(any, 1));
    const char *slash = memrchr(url.at, '/', pb_length(url));
    char *name = slash ? strndup(slash + 1, (size_t)((const char *)url.end - slash - 1)) : NULL;
    const struct plan_type *type = name ? plan_find(plan, name) : NULL;
    free(name);
    return type;
}

static bool is_optional_zero(const ProtobufCFieldDescriptor *shape, struct pb_value value) {
    return shape->label == PROTOBUF_C_LABEL_OPTIONAL && shape->type != PROTOBUF_C_TYPE_MESSAGE &&
           !(shape->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) && value.bits == 0;
}

static uint8_t *move_to(uint8_t *to, struct bytes from) {
    return (uint8_t *)memmove(to, from.at, pb_length(from)) + pb_length(from);
}

/* Rewrites the message in place, and shortens it. Returns false without memory. */
/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX */
static bool normalize(const struct plan *plan, const struct plan_type *type, struct bytes *message,
                      unsigned depth) {
    if (!type || depth > DEPTH_MAX)
        return true;

    const struct plan_type *within = type->kind == PLAN_ANY ? type_within(plan, *message) : NULL;
    uint8_t *to = (uint8_t *)(uintptr_t)message->at;
    struct pb_reader in = {.rest = *message};
    const uint8_t *from = message->at;
    for (bool more = pb_next(&in); more;) {
        const uint32_t number = in.number;
        const ProtobufCFieldDescriptor *shape =
            protobuf_c_message_descriptor_get_field(&type->shape, number);
        const struct plan_field *field = shape ? &type->fields[shape - type->shape.fields] : NULL;
        const struct plan_type *inner = within && number == 2 ? within : field ? field->type : NULL;
        const uint8_t *run = to; /* consecutive values of one field */
        size_t count = 0;
        for (; more && in.number == number; from = in.rest.at, more = pb_next(&in), count++) {
            if (inner && in.wire_type == PB_DELIMITED) {
                struct bytes value = pb_bytes(in.value);
                if (!normalize(plan, inner, &value, depth + 1))
                    return false;
                to += pb_write_varint(to, (uint64_t)number << 3 | PB_DELIMITED);
                to += pb_write_varint(to, pb_length(value));
                to = move_to(to, value);
            } else if (!shape || !is_optional_zero(shape, in.value))
                to = move_to(to, (struct bytes){from, in.rest.at});
        }
        if (field && field->is_map && count > 1 && !sort_entries((struct bytes){run, to}, count))
            return false;
    }
    message->end = move_to(to, (struct bytes){from, message->end});
    return true;
}

uint8_t *transcode_fingerprint(const ProtobufCMessageDescriptor *type, const uint8_t *bytes,
                               size_t *length_bytes) {
    const struct plan *plan = plan_of(type);
    uint8_t *copy = plan ? malloc(*length_bytes + 1) : NULL;
    if (!copy)
        return NULL;

    struct bytes message = bytes_of(memcpy(copy, bytes, *length_bytes), *length_bytes);
    if (!normalize(plan, plan->types, &message, 0)) {
        free(copy);
        return NULL;
    }
    *length_bytes = pb_length(message);
    return copy;
}
