/* btree: an ordered set of keys of one size, in plain memory: a B+ tree.
 *
 *   inner node:  child 0 | separator 1, child 1 | separator 2, child 2 ...      leaf:  key, key ...
 *
 * A key is some 64-bit words, compared as numbers, the first word first. What follows from the keys
 * is the same on all nodes; the shape is not, and nobody sees it.
 *
 * Purity: memory only.
 * Threads: one at a time.
 * Ownership: a key that is returned lives until the next change.
 * Errors: NO_MEMORY: the system refuses what the tree grows by; it is then as it was.
 * Invariants (runtime_btree_check): keys ascend; every node but those at the right edge is at least
 * half full, so runtime_btree_bytes holds for every order of changes. */
#ifndef MAROON_RUNTIME_BTREE_H
#define MAROON_RUNTIME_BTREE_H

#include <stdbool.h>

#include "runtime/state/span.h"

#define BTREE_KEY_WORDS_MAX 64
#define BTREE_LEVELS_MAX 16

/* From the root (at level_count - 1) to a leaf (at 0). */
struct btree_path {
    struct {
        uint32_t node, place;
    } steps[BTREE_LEVELS_MAX];
};

struct btree {
    struct span nodes;
    uint32_t key_words;
    uint32_t node_bytes;
    uint32_t leaf_max, inner_max; /* keys, children */
    uint32_t root, level_count;
    uint32_t node_count; /* ever used; the first ones hold places that were met */
    uint32_t free, free_count;
    uint64_t key_count;
    uint32_t edge;    /* the last leaf; 0: it is not known */
    uint64_t changes; /* so far: while it is the same, so are all answers */
    struct {
        uint32_t node, place; /* of the key that was read last; node 0: it is not known */
        uint32_t parent, nth; /* that node is this child there; parent 0: it is the root */
        uint32_t run;         /* keys beside each other that were read one by one before it */
    } last;
    struct {
        struct btree_path path;
        bool leaf_only;   /* the path above the leaf is not known */
        uint64_t changes; /* + 1, when it was sought; 0: none was */
        uint64_t key[BTREE_KEY_WORDS_MAX];
    } sought;
};

int runtime_btree_open(struct btree *btree, uint32_t key_words);
void runtime_btree_close(struct btree *btree);

/* What so many keys take at most. */
uint64_t runtime_btree_bytes(uint32_t key_words, uint64_t key_count);

/* An empty tree gets all of these, which ascend. NO_MEMORY. O(keys). */
int runtime_btree_fill(struct btree *btree, const uint64_t *keys, uint64_t count);

/* This key will soon be added: its place is looked for now, while other memory is waited for. */
void runtime_btree_seek(struct btree *btree, const uint64_t *key);
/* 1: added, 0: it was there. O(log keys), as all below. */
int runtime_btree_add(struct btree *btree, const uint64_t *key);
/* 1: removed, 0: it was not there. */
int runtime_btree_remove(struct btree *btree, const uint64_t *key);

/* The least key above this one, or the greatest below it; `with`: or this one itself. NULL: none.
 * O(1), mostly, from the key that was read last. */
const uint64_t *runtime_btree_above(struct btree *btree, const uint64_t *key, bool with);
const uint64_t *runtime_btree_below(struct btree *btree, const uint64_t *key, bool with);

/* The key so many places from the one that was read last, if it lies near it; or NULL. Behind a removal of
 * that one, from the next one. O(1). */
const uint64_t *runtime_btree_near(const struct btree *btree, int32_t places);

/* NULL, or what is broken. O(keys). */
const char *runtime_btree_check(const struct btree *btree);

#endif
