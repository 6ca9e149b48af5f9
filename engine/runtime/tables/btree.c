#include "runtime/tables/btree.h"

#include <assert.h>
#include <string.h>

#include <maroon/error.h>

#include "runtime/tables/words.h"
#include "schema/struct_copy.h"

#define NODE_LEAST_BYTES 512
#define NODE_MOST_BYTES 4096
#define CACHE_LINE_BYTES 64
#define NODE_KEYS 32       /* wanted of a node */
#define NODE_LEAST_KEYS 16 /* long keys get larger nodes, so that BTREE_LEVELS_MAX is enough */
#define STEP_BYTES (UINT64_C(1) << 20)      /* least that it grows by */
#define RESERVED_BYTES (UINT64_C(64) << 30) /* of address space: so far it grows without a move */
#define SPARE_BYTES (UINT64_C(256) << 10)   /* of free nodes that are not worth releasing */
#define SHRINK_NODES 256                    /* per step */

/* Where a key was sought or added. They lie in the first nodes, which are no others. */
struct met {
    uint32_t node, place; /* 0: nowhere */
};
#define MET_SHIFT 10
#define MET_BYTES ((uint32_t)sizeof(struct met) << MET_SHIFT)

struct node {
    uint16_t count; /* of keys in a leaf, of children in another */
    uint16_t level; /* 0: leaf */
    uint32_t next;  /* of free ones */
};

static uint32_t node_bytes_for(uint32_t key_words) {
    uint32_t bytes = NODE_LEAST_BYTES;
    while ((bytes < NODE_KEYS * key_words * sizeof(uint64_t) && bytes < NODE_MOST_BYTES) ||
           bytes < NODE_LEAST_KEYS * key_words * sizeof(uint64_t))
        bytes *= 2;
    return bytes;
}
static uint32_t leaf_max_for(uint32_t key_words) {
    return (node_bytes_for(key_words) - (uint32_t)sizeof(struct node)) /
           (key_words * (uint32_t)sizeof(uint64_t));
}
static uint32_t inner_max_for(uint32_t key_words) {
    return (node_bytes_for(key_words) - (uint32_t)sizeof(struct node)) /
           (key_words * (uint32_t)sizeof(uint64_t) + (uint32_t)sizeof(uint32_t));
}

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

/* Mostly the first words tell. */
static inline int compare(const struct btree *btree, const uint64_t *a, const uint64_t *b) {
    uint32_t i = 0;
    while (a[i] == b[i])
        if (++i == btree->key_words)
            return 0;
    return a[i] < b[i] ? -1 : 1;
}

/* How many of the first `count` keys are below this one, or equal to it where `with` is set. */
static inline __attribute__((always_inline)) uint32_t
rank_words(const uint64_t *keys, uint32_t words, uint32_t count, const uint64_t *key, bool with) {
    const uint64_t *before = keys - words; /* this one and all that lie before it are below */
    if (count == 0)
        return 0;
    for (uint32_t half; count > 1; count -= half) {
        half = count / 2;
        size_t step = (size_t)half * words;
        before += step & -(size_t)words_below(before + step, key, words, with);
    }
    before += words;
    return (uint32_t)((size_t)(before - keys) / words) + words_below(before, key, words, with);
}

/* The same for keys of any length: mostly the first words tell. */
static uint32_t rank_long(const struct btree *btree, const uint64_t *keys, uint32_t count,
                          const uint64_t *key, bool with) {
    uint32_t low = 0;
    while (low < count) {
        uint32_t middle = (low + count) / 2;
        if (compare(btree, keys + (size_t)middle * btree->key_words, key) < (with ? 1 : 0))
            low = middle + 1;
        else
            count = middle;
    }
    return low;
}

static inline __attribute__((always_inline)) uint32_t rank(const struct btree *btree,
                                                           const uint64_t *keys, uint32_t count,
                                                           const uint64_t *key, bool with) {
    switch (btree->key_words) { /* most keys are a value or two, and the key of a row */
    case 2: return rank_words(keys, 2, count, key, with);
    case 3: return rank_words(keys, 3, count, key, with);
    default: return rank_long(btree, keys, count, key, with); /* any other */
    }
}

