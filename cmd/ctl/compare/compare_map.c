#include "ctl/compare/compare_map.h"

#include <assert.h>
#include <stdlib.h>

#include "ctl/ctl.h"

#define FIRST_CAPACITY 16

static size_t home_of(const struct compare_map *map, uint64_t key) {
    key = (key ^ key >> 32) * UINT64_C(0x9e3779b97f4a7c15);
    return (size_t)(key >> 32) & (map->capacity - 1);
}

/* Returns the index of the key, or of the empty slot that it would get. */
static size_t index_of(const struct compare_map *map, uint64_t key) {
    size_t index = home_of(map, key);
    while (map->slots[index].number != 0 && map->slots[index].key != key)
        index = (index + 1) & (map->capacity - 1);
    return index;
}

struct compare_slot compare_map_get(const struct compare_map *map, uint64_t key) {
    return map->count > 0 ? map->slots[index_of(map, key)] : (struct compare_slot){0};
}

static void grow(struct compare_map *map) {
    const struct compare_map old = *map;
    map->capacity = old.capacity > 0 ? 2 * old.capacity : FIRST_CAPACITY;
    map->slots = ctl_must(calloc(map->capacity, sizeof *map->slots));
    for (size_t i = 0; i < old.capacity; i++)
        if (old.slots[i].number != 0)
            map->slots[index_of(map, old.slots[i].key)] = old.slots[i];
    free(old.slots);
}

void compare_map_put(struct compare_map *map, struct compare_slot slot) {
    assert(slot.number != 0);
    if (4 * map->count >= 3 * map->capacity)
        grow(map);
    struct compare_slot *target = &map->slots[index_of(map, slot.key)];
    map->count += target->number == 0;
    *target = slot;
}

/* Later slots of the run move back into the gap, so there are no tombstones. */
struct compare_slot compare_map_remove(struct compare_map *map, uint64_t key) {
    const struct compare_slot found = compare_map_get(map, key);
    if (found.number == 0)
        return found;
    const size_t mask = map->capacity - 1;
    size_t gap = index_of(map, key);
    for (size_t i = (gap + 1) & mask; map->slots[i].number != 0; i = (i + 1) & mask) {
        if (((i - home_of(map, map->slots[i].key)) & mask) < ((i - gap) & mask))
            continue;
        map->slots[gap] = map->slots[i];
        gap = i;
    }
    map->slots[gap] = (struct compare_slot){0};
    map->count--;
    return found;
}

void compare_map_free(struct compare_map *map) {
    free(map->slots);
    *map = (struct compare_map){0};
}
