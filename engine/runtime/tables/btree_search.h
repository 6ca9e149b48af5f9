/* btree_search: finds a key's place in a btree, by a descent or by a hint. Private to the btree's own files.
 *
 * A hint remembers where a scan began, or where a key with the same first word was added. Nothing keeps
 * hints up to date, so each use checks the hint against the keys of its leaf.
 *
 * Threads and errors: as runtime/tables/btree.h. */
#ifndef MAROON_RUNTIME_BTREE_SEARCH_H
#define MAROON_RUNTIME_BTREE_SEARCH_H

#include "runtime/tables/btree_nodes.h"
#include "runtime/tables/words.h"

#define CACHE_LINE_BYTES 64

/* Calls function(btree, words, ...), with a constant for the common widths: a value or two, and a row's key. */
#define WITH_KEY_WORDS(btree, function, ...)                     \
    ((btree)->key_words == 2   ? function(btree, 2, __VA_ARGS__) \
     : (btree)->key_words == 3 ? function(btree, 3, __VA_ARGS__) \
     : (btree)->key_words == 4 ? function(btree, 4, __VA_ARGS__) \
                               : function(btree, (btree)->key_words, __VA_ARGS__))

/* ---- descents ---- */

/* How many of the first `count` keys are below this one, or equal to it where `with` is set. */
static inline __attribute__((always_inline)) uint32_t rank_words(const uint64_t *keys,
                                                                 uint32_t words, uint32_t count,
                                                                 const uint64_t *key, bool with) {
    const size_t key_bytes = words * sizeof key[0];
    const uint8_t *before =
        (const uint8_t *)keys - key_bytes; /* the keys up to this one are below */
    for (size_t left = count + 1; left > 1; left -= left / 2) {
        const uint8_t *middle = before + left / 2 * key_bytes;
        const bool is_below = words_below((const void *)middle, key, words, with);
        before = __builtin_expect_with_probability(is_below, true, 0.5) ? middle : before;
    }
    return (uint32_t)((size_t)(before + key_bytes - (const uint8_t *)keys) / key_bytes);
}

/* The same for keys of any length: mostly the first words tell. */
static inline uint32_t rank_long(const uint64_t *keys, uint32_t words, uint32_t count,
                                 const uint64_t *key, bool with) {
    uint32_t low = 0;
    while (low < count) {
        const uint32_t middle = (low + count) / 2;
        if (words_below(keys + (size_t)middle * words, key, words, with))
            low = middle + 1;
        else
            count = middle;
    }
    return low;
}

static inline __attribute__((always_inline)) uint32_t rank(const uint64_t *keys, uint32_t words,
                                                           uint32_t count, const uint64_t *key,
                                                           bool with) {
    return __builtin_constant_p(words) ? rank_words(keys, words, count, key, with)
                                       : rank_long(keys, words, count, key, with);
}

/* Which child of an inner node covers the key. */
static inline __attribute__((always_inline)) uint32_t child_place(struct node *node, uint32_t words,
                                                                  const uint64_t *key) {
    return rank(keys_in(node) + words, words, node->count - 1U, key, true);
}

/* The top two levels stay in the cache. */
static inline bool is_cold(const struct btree *btree, uint32_t level) {
    return level + 2 < btree->level_count;
}

/* A binary search reads from all over a node, so its lines are requested together. */
static inline void fetch_node(const struct btree *btree, uint32_t number) {
    const uint8_t *bytes = (const uint8_t *)node_at(btree, number);
    for (uint32_t at = 0; at < NODE_LEAST_BYTES; at += CACHE_LINE_BYTES)
        __builtin_prefetch(bytes + at);
    if (btree->node_bytes == 2 * NODE_LEAST_BYTES)
        for (uint32_t at = NODE_LEAST_BYTES; at < 2 * NODE_LEAST_BYTES; at += CACHE_LINE_BYTES)
            __builtin_prefetch(bytes + at);
}

/* These fill in the path to where the key is or would be. The second is for packed trees, and returns
 * whether the key is there. */
void runtime_btree_descend(const struct btree *btree, const uint64_t *key, struct btree_path *path);
bool runtime_btree_descend_packed(const struct btree *btree, const uint64_t *key,
                                  struct btree_path *path, struct packed_key *ret_packed);

/* Whether a descent in a plain tree has ended at this key. */
static inline bool is_at(const struct btree *btree, const struct btree_path *path,
                         const uint64_t *key) {
    struct node *leaf = node_at(btree, path->steps[0].node);
    const uint32_t place = path->steps[0].place;
    return place < leaf->count && compare(btree, key_at(btree, leaf, place), key) == 0;
}

/* ---- hints ---- */

static inline uint64_t hint_hash(const uint64_t *key, uint32_t words) {
    uint64_t hash = 0;
    for (uint32_t i = 0; i < words; i++)
        hash = (hash ^ key[i]) * UINT64_C(0x9e3779b97f4a7c15);
    return hash;
}

/* By the first `words` words of a key. */
static inline struct hint *hint_of(const struct btree *btree, const uint64_t *key, uint32_t words) {
    return &btree->hints[hint_hash(key, words) >> btree->hint_shift];
}

/* Whether the hinted leaf has keys on both sides of this one, which proves that it belongs there. If so,
 * the hint's place becomes the key's rank. */
static inline __attribute__((always_inline)) bool hint_holds(const struct btree *btree,
                                                             uint32_t words, struct hint *hint,
                                                             const uint64_t *key, bool with) {
    enum { NEAR = 3 };
    struct node *node = node_at(btree, hint->node);
    const uint64_t *keys = key_at(btree, node, 0), *end = keys + (size_t)node->count * words;
    const uint64_t *at = hint->place < node->count ? keys + (size_t)hint->place * words : end;
    if (hint->node == 0 || node->level != 0)
        return false;
    for (uint32_t i = 0; i < NEAR && at < end && words_below(at, key, words, with); i++)
        at += words;
    for (uint32_t i = 0; i < NEAR && at > keys && !words_below(at - words, key, words, with); i++)
        at -= words;
    if (at == keys || at == end)
        return false;
    if (!words_below(at - words, key, words, with) || words_below(at, key, words, with)) {
        if (!words_below(keys, key, words, with) || words_below(end - words, key, words, with))
            return false;
        at = keys + (size_t)rank_words(keys, words, node->count, key, with) * words;
    }
    hint->place = (uint8_t)((size_t)(at - keys) / words);
    return true;
}

#endif