/* Halving reads from all over a node: asked for at once, its lines come together. */
static inline void fetch_node(const struct btree *btree, uint32_t number) {
    const uint8_t *bytes = (const uint8_t *)node_at(btree, number);
    for (uint32_t at = 0; at < NODE_LEAST_BYTES; at += CACHE_LINE_BYTES)
        __builtin_prefetch(bytes + at);
}

/* To the leaf where the key is or would be, and its place there. Separator 0 is no key: it counts as
 * the least. */
static void descend(struct btree *btree, const uint64_t *key, struct btree_path *path) {
    uint32_t number = btree->root;
    bool edge = true;
    for (uint32_t level = btree->level_count - 1; level > 0; level--) {
        struct node *node = node_at(btree, number);
        uint32_t place = rank(btree, key_at(btree, node, 1), node->count - 1u, key, true);
        path->steps[level].node = number;
        path->steps[level].place = place;
        number = *child_at(btree, node, place);
        edge &= place + 1 == node->count;
        fetch_node(btree, number);
    }
    struct node *leaf = node_at(btree, number);
    path->steps[0].node = number;
    path->steps[0].place = rank(btree, key_at(btree, leaf, 0), leaf->count, key, false);
    if (edge)
        btree->edge = number;
}

/* ---- places that were met ---- */

/* By the first `words` words of a key. */
static inline struct met *met_by(const struct btree *btree, const uint64_t *key, uint32_t words) {
    struct met *all = btree->nodes.at;
    uint64_t hash = words;
    for (uint32_t i = 0; i < words; i++)
        hash = (hash ^ key[i]) * UINT64_C(0x9e3779b97f4a7c15);
    return &all[hash >> (64 - MET_SHIFT)];
}

/* The place of a key is in this leaf, between two others: mostly near where it was. Whatever became of the
 * node since, the keys tell. False: it is elsewhere. `with`: as rank. */
static inline __attribute__((always_inline)) bool
is_met(const struct btree *btree, struct met *met, uint32_t words, const uint64_t *key, bool with) {
    enum { NEAR = 3 };
    struct node *node = node_at(btree, met->node);
    const uint64_t *keys = key_at(btree, node, 0), *end = keys + (size_t)node->count * words;
    const uint64_t *at = met->place < node->count ? keys + (size_t)met->place * words : end;
    if (met->node == 0 || node->level != 0)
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
    met->place = (uint32_t)((size_t)(at - keys) / words);
    return true;
}

static bool meet_below(const struct btree *btree, struct met *met, const uint64_t *key) {
    switch (btree->key_words) {
    case 2: return is_met(btree, met, 2, key, false);
    case 3: return is_met(btree, met, 3, key, false);
    default: return is_met(btree, met, btree->key_words, key, false); /* any other */
    }
}

static bool meet_with(const struct btree *btree, struct met *met, const uint64_t *key) {
    switch (btree->key_words) {
    case 2: return is_met(btree, met, 2, key, true);
    case 3: return is_met(btree, met, 3, key, true);
    default: return is_met(btree, met, btree->key_words, key, true); /* any other */
    }
}

static inline bool meet(const struct btree *btree, struct met *met, const uint64_t *key,
                        bool with) {
    return with ? meet_with(btree, met, key) : meet_below(btree, met, key);
}

/* Behind all others: numbers and times mostly are. */
static bool is_behind(const struct btree *btree, const uint64_t *key) {
    struct node *node = node_at(btree, btree->edge);
    return btree->edge != 0 && node->count > 0 &&
           compare(btree, key_at(btree, node, node->count - 1u), key) < 0;
}

/* Where a scan begins that did not begin before: where keys that begin alike were added. */
static struct met *meet_added(const struct btree *btree, const uint64_t *key, bool with) {
    struct met *met = met_by(btree, key, btree->key_words), *added = met_by(btree, key, 1);
    if (!meet(btree, added, key, with))
        return NULL;
    *met = *added;
    return met;
}

/* ---- nodes ---- */

/* Room for so many bytes of nodes; all but the last of those that there are hold something. */
static int nodes_room(struct btree *btree, uint64_t wanted_bytes) {
    uint64_t length_bytes = btree->nodes.length_bytes + btree->nodes.length_bytes / 8 + STEP_BYTES;
    int error = 0;
    if (length_bytes < wanted_bytes)
        length_bytes = wanted_bytes;
    if (length_bytes > btree->nodes.reserved_bytes)
        error = runtime_span_reserve(&btree->nodes, 2 * length_bytes);
    if (error == 0)
        error = runtime_span_extend(&btree->nodes, length_bytes);
    if (error == 0)
        runtime_span_large(btree->nodes.at, length_bytes);
    return error;
}

