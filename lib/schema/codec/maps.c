/* The canonical order of map entries: by key, and of equal keys only the last. */
#include "schema/codec/bytes.h"
#include "schema/spans.h"

#define COMPARISON_FUEL 4

struct sorting {
    const struct schema_field *key;
    const uint8_t *entries;
    uint32_t stride_bytes;
    const struct schema_memory *memory;
    bool outside; /* a key is not in the memory */
};

static const uint8_t *key_at(const struct sorting *s, uint32_t entry) {
    return s->entries + (size_t)entry * s->stride_bytes + s->key->offset;
}

/* An unsigned number that sorts as the key does. */
static uint64_t number_key(const struct sorting *s, uint32_t entry) {
    const struct schema_field *key = s->key;
    uint64_t value = 0;
    memcpy(&value, key_at(s, entry), key->value_bytes);
    if (key->kind == SCHEMA_BOOL)
        return value != 0;
    bool is_signed = key->kind == SCHEMA_INT32 || key->kind == SCHEMA_INT64;
    return is_signed ? value ^ UINT64_C(1) << (8 * key->value_bytes - 1) : value;
}

static const uint8_t *text_key(struct sorting *s, uint32_t entry, uint32_t *ret_length_bytes) {
    struct schema_span span;
    memcpy(&span, key_at(s, entry), sizeof span);
    uint32_t length_bytes = (uint32_t)span.count;
    const uint8_t *text =
        length_bytes > 0 ? s->memory->at(s->memory->user, span.address, length_bytes) : NULL;
    s->outside |= length_bytes > 0 && text == NULL;
    *ret_length_bytes = text != NULL ? length_bytes : 0;
    return text != NULL ? text : (const uint8_t *)"";
}

static int compare_keys(struct sorting *s, uint32_t a, uint32_t b) {
    if (s->memory->charge != NULL)
        s->memory->charge(s->memory->user, COMPARISON_FUEL);
    if (s->key->kind != SCHEMA_SPAN) {
        uint64_t one = number_key(s, a), other = number_key(s, b);
        return (one > other) - (one < other);
    }
    uint32_t a_bytes, b_bytes;
    const uint8_t *one = text_key(s, a, &a_bytes), *other = text_key(s, b, &b_bytes);
    int order = memcmp(one, other, a_bytes < b_bytes ? a_bytes : b_bytes);
    return order != 0 ? order : (a_bytes > b_bytes) - (a_bytes < b_bytes);
}

/* A stable merge sort. The C library's qsort would make the fuel depend on the node. */
static uint32_t *sort(struct sorting *s, uint32_t *from, uint32_t *to, size_t count) {
    for (size_t width = 1; width < count; width *= 2) {
        for (size_t low = 0; low < count; low += 2 * width) {
            size_t middle = low + width < count ? low + width : count;
            size_t high = middle + width < count ? middle + width : count;
            for (size_t at = low, left = low, right = middle; at < high; at++) {
                bool takes_left = right == high ||
                                  (left < middle && compare_keys(s, from[left], from[right]) <= 0);
                to[at] = takes_left ? from[left++] : from[right++];
            }
        }
        uint32_t *sorted = to;
        to = from;
        from = sorted;
    }
    return from;
}

uint32_t schema_map_order(const struct schema_field *field, const uint8_t *entries, uint32_t count,
                          const struct schema_memory *memory, const uint32_t **ret_order,
                          char ret_error[SCHEMA_ERROR_BYTES]) {
    const struct schema_message *entry = field->element->message;
    struct sorting s = {&entry->fields[entry->by_number[0]], entries, entry->bytes, memory, false};
    uint32_t ascending = 1, kept = count;
    *ret_order = NULL;
    while (ascending < count && compare_keys(&s, ascending - 1, ascending) < 0)
        ascending++;
    if (ascending < count) {
        uint64_t address;
        uint32_t *order = memory->alloc(memory->user, 2 * sizeof *order * count, &address);
        if (order == NULL) {
            (void)bytes_say(ret_error, "the map %s needs too much memory", field->name);
            return UINT32_MAX;
        }
        for (uint32_t i = 0; i < count; i++)
            order[i] = i;
        order = sort(&s, order, order + count, count);
        kept = 0;
        for (uint32_t i = 0; i < count; i++)
            if (i + 1 == count || compare_keys(&s, order[i], order[i + 1]) != 0)
                order[kept++] = order[i];
        *ret_order = order;
    }
    if (s.outside)
        (void)bytes_say(ret_error, "a key of the map %s has an invalid pointer", field->name);
    return s.outside ? UINT32_MAX : kept;
}
