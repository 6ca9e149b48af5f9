#include "runtime/tasks/markers.h"

#include <string.h>

#include "runtime/exec/idempotency.h"

#define BY_CALL UINT64_MAX /* in key_high; all other keys are hashes */

static bool find_link(const struct runtime *runtime, uint64_t id, struct maroon_joined *ret_link) {
    const uint64_t key[2] = {id, BY_CALL};
    return runtime_has(runtime, FEATURE_DECISIONS) &&
           tasks_joined(runtime, (const uint8_t *)key, ret_link) && ret_link->task == id;
}

void tasks_marker_add(const struct runtime *runtime, uint64_t id, const struct key_marker *marker) {
    struct maroon_joined row;
    uint64_t key[2];
    if (!marker->is_stored || tasks_joined(runtime, marker->key, &row))
        return;

    memcpy(key, marker->key, sizeof key);
    row = (struct maroon_joined){.key_low = key[0],
                                 .key_high = key[1],
                                 .hash_low = runtime_idempotency_caller(runtime),
                                 .task = id};
    maroon_joined_insert(&row);
    row = (struct maroon_joined){
        .key_low = id, .key_high = BY_CALL, .hash_low = key[0], .hash_high = key[1], .task = id};
    maroon_joined_insert(&row);
}

void tasks_marker_delete(const struct runtime *runtime, uint64_t id) {
    struct maroon_joined link;
    if (!find_link(runtime, id, &link))
        return;
    (void)maroon_joined_delete(link.hash_low, link.hash_high);
    (void)maroon_joined_delete(id, BY_CALL);
}

struct key_marker tasks_marker_of(const struct runtime *runtime, uint64_t id) {
    struct maroon_joined link = {0};
    struct key_marker marker = {.is_stored = find_link(runtime, id, &link)};
    const uint64_t key[2] = {link.hash_low, link.hash_high};
    memcpy(marker.key, key, sizeof marker.key);
    return marker;
}