/* There are so many free ones. */
static int nodes_ready(struct btree *btree, uint32_t count) {
    uint64_t wanted_bytes = (uint64_t)(btree->node_count + count) * btree->node_bytes;
    if (btree->free_count >= count || wanted_bytes <= btree->nodes.length_bytes)
        return 0;
    return nodes_room(btree, wanted_bytes);
}

static uint32_t node_take(struct btree *btree, uint32_t level) {
    uint32_t number = btree->free;
    if (number != 0) {
        btree->free = node_at(btree, number)->next;
        btree->free_count--;
    } else {
        number = btree->node_count++;
        assert((uint64_t)btree->node_count * btree->node_bytes <= btree->nodes.length_bytes);
    }
    *node_at(btree, number) = (struct node){.level = (uint16_t)level};
    return number;
}

/* The predecessor of a free node in the list. The first one has none, and any value here. */
static uint32_t *previous_free(const struct btree *btree, uint32_t number) {
    return child_at(btree, node_at(btree, number), 0);
}

static void node_give(struct btree *btree, uint32_t number) {
    *node_at(btree, number) = (struct node){.next = btree->free}; /* and nothing is met there */
    if (btree->free != 0)
        *previous_free(btree, btree->free) = number;
    btree->free = number;
    btree->free_count++;
}

int runtime_btree_open(struct btree *btree, uint32_t key_words) {
    assert(key_words > 0 && key_words <= BTREE_KEY_WORDS_MAX);
    *btree = (struct btree){.key_words = key_words,
                            .node_bytes = node_bytes_for(key_words),
                            .leaf_max = leaf_max_for(key_words),
                            .inner_max = inner_max_for(key_words),
                            .level_count = 1,
                            .node_count = MET_BYTES / node_bytes_for(key_words)};
    int error = runtime_span_open(&btree->nodes, STEP_BYTES, RESERVED_BYTES);
    if (error == 0)
        btree->root = node_take(btree, 0);
    return error;
}

void runtime_btree_close(struct btree *btree) {
    runtime_span_close(&btree->nodes);
    memset(btree, 0, sizeof *btree);
}

/* Half full, and at each level one node at the edge; then what it grows by ahead of need. */
uint64_t runtime_btree_bytes(uint32_t key_words, uint64_t key_count) {
    uint64_t nodes = BTREE_LEVELS_MAX + 2, level_count = key_count;
    uint32_t least = leaf_max_for(key_words) / 2;
    do {
        level_count /= least;
        nodes += level_count;
        least = inner_max_for(key_words) / 2;
    } while (level_count > 0);
    uint64_t bytes = MET_BYTES + nodes * node_bytes_for(key_words);
    return bytes + bytes / 8 + 2 * STEP_BYTES;
}

/* ---- all at once ---- */

/* Above `count` nodes from `first` on. Returns how many it took. */
static uint32_t fill_above(struct btree *btree, uint32_t first, uint32_t count, uint32_t level) {
    uint32_t taken = 0;
    for (uint32_t i = 0; i < count; i++) {
        if (i % btree->inner_max == 0) {
            (void)node_take(btree, level);
            taken++;
        }
        struct node *node = node_at(btree, btree->node_count - 1);
        memcpy(key_at(btree, node, node->count), key_at(btree, node_at(btree, first + i), 0),
               btree->key_words * sizeof(uint64_t));
        *child_at(btree, node, node->count++) = first + i;
    }
    return taken;
}

/* The exact number of nodes that runtime_btree_fill takes. */
static uint64_t nodes_when_dense(const struct btree *btree, uint64_t key_count) {
    uint64_t level_nodes = (key_count + btree->leaf_max - 1) / btree->leaf_max;
    uint64_t nodes = level_nodes;
    while (level_nodes > 1) {
        level_nodes = (level_nodes + btree->inner_max - 1) / btree->inner_max;
        nodes += level_nodes;
    }
    return nodes;
}

