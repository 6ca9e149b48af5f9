#include <stdlib.h>
#include <string.h>

#include "transcode/to_json.h"

struct entry {
    struct pb_value message, key;
    size_t place;
    bool is_last; /* with this key */
};

static int compare_keys(const struct entry *a, const struct entry *b) {
    if (a->key.bits != b->key.bits)
        return a->key.bits < b->key.bits ? -1 : 1;
    return a->key.data && b->key.data ? memcmp(a->key.data, b->key.data, a->key.bits) : 0;
}

static int by_key(const void *a, const void *b) {
    const struct entry *x = a, *y = b;
    int order = compare_keys(x, y);
    return order ? order : (x->place > y->place) - (x->place < y->place);
}

static int by_place(const void *a, const void *b) {
    const struct entry *x = a, *y = b;
    return (x->place > y->place) - (x->place < y->place);
}

static bool has_64_bit_keys(const struct plan_type *entry) {
    const ProtobufCType type = entry->shape.fields[0].type;
    return type == PROTOBUF_C_TYPE_INT64 || type == PROTOBUF_C_TYPE_SINT64 ||
           type == PROTOBUF_C_TYPE_UINT64 || entry->fields[0].wire_type == PB_FIXED64;
}

static struct entry *read_entries(const struct plan_type *entry, struct pb_reader in,
                                  size_t count) {
    struct entry *entries = reallocarray(NULL, count + 1, sizeof *entries);
    for (size_t i = 0; entries && i < count; i++, (void)pb_next(&in)) {
        entries[i] = (struct entry){in.value, pb_find(in.value, 1).value, i, true};
        if (!has_64_bit_keys(entry))
            entries[i].key.bits &= UINT32_MAX;
    }
    if (!entries || count < 2)
        return entries;
    qsort(entries, count, sizeof *entries, by_key);
    for (size_t i = 0; i + 1 < count; i++)
        entries[i].is_last = compare_keys(&entries[i], &entries[i + 1]) != 0;
    qsort(entries, count, sizeof *entries, by_place);
    return entries;
}

/* A key is a string, whatever its type. */
static void give_key(struct give *g, const struct plan_type *entry, struct pb_reader *in) {
    bool quoted =
        entry->fields[0].wire_type == PB_DELIMITED || (has_64_bit_keys(entry) && !g->bare_integers);
    if (!quoted)
        buffer_add_text(&g->out, "\"");
    give_field(g, entry, 0, in);
    if (!quoted)
        buffer_add_text(&g->out, "\"");
}

void give_map(struct give *g, const struct plan_type *entry, uint32_t number,
              struct pb_reader *in) {
    const struct pb_reader first = *in;
    size_t count = 0;
    for (bool more = in->number != 0; more && in->number == number; more = pb_next(in))
        count++;
    struct entry *entries = read_entries(entry, first, count);
    g->out.failed |= !entries;
    const char *between = "{";
    for (size_t i = 0; i < count && !g->out.failed; i++) {
        if (!entries[i].is_last)
            continue;
        buffer_add_text(&g->out, between);
        struct pb_reader fields = {.rest = pb_bytes(entries[i].message)};
        (void)pb_next(&fields);
        give_key(g, entry, &fields);
        buffer_add_text(&g->out, ":");
        give_field(g, entry, 1, &fields);
        between = ",";
    }
    buffer_add_text(&g->out, *between == '{' ? "{}" : "}");
    free(entries);
}
