#include "runtime/tables/packed_leaf.h"

#include <assert.h>
#include <string.h>

#define RUN_MAX UINT8_MAX

/* ---- keys ---- */

static bool has_zero_byte(uint64_t word) {
    return ((word - UINT64_C(0x0101010101010101)) & ~word & UINT64_C(0x8080808080808080)) != 0;
}

/* A longer run must sort first, because the other key has a nonzero byte where it continues. */
static uint8_t *put_zeros(uint8_t *to, uint32_t count) {
    for (uint32_t run; count > 0; count -= run) {
        run = count < RUN_MAX ? count : RUN_MAX;
        *to++ = 0;
        *to++ = (uint8_t)(RUN_MAX - run);
    }
    return to;
}

void runtime_packed_key(const struct btree *btree, const uint64_t *key,
                        struct packed_key *ret_key) {
    uint8_t *to = ret_key->bytes;
    uint32_t zeros = 0;
    for (const uint64_t *end = key + btree->key_words; key < end; key++) {
        uint64_t word = __builtin_bswap64(*key); /* its first byte is now the lowest */
        if (zeros == 0 && !has_zero_byte(word)) {
            to = mempcpy(to, &word, sizeof word);
            continue;
        }
        uint32_t left = sizeof word;
        for (; word != 0; word >>= 8, left--) {
            if ((uint8_t)word == 0) {
                zeros++;
                continue;
            }
            to = put_zeros(to, zeros);
            zeros = 0;
            *to++ = (uint8_t)word;
        }
        zeros += left;
    }
    ret_key->length_bytes = (uint32_t)(to - ret_key->bytes);
}

static void unpack(const uint8_t *from, const uint8_t *end, uint32_t words, uint64_t *ret_key) {
    uint8_t *to = memset(ret_key, 0, words * sizeof ret_key[0]);
    while (from < end) {
        uint64_t word = 0;
        if (from + sizeof word <= end)
            memcpy(&word, from, sizeof word);
        if (!has_zero_byte(word)) {
            to = mempcpy(to, &word, sizeof word);
            from += sizeof word;
            continue;
        }
        while (from < end && *from != 0)
            *to++ = *from++;
        for (; from < end && *from == 0; from += 2)
            to += RUN_MAX - from[1];
    }
    for (uint32_t i = 0; i < words; i++)
        ret_key[i] = __builtin_bswap64(ret_key[i]);
}

/* ---- leaves ---- */

static uint8_t *keys_of(struct node *leaf) {
    return (uint8_t *)(leaf + 1);
}

static uint16_t *end_at(const struct btree *btree, struct node *leaf, uint32_t place) {
    return (uint16_t *)(void *)((uint8_t *)leaf + btree->node_bytes) - 1 - place;
}

/* `place` may be the leaf's count. */
static uint32_t start_of(const struct btree *btree, struct node *leaf, uint32_t place) {
    return place == 0 ? 0 : *end_at(btree, leaf, place - 1);
}

/* What the first `count` keys take. */
static uint32_t first_bytes(const struct btree *btree, struct node *leaf, uint32_t count) {
    return start_of(btree, leaf, count) + count * PACKED_END_BYTES;
}

uint32_t runtime_packed_used_bytes(const struct btree *btree, struct node *leaf) {
    return first_bytes(btree, leaf, leaf->count);
}

bool runtime_packed_find(const struct btree *btree, struct node *leaf, const struct packed_key *key,
                         uint32_t *ret_place) {
    uint32_t low = 0, high = leaf->count;
    bool found = false;
    while (low < high) {
        const uint32_t middle = (low + high) / 2, start = start_of(btree, leaf, middle);
        const uint32_t length_bytes = *end_at(btree, leaf, middle) - start;
        int order = memcmp(keys_of(leaf) + start, key->bytes,
                           length_bytes < key->length_bytes ? length_bytes : key->length_bytes);
        if (order == 0)
            order = (int)length_bytes - (int)key->length_bytes;
        found |= order == 0;
        if (order < 0)
            low = middle + 1;
        else
            high = middle;
    }
    *ret_place = low;
    return found;
}