int runtime_btree_fill(struct btree *btree, const uint64_t *keys, uint64_t count) {
    assert(btree->key_count == 0 && btree->level_count == 1 && btree->free_count == 0);
    uint64_t nodes = btree->root + nodes_when_dense(btree, count);
    int error = nodes_room(btree, nodes * btree->node_bytes);
    if (error != 0 || count == 0)
        return error;
    btree->node_count = btree->root; /* which is empty, and the only one */
    uint32_t first = btree->root;
    for (uint64_t done = 0, some; done < count; done += some) {
        struct node *node = node_at(btree, node_take(btree, 0));
        some = count - done < btree->leaf_max ? count - done : btree->leaf_max;
        memcpy(key_at(btree, node, 0), &keys[done * btree->key_words],
               some * btree->key_words * sizeof(uint64_t));
        node->count = (uint16_t)some;
    }
    for (uint32_t level_count = btree->node_count - first; level_count > 1;) {
        uint32_t above = btree->node_count;
        level_count = fill_above(btree, first, level_count, btree->level_count++);
        first = above;
    }
    assert(btree->node_count == nodes);
    btree->root = first;
    btree->key_count = count;
    btree->changes++;
    btree->last.node = btree->edge = 0;
    return 0;
}

/* ---- change ---- */

/* `count` entries from a place of one node to a place of another, or of the same. */
static void entries_copy(const struct btree *btree, struct node *to, uint32_t to_place,
                         struct node *from, uint32_t from_place, uint32_t count) {
    memmove(key_at(btree, to, to_place), key_at(btree, from, from_place),
            (size_t)count * btree->key_words * sizeof(uint64_t));
    if (from->level > 0)
        memmove(child_at(btree, to, to_place), child_at(btree, from, from_place),
                count * sizeof(uint32_t));
}

static void entry_put(const struct btree *btree, struct node *node, uint32_t place,
                      const uint64_t *key, uint32_t child) {
    entries_copy(btree, node, place + 1, node, place, node->count - place);
    memcpy(key_at(btree, node, place), key, btree->key_words * sizeof(uint64_t));
    if (node->level > 0)
        *child_at(btree, node, place) = child;
    node->count++;
}

static void entry_drop(const struct btree *btree, struct node *node, uint32_t place) {
    entries_copy(btree, node, place, node, place + 1, node->count - place - 1);
    node->count--;
}

/* Puts an entry into a full node, half of which goes to a new one behind it: its number. What is
 * put at the end of all leaves the old one full: ascending keys make a dense tree. */
static uint32_t split(struct btree *btree, uint32_t number, uint32_t place, bool last,
                      const uint64_t *key, uint32_t child) {
    uint32_t fresh = node_take(btree, node_at(btree, number)->level);
    struct node *left = node_at(btree, number), *right = node_at(btree, fresh);
    uint32_t keep = last && place == left->count ? left->count : left->count / 2u;
    right->count = (uint16_t)(left->count - keep);
    entries_copy(btree, right, 0, left, keep, right->count);
    left->count = (uint16_t)keep;
    if (place < keep || (place == keep && right->count > 0))
        entry_put(btree, left, place, key, child);
    else
        entry_put(btree, right, place - keep, key, child);
    return fresh;
}

void runtime_btree_seek(struct btree *btree, const uint64_t *key) {
    struct met *met = met_by(btree, key, 1);
    btree->sought.leaf_only = true;
    if (is_behind(btree, key)) {
        btree->sought.path.steps[0].node = btree->edge;
        btree->sought.path.steps[0].place = node_at(btree, btree->edge)->count;
    } else if (meet(btree, met, key, false)) {
        btree->sought.path.steps[0].node = met->node;
        btree->sought.path.steps[0].place = met->place;
    } else {
        btree->sought.leaf_only = false;
        descend(btree, key, &btree->sought.path);
    }
    btree->sought.changes = btree->changes + 1;
    struct_copy(btree->sought.key, key, btree->key_words * sizeof key[0]);
}

