/* Evicts modules that nothing needs: to make room for an upload and, since level 9, one per epoch
 * while there are too many or the state is nearly full. */
#include "runtime/internal.h"

#define UNUSED_MAX 64
#define FULL_PERCENT 80
/* Durable calls may fill two headrooms, and a deployment must commit even then. */
#define MODULE_HEADROOMS 3

/* The modules that may be activated soon, each as slot + 1. */
struct spared {
    uint32_t next[RUNTIME_VERSIONS_MAX]; /* per application */
    uint32_t upload;
};

/* Modules with a higher rank are evicted first: incomplete uploads, then modules that were never
 * active, then former versions. Rank 0 is never evicted; it includes the active version and its
 * predecessor. */
static uint32_t eviction_rank(const struct runtime *runtime, const struct spared *spared,
                              uint32_t code) {
    const struct code_record *record = runtime_version_record(runtime, code);
    const uint32_t application = record->application;
    if (!runtime_version_is_module(record) || record->status == RUNTIME_VERSION_ACTIVE ||
        runtime_version_calls(runtime, code) > 0 || spared->upload == code + 1)
        return 0;
    if (application != 0 &&
        (runtime_catalogue(runtime)->applications[application - 1].before == code + 1 ||
         spared->next[application - 1] == code + 1))
        return 0;
    return record->status == RUNTIME_VERSION_OFFERED  ? 3
           : record->status == RUNTIME_VERSION_STORED ? 2
                                                      : 1;
}

struct unused {
    uint32_t count;
    uint32_t victim; /* the oldest of the highest rank, or RUNTIME_VERSION_NONE */
    uint64_t bytes;
};

static struct unused find_unused(const struct runtime *runtime, const struct spared *spared) {
    struct unused unused = {.victim = RUNTIME_VERSION_NONE};
    uint32_t most = 0;
    for (uint32_t i = 0; i < runtime_version_slots(runtime); i++) {
        const struct code_record *record = runtime_version_record(runtime, i);
        const uint32_t rank = eviction_rank(runtime, spared, i);
        if (rank == 0)
            continue;
        unused.count++;
        unused.bytes += runtime_blob_bytes(record->file.length_bytes);
        if (rank > most ||
            (rank == most &&
             record->offered < runtime_version_record(runtime, unused.victim)->offered)) {
            unused.victim = i;
            most = rank;
        }
    }
    return unused;
}

/* ---- for an upload ---- */

/* Changes nothing if it fails. */
static uint32_t make_room_in_fixed_slots(struct runtime *runtime, int64_t bytes) {
    static const struct spared NONE;
    if (runtime->state.budget_left_bytes + (int64_t)find_unused(runtime, &NONE).bytes < bytes)
        return RUNTIME_VERSION_NONE;
    for (;;) {
        uint32_t slot = runtime_version_free_slot(runtime);
        if (slot != RUNTIME_VERSION_NONE && runtime->state.budget_left_bytes >= bytes)
            return slot;
        uint32_t victim = find_unused(runtime, &NONE).victim;
        if (victim == RUNTIME_VERSION_NONE)
            return RUNTIME_VERSION_NONE;
        runtime_version_drop(runtime, victim);
    }
}

uint32_t runtime_version_make_room(struct runtime *runtime, uint32_t length_bytes) {
    const int64_t bytes = (int64_t)runtime_blob_bytes(length_bytes);
    struct spared spared = {0};
    if (!runtime_has(runtime, FEATURE_MANY_VERSIONS))
        return make_room_in_fixed_slots(runtime, bytes);
    runtime_next_codes(runtime, spared.next);
    while (runtime->state.budget_left_bytes < bytes) {
        uint32_t victim = find_unused(runtime, &spared).victim;
        if (victim == RUNTIME_VERSION_NONE)
            break;
        runtime_version_drop(runtime, victim);
    }
    const uint64_t spare_bytes =
        MODULE_HEADROOMS * runtime_headroom_bytes(runtime->rules.state_bytes);
    if (runtime->state.budget_left_bytes + (int64_t)spare_bytes < bytes)
        return RUNTIME_VERSION_NONE;
    /* For the upload, the two parts that it is split into, and its stored schema. */
    runtime_growth_allow(runtime, UINT64_C(4) << runtime_pages_order(length_bytes));
    return runtime_version_free_slot(runtime);
}

/* ---- between uploads ---- */

static struct unused find_collectable(const struct runtime *runtime) {
    struct spared spared = {0};
    uint64_t offered = 0;
    runtime_next_codes(runtime, spared.next);
    for (uint32_t i = 0; i < runtime_version_slots(runtime); i++) {
        const struct code_record *record = runtime_version_record(runtime, i);
        if (record->status == RUNTIME_VERSION_OFFERED && record->offered > offered) {
            offered = record->offered;
            spared.upload = i + 1;
        }
    }
    return find_unused(runtime, &spared);
}

bool runtime_collection_due(const struct runtime *runtime) {
    struct deployment *deployment = runtime->deployment;
    if (!deployment->unused_counted) {
        deployment->unused_count = find_collectable(runtime).count;
        deployment->unused_counted = true;
    }
    const int64_t free_bytes = (int64_t)(runtime->rules.state_bytes / 100 * (100 - FULL_PERCENT));
    return deployment->unused_count >
           (runtime->state.budget_left_bytes < free_bytes ? 0 : UNUSED_MAX);
}

void runtime_collect(struct runtime *runtime) {
    runtime_version_drop(runtime, find_collectable(runtime).victim);
}
