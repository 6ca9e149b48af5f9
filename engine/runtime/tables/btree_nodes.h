/* btree_nodes: the layout and allocation of a btree's nodes. Private to the btree's own files.
 *
 *   memory:  MET_BYTES of caches | node | node | ...
 *
 * A node's number is its offset divided by the node size, so 0 can mean none. Only free nodes and
 * the root are empty.
 *
 * Threads and errors: as runtime/tables/btree.h. */
#ifndef MAROON_RUNTIME_BTREE_NODES_H
#define MAROON_RUNTIME_BTREE_NODES_H

#include <string.h>

#include "runtime/tables/packed_leaf.h"

#define NODE_LEAST_BYTES 512
#define MET_BYTES 8192

static inline struct node *node_at(const struct btree *btree, uint32_t number) {
    return (void *)((uint8_t *)btree->nodes.at + (uint64_t)number * btree->node_bytes);
}
static inline uint64_t *key_at(const struct btree *btree, struct node *node, uint32_t place) {
    return (uint64_t *)(void *)(node + 1) + (uint64_t)place * btree->key_words;
}
/* At the node's end, behind room for all keys. */
static inline uint32_t *child_at(const struct btree *btree, struct node *node, uint32_t place) {
    return (uint32_t *)(void *)((uint8_t *)node + btree->node_bytes) - btree->inner_max + place;
}
static inline uint32_t count_max(const struct btree *btree, const struct node *node) {
    return node->level == 0 ? btree->leaf_max : btree->inner_max;
}

static inline bool is_packed(const struct btree *btree, const struct node *node) {
    return runtime_btree_is_packed(btree) && node->level == 0;
}

static inline int64_t plain_bytes(const struct btree *btree) {
    return (int64_t)btree->key_words * (int64_t)sizeof(uint64_t);
}

static inline void key_copy(const struct btree *btree, struct node *node, uint32_t place,
                            uint64_t *ret_key) {
    if (is_packed(btree, node))
        (void)runtime_packed_read(btree, node, place, ret_key);
    else
        memcpy(ret_key, key_at(btree, node, place), btree->key_words * sizeof ret_key[0]);
}

/* Mostly the first words tell. */
static inline int compare(const struct btree *btree, const uint64_t *a, const uint64_t *b) {
    uint32_t i = 0;
    while (a[i] == b[i])
        if (++i == btree->key_words)
            return 0;
    return a[i] < b[i] ? -1 : 1;
}

/* Returns the most that a key takes in a leaf. */
uint32_t runtime_btree_key_max_bytes(uint32_t key_words);

/* These make room for a total size, or for `count` more nodes. Nodes may move. NO_MEMORY. */
int runtime_btree_nodes_room(struct btree *btree, uint64_t wanted_bytes);
int runtime_btree_nodes_ready(struct btree *btree, uint32_t count);

/* Returns the number of an empty node, for which there must be room. */
uint32_t runtime_btree_node_take(struct btree *btree, uint32_t level);
void runtime_btree_node_give(struct btree *btree, uint32_t number);

/* Fills in the path to the leaf where the key is or would be, except for the place in that leaf. */
void runtime_btree_find_leaf(struct btree *btree, const uint64_t *key, struct btree_path *path);

#endif