/* Into a leaf that is full, and from there up. Returns 1. */
static int add_above(struct btree *btree, const struct btree_path *path, const uint64_t *new_key) {
    uint64_t key[BTREE_KEY_WORDS_MAX];
    uint32_t child = 0;
    btree->key_count++;
    btree->changes++;
    btree->last.node = btree->edge = 0;
    memcpy(key, new_key, btree->key_words * sizeof key[0]);
    bool last = true; /* whether the path is the right edge */
    for (uint32_t level = 1; level < btree->level_count; level++)
        last &= path->steps[level].place + 1u == node_at(btree, path->steps[level].node)->count;
    for (uint32_t level = 0; level < btree->level_count; level++) {
        uint32_t number = path->steps[level].node;
        struct node *node = node_at(btree, number);
        uint32_t place = path->steps[level].place + (level > 0);
        if (node->count < count_max(btree, node)) {
            entry_put(btree, node, place, key, child);
            return 1;
        }
        child = split(btree, number, place, last, key, child);
        memcpy(key, key_at(btree, node_at(btree, child), 0), btree->key_words * sizeof key[0]);
    }
    assert(btree->level_count < BTREE_LEVELS_MAX);
    uint32_t root = node_take(btree, btree->level_count++);
    entry_put(btree, node_at(btree, root), 0, key, btree->root);
    entry_put(btree, node_at(btree, root), 1, key, child);
    btree->root = root;
    return 1;
}

int runtime_btree_add(struct btree *btree, const uint64_t *key) {
    if (btree->sought.changes != btree->changes + 1 || compare(btree, btree->sought.key, key) != 0)
        runtime_btree_seek(btree, key);
    uint32_t number = btree->sought.path.steps[0].node, place = btree->sought.path.steps[0].place;
    struct node *node = node_at(btree, number);
    if (place < node->count && compare(btree, key_at(btree, node, place), key) == 0)
        return 0;
    if (node->count == btree->leaf_max) {
        int error = nodes_ready(btree, btree->level_count + 1);
        if (error != 0)
            return error;
        if (btree->sought.leaf_only)
            descend(btree, key, &btree->sought.path);
        return add_above(btree, &btree->sought.path, key);
    }
    entry_put(btree, node, place, key, 0);
    btree->last.place += number == btree->last.node && place <= btree->last.place;
    *met_by(btree, key, 1) = (struct met){number, place};
    btree->key_count++;
    btree->changes++;
    return 1;
}

/* Child `place` of the node and the one before it become one, or share what they have. */
static void even_out(struct btree *btree, struct node *parent, uint32_t place) {
    uint32_t number = *child_at(btree, parent, place);
    struct node *left = node_at(btree, *child_at(btree, parent, place - 1));
    struct node *right = node_at(btree, number);
    uint64_t *separator = key_at(btree, parent, place);
    size_t key_bytes = btree->key_words * sizeof separator[0];
    uint32_t sum = (uint32_t)left->count + right->count;
    memcpy(key_at(btree, right, 0), right->level > 0 ? separator : key_at(btree, right, 0),
           key_bytes);
    if (sum <= count_max(btree, left)) {
        entries_copy(btree, left, left->count, right, 0, right->count);
        left->count = (uint16_t)sum;
        entry_drop(btree, parent, place);
        node_give(btree, number);
        return;
    }
    uint32_t keep = sum / 2;
    if (left->count > keep) {
        uint32_t more = left->count - keep;
        entries_copy(btree, right, more, right, 0, right->count);
        entries_copy(btree, right, 0, left, keep, more);
    } else {
        uint32_t more = keep - left->count;
        entries_copy(btree, left, left->count, right, 0, more);
        entries_copy(btree, right, 0, right, more, right->count - more);
    }
    left->count = (uint16_t)keep;
    right->count = (uint16_t)(sum - keep);
    memcpy(separator, key_at(btree, right, 0), key_bytes);
}

/* The leaf of the key that was read last, if it is this one; NULL: it is another. */
static struct node *last_leaf(const struct btree *btree, const uint64_t *key) {
    struct node *node = node_at(btree, btree->last.node);
    if (btree->last.node == 0 || compare(btree, key_at(btree, node, btree->last.place), key) != 0)
        return NULL;
    return node;
}