const void *runtime_packed_read(const struct btree *btree, struct node *leaf, uint32_t place,
                                uint64_t *ret_key) {
    const uint16_t *end = end_at(btree, leaf, place);
    unpack(keys_of(leaf) + start_of(btree, leaf, place), keys_of(leaf) + *end, btree->key_words,
           ret_key);
    return end; /* the key itself can be empty */
}

/* Inserts the bytes of `count` keys, and returns their start. The caller sets their ends. */
static uint32_t insert(const struct btree *btree, struct node *leaf, uint32_t place, uint32_t count,
                       const uint8_t *bytes, uint32_t length_bytes) {
    const uint32_t start = start_of(btree, leaf, place), end = start_of(btree, leaf, leaf->count);
    assert(end + length_bytes + (leaf->count + count) * PACKED_END_BYTES <=
           runtime_packed_room_bytes(btree));
    memmove(keys_of(leaf) + start + length_bytes, keys_of(leaf) + start, end - start);
    memcpy(keys_of(leaf) + start, bytes, length_bytes);
    for (uint32_t i = leaf->count; i-- > place;)
        *end_at(btree, leaf, i + count) = (uint16_t)(*end_at(btree, leaf, i) + length_bytes);
    leaf->count = (uint16_t)(leaf->count + count);
    return start;
}

void runtime_packed_put(const struct btree *btree, struct node *leaf, uint32_t place,
                        const struct packed_key *key) {
    const uint32_t start = insert(btree, leaf, place, 1, key->bytes, key->length_bytes);
    *end_at(btree, leaf, place) = (uint16_t)(start + key->length_bytes);
}

void runtime_packed_drop(const struct btree *btree, struct node *leaf, uint32_t place,
                         uint32_t count) {
    const uint32_t start = start_of(btree, leaf, place), end = start_of(btree, leaf, place + count);
    memmove(keys_of(leaf) + start, keys_of(leaf) + end, start_of(btree, leaf, leaf->count) - end);
    leaf->count = (uint16_t)(leaf->count - count);
    for (uint32_t i = place; i < leaf->count; i++)
        *end_at(btree, leaf, i) = (uint16_t)(*end_at(btree, leaf, i + count) - (end - start));
}

/* Moves `count` keys, from `first` on, to a place in another leaf. */
static void move(const struct btree *btree, struct node *to, uint32_t place, struct node *from,
                 uint32_t first, uint32_t count) {
    const uint32_t old_start = start_of(btree, from, first);
    const uint32_t start = insert(btree, to, place, count, keys_of(from) + old_start,
                                  start_of(btree, from, first + count) - old_start);
    for (uint32_t i = 0; i < count; i++)
        *end_at(btree, to, place + i) =
            (uint16_t)(*end_at(btree, from, first + i) - old_start + start);
    runtime_packed_drop(btree, from, first, count);
}

bool runtime_packed_merge(const struct btree *btree, struct node *left, struct node *right) {
    if (runtime_packed_used_bytes(btree, left) + runtime_packed_used_bytes(btree, right) >
        runtime_packed_room_bytes(btree))
        return false;
    move(btree, left, left->count, right, 0, right->count);
    return true;
}

void runtime_packed_balance(const struct btree *btree, struct node *left, struct node *right) {
    const uint32_t left_bytes = runtime_packed_used_bytes(btree, left);
    const uint32_t half_bytes = (left_bytes + runtime_packed_used_bytes(btree, right)) / 2;
    uint32_t count = 0;
    if (left_bytes > half_bytes) {
        while (first_bytes(btree, left, count) < half_bytes)
            count++;
        move(btree, right, 0, left, count, left->count - count);
    } else {
        while (left_bytes + first_bytes(btree, right, count + 1) <= half_bytes)
            count++;
        move(btree, left, left->count, right, 0, count);
    }
}
