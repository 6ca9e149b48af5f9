/* compare_map: a hash map from 64-bit keys to values other than 0. All zeros is an empty map.
 *
 * Threads: one. Errors: the process exits if memory runs out (ctl_must). */
#ifndef MAROON_CTL_COMPARE_MAP_H
#define MAROON_CTL_COMPARE_MAP_H

#include <stddef.h>
#include <stdint.h>

struct compare_slot {
    uint64_t key;
    union {
        uint64_t number; /* 0: the slot is empty */
        void *pointer;
    };
};

struct compare_map {
    struct compare_slot *slots;
    size_t count, capacity;
};

/* Returns an empty slot if the key is absent. */
struct compare_slot compare_map_get(const struct compare_map *map, uint64_t key);
/* Inserts or replaces the slot with its key. */
void compare_map_put(struct compare_map *map, struct compare_slot slot);
/* Returns what compare_map_get would have returned. */
struct compare_slot compare_map_remove(struct compare_map *map, uint64_t key);
/* Leaves an empty map. */
void compare_map_free(struct compare_map *map);

#endif