int runtime_btree_remove(struct btree *btree, const uint64_t *key) {
    struct btree_path path;
    struct node *last = last_leaf(btree, key);
    if (last != NULL && last->count > btree->leaf_max / 2) { /* it stays half full */
        entry_drop(btree, last, btree->last.place);
        btree->last.node = btree->last.place < last->count ? btree->last.node : 0;
        btree->key_count--;
        btree->changes++;
        return 1;
    }
    descend(btree, key, &path);
    struct node *node = node_at(btree, path.steps[0].node);
    uint32_t place = path.steps[0].place;
    if (place == node->count || compare(btree, key_at(btree, node, place), key) != 0)
        return 0;
    entry_drop(btree, node, place);
    btree->key_count--;
    btree->last.node = btree->edge = 0;
    btree->changes++;
    for (uint32_t level = 1; level < btree->level_count; level++) {
        node = node_at(btree, path.steps[level - 1].node);
        struct node *parent = node_at(btree, path.steps[level].node);
        place = path.steps[level].place;
        if (node->count >= count_max(btree, node) / 2)
            break;
        if (parent->count > 1) {
            even_out(btree, parent, place > 0 ? place : 1);
        } else if (node->count == 0) { /* the only child, at the right edge */
            entry_drop(btree, parent, 0);
            node_give(btree, path.steps[level - 1].node);
        }
    }
    for (node = node_at(btree, btree->root); node->level > 0 && node->count == 1;
         node = node_at(btree, btree->root)) {
        uint32_t old = btree->root;
        btree->root = *child_at(btree, node, 0);
        btree->level_count--;
        node_give(btree, old);
    }
    return 1;
}

/* ---- returning memory ---- */

static void free_unlink(struct btree *btree, uint32_t number) {
    const uint32_t next = node_at(btree, number)->next, previous = *previous_free(btree, number);
    *(btree->free == number ? &btree->free : &node_at(btree, previous)->next) = next;
    if (next != 0)
        *previous_free(btree, next) = previous;
    btree->free_count--;
}

/* Moves a node to a free one. The path to any key under it leads through its parent. */
static void node_move(struct btree *btree, uint32_t number) {
    struct node *node = node_at(btree, number), *leaf = node;
    uint32_t *link = &btree->root;
    if (number != btree->root) {
        struct btree_path path;
        while (leaf->level > 0)
            leaf = node_at(btree, *child_at(btree, leaf, 0));
        descend(btree, key_at(btree, leaf, 0), &path);
        link = child_at(btree, node_at(btree, path.steps[node->level + 1].node),
                        path.steps[node->level + 1].place);
    }
    assert(*link == number && btree->free != 0);
    *link = node_take(btree, 0);
    memcpy(node_at(btree, *link), node, btree->node_bytes);
    *node = (struct node){0}; /* so that no cached position matches it */
}

bool runtime_btree_shrink(struct btree *btree) {
    if ((uint64_t)btree->free_count * btree->node_bytes <= SPARE_BYTES ||
        btree->free_count <= btree->node_count / 8)
        return false;
    /* The rest of the last huge page is resident too. */
    uint64_t end_bytes = (uint64_t)btree->node_count * btree->node_bytes + SPAN_LARGE_BYTES;
    if (end_bytes > btree->nodes.length_bytes)
        end_bytes = btree->nodes.length_bytes;
    for (uint32_t i = 0; i < SHRINK_NODES && btree->free_count > 0; i++) {
        const uint32_t last = --btree->node_count;
        if (node_at(btree, last)->count == 0 && last != btree->root)
            free_unlink(btree, last);
        else
            node_move(btree, last);
    }
    btree->changes++;
    btree->last.node = btree->edge = 0;
    runtime_span_discard(node_at(btree, btree->node_count),
                         end_bytes - (uint64_t)btree->node_count * btree->node_bytes);
    return true;
}

/* ---- reading ---- */

/* Where a key was found: a leaf, and which child it is of which node. */
struct leaf {
    uint32_t number, parent, nth;
};

static const uint64_t *read_key(struct btree *btree, struct leaf leaf, uint32_t place) {
    btree->last.node = leaf.number;
    btree->last.place = place;
    btree->last.parent = leaf.parent;
    btree->last.nth = leaf.nth;
    return key_at(btree, node_at(btree, leaf.number), place);
}

