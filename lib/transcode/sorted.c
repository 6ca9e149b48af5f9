#include "transcode/sorted.h"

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

/* Sorts in place. Returns false without memory. */
/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX */
static bool sort_maps(const struct plan *plan, const struct plan_type *type, struct bytes message,
                      unsigned depth) {
    if (!type || depth > DEPTH_MAX)
        return true;
    if (type->kind == PLAN_ANY)
        return sort_maps(plan, type_within(plan, message), pb_bytes(pb_last(message, 2)),
                         depth + 1);

    struct pb_reader in = {.rest = message};
    struct bytes run = {message.at, message.at}; /* consecutive values of one field */
    for (bool more = pb_next(&in); more; run.at = run.end) {
        const uint32_t number = in.number;
        const ProtobufCFieldDescriptor *shape =
            protobuf_c_message_descriptor_get_field(&type->shape, number);
        const struct plan_field *field = shape ? &type->fields[shape - type->shape.fields] : NULL;
        size_t count = 0;
        for (; more && in.number == number; more = pb_next(&in), count++) {
            run.end = in.rest.at;
            if (field && in.wire_type == PB_DELIMITED &&
                !sort_maps(plan, field->type, pb_bytes(in.value), depth + 1))
                return false;
        }
        if (field && field->is_map && count > 1 && !sort_entries(run, count))
            return false;
    }
    return true;
}

uint8_t *transcode_sorted(const ProtobufCMessageDescriptor *type, const uint8_t *bytes,
                          size_t length_bytes) {
    const struct plan *plan = plan_of(type);
    uint8_t *copy = plan ? malloc(length_bytes + 1) : NULL;
    if (copy &&
        sort_maps(plan, plan->types, bytes_of(memcpy(copy, bytes, length_bytes), length_bytes), 0))
        return copy;
    free(copy);
    return NULL;
}
