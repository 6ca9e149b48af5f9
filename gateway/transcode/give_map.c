#include <stdlib.h>
#include <string.h>

#include "gateway/transcode/give.h"

/* An entry and its key's bytes, so that all types of keys are sorted alike. */
struct entry {
    const ProtobufCMessage *message;
    const uint8_t *key;
    size_t key_bytes, place;
    bool is_last; /* with this key */
};

static int compare_keys(const struct entry *a, const struct entry *b) {
    size_t common = a->key_bytes < b->key_bytes ? a->key_bytes : b->key_bytes;
    int order = common ? memcmp(a->key, b->key, common) : 0;
    return order ? order : (a->key_bytes > b->key_bytes) - (a->key_bytes < b->key_bytes);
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

static struct entry *sort_entries(const ProtobufCMessage *const *messages, size_t count) {
    struct entry *entries = calloc(count + 1, sizeof *entries);
    for (size_t i = 0; entries && i < count; i++) {
        const void *key = plan_member(messages[i], 0);
        const ProtobufCBinaryData *text = key;
        entries[i] = plan_type_of(messages[i])->fields[0].is_text
                         ? (struct entry){messages[i], text->data, text->len, i, true}
                         : (struct entry){messages[i], key,
                                          plan_value_bytes(messages[i]->descriptor->fields[0].type),
                                          i, true};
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
static void give_key(struct give *g, const ProtobufCMessage *entry) {
    const ProtobufCFieldDescriptor *f = &entry->descriptor->fields[0];
    bool quoted =
        f->type == PROTOBUF_C_TYPE_BYTES || (plan_value_bytes(f->type) == 8 && !g->bare_integers);
    if (!quoted)
        json_write_text(&g->out, "\"");
    give_field(g, entry, 0);
    if (!quoted)
        json_write_text(&g->out, "\"");
}

void give_map(struct give *g, const ProtobufCMessage *message, unsigned index) {
    const ProtobufCFieldDescriptor *f = &message->descriptor->fields[index];
    size_t count = *(const size_t *)((const uint8_t *)message + f->quantifier_offset);
    struct entry *entries =
        sort_entries(*(const ProtobufCMessage *const *const *)plan_member(message, index), count);
    g->out.failed |= !entries;
    const char *between = "{";
    for (size_t i = 0; i < count && !g->out.failed; i++) {
        if (!entries[i].is_last)
            continue;
        json_write_text(&g->out, between);
        give_key(g, entries[i].message);
        json_write_text(&g->out, ":");
        give_field(g, entries[i].message, 1);
        between = ",";
    }
    json_write_text(&g->out, *between == '{' ? "{}" : "}");
    free(entries);
}