/* The first leaf, or the last one, under child `nth` of a node. */
static struct leaf edge_leaf(const struct btree *btree, uint32_t parent, uint32_t nth, bool last) {
    for (;;) {
        uint32_t number = *child_at(btree, node_at(btree, parent), nth);
        const struct node *node = node_at(btree, number);
        if (node->level == 0)
            return (struct leaf){number, parent, nth};
        parent = number;
        nth = last ? node->count - 1u : 0;
    }
}

static struct leaf path_leaf(const struct btree *btree, const struct btree_path *path) {
    if (btree->level_count == 1)
        return (struct leaf){path->steps[0].node, 0, 0};
    return (struct leaf){path->steps[0].node, path->steps[1].node, path->steps[1].place};
}

/* The leaf beside that of the key that was read last, under the same node; number 0: none. */
static struct leaf beside(const struct btree *btree, bool before) {
    uint32_t parent = btree->last.parent, nth = btree->last.nth + (before ? UINT32_MAX : 1);
    if (btree->last.node == 0 || parent == 0 || nth >= node_at(btree, parent)->count)
        return (struct leaf){0};
    return (struct leaf){*child_at(btree, node_at(btree, parent), nth), parent, nth};
}

/* What most reads come to: a key beside the one that was read last, also if that was removed, or where a scan
 * began before. NULL: it is to be looked for. */
static inline __attribute__((always_inline)) const uint64_t *
near_key(struct btree *btree, uint32_t words, const uint64_t *key, bool with, bool before) {
    if (with) {
        struct met *met = met_by(btree, key, words);
        if (!is_met(btree, met, words, key, before))
            return NULL;
        btree->last.run = 0;
        return read_key(btree, (struct leaf){.number = met->node}, met->place - before);
    }
    uint32_t number = btree->last.node, place = btree->last.place;
    struct node *node = node_at(btree, number);
    const uint64_t *at = key_at(btree, node, 0) + (size_t)place * words;
    if (number == 0 || place >= node->count)
        return NULL;
    if (words_same(at, key, words)) {
        if (before ? place == 0 : place + 1U == node->count)
            return NULL;
        btree->last.place = before ? place - 1 : place + 1;
        btree->last.run++;
        return before ? at - words : at + words;
    }
    if (place == 0 || !words_below(at - words, key, words, false) ||
        words_below(at, key, words, false))
        return NULL;
    btree->last.run = 0;
    btree->last.place = place - before;
    return before ? at - words : at;
}

static inline __attribute__((always_inline)) const uint64_t *
near_any(struct btree *btree, const uint64_t *key, bool with, bool before) {
    switch (btree->key_words) {
    case 2: return near_key(btree, 2, key, with, before);
    case 3: return near_key(btree, 3, key, with, before);
    default: return near_key(btree, btree->key_words, key, with, before); /* any other */
    }
}

__attribute__((noinline)) static const uint64_t *find_above(struct btree *btree,
                                                            const uint64_t *key, bool with) {
    struct btree_path path;
    struct node *last = with ? NULL : last_leaf(btree, key);
    btree->last.run = last != NULL ? btree->last.run + 1 : 0;
    struct leaf next = last != NULL ? beside(btree, false) : (struct leaf){0};
    if (next.number != 0)
        return read_key(btree, next, 0);
    struct met *met = with ? meet_added(btree, key, false) : NULL;
    if (met != NULL)
        return read_key(btree, (struct leaf){.number = met->node}, met->place);
    descend(btree, key, &path);
    struct node *node = node_at(btree, path.steps[0].node);
    uint32_t place = path.steps[0].place, level = 0;
    if (with)
        *met_by(btree, key, btree->key_words) = (struct met){path.steps[0].node, place};
    else if (place < node->count && compare(btree, key_at(btree, node, place), key) == 0)
        place++;
    if (place < node->count)
        return read_key(btree, path_leaf(btree, &path), place);
    do { /* up to where there is a next one, then down to its first */
        if (++level >= btree->level_count)
            return NULL;
        node = node_at(btree, path.steps[level].node);
        place = path.steps[level].place + 1;
    } while (place == node->count);
    return read_key(btree, edge_leaf(btree, path.steps[level].node, place, false), 0);
}

const uint64_t *runtime_btree_above(struct btree *btree, const uint64_t *key, bool with) {
    const uint64_t *found = near_any(btree, key, with, false);
    return found != NULL ? found : find_above(btree, key, with);
}

__attribute__((noinline)) static const uint64_t *find_below(struct btree *btree,
                                                            const uint64_t *key, bool with) {
    struct btree_path path;
    struct node *last = with ? NULL : last_leaf(btree, key);
    btree->last.run = last != NULL ? btree->last.run + 1 : 0;
    struct leaf next = last != NULL ? beside(btree, true) : (struct leaf){0};
    if (next.number != 0)
        return read_key(btree, next, node_at(btree, next.number)->count - 1u);
    struct met *met = with ? meet_added(btree, key, true) : NULL;
    if (met != NULL)
        return read_key(btree, (struct leaf){.number = met->node}, met->place - 1);
    descend(btree, key, &path);
    struct node *node = node_at(btree, path.steps[0].node);
    uint32_t place = path.steps[0].place, level = 0; /* exclusive */
    if (with && place < node->count && compare(btree, key_at(btree, node, place), key) == 0)
        place++;
    if (with)
        *met_by(btree, key, btree->key_words) = (struct met){path.steps[0].node, place};
    if (place > 0)
        return read_key(btree, path_leaf(btree, &path), place - 1);
    do {
        if (++level >= btree->level_count)
            return NULL;
        place = path.steps[level].place;
    } while (place == 0);
    next = edge_leaf(btree, path.steps[level].node, place - 1, true);
    return read_key(btree, next, node_at(btree, next.number)->count - 1u);
}

const uint64_t *runtime_btree_below(struct btree *btree, const uint64_t *key, bool with) {
    const uint64_t *found = near_any(btree, key, with, true);
    return found != NULL ? found : find_below(btree, key, with);
}

/* Who reads one key after the other comes there soon. */
static void fetch_beside(const struct btree *btree, bool before) {
    struct leaf next = beside(btree, before);
    if (next.number != 0)
        fetch_node(btree, next.number);
}

const uint64_t *runtime_btree_near(const struct btree *btree, int32_t places) {
    enum { SOON = 4 };
    struct node *node = node_at(btree, btree->last.node);
    int64_t place = (int64_t)btree->last.place + places, count = node->count;
    if (btree->last.node == 0)
        return NULL;
    if (places < 0 ? place == SOON : place == count - SOON)
        fetch_beside(btree, places < 0);
    if (place < 0 || place >= count) {
        struct leaf next = beside(btree, place < 0);
        if (next.number == 0)
            return NULL;
        node = node_at(btree, next.number);
        place += place < 0 ? node->count : -count;
    }
    return place >= 0 && place < node->count ? key_at(btree, node, (uint32_t)place) : NULL;
}

/* ---- the check ---- */

struct checking {
    const struct btree *btree;
    const uint64_t *last; /* key before */
    uint64_t key_count, node_count;
};

static const char *check_node(struct checking *c, uint32_t number, uint32_t level, bool edge,
                              const uint64_t *least) {
    struct node *node = node_at(c->btree, number);
    c->node_count++;
    if (node->level != level || node->count > count_max(c->btree, node))
        return "btree: a node of another level, or with too much in it";
    if (!edge && node->count < count_max(c->btree, node) / 2)
        return "btree: a node is less than half full";
    for (uint32_t i = 0; i < node->count; i++) {
        uint64_t *key = key_at(c->btree, node, i);
        if (level > 0) { /* NOLINTNEXTLINE(misc-no-recursion): at most BTREE_LEVELS_MAX deep */
            const char *broken = check_node(c, *child_at(c->btree, node, i), level - 1,
                                            edge && i + 1u == node->count, i > 0 ? key : least);
            if (broken != NULL)
                return broken;
            continue;
        }
        if ((c->last != NULL && compare(c->btree, c->last, key) >= 0) ||
            (least != NULL && compare(c->btree, least, key) > 0))
            return "btree: keys do not ascend";
        c->last = key;
        c->key_count++;
    }
    return NULL;
}

const char *runtime_btree_check(const struct btree *btree) {
    struct checking c = {.btree = btree, .node_count = MET_BYTES / btree->node_bytes};
    const char *broken = check_node(&c, btree->root, btree->level_count - 1, true, NULL);
    if (broken != NULL)
        return broken;
    if (c.key_count != btree->key_count || c.node_count + btree->free_count != btree->node_count)
        return "btree: keys or nodes are lost";
    return NULL;
}
