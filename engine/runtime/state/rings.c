#include <string.h>

#include "runtime/internal.h"

#define CLEANED_PAGES 256 /* of a ring that is left, in one epoch */
#define LENGTH_MAX (UINT64_C(1) << 40)

static uint32_t element_bytes(bool bytes) {
    return bytes ? 1 : (uint32_t)sizeof(struct key_record);
}
static const struct ring_pair *pair_of(const struct runtime *runtime, bool bytes) {
    return bytes ? &region_growth(runtime)->key_bytes : &region_growth(runtime)->keys;
}
static struct ring_pair *pair_change(struct runtime *runtime, bool bytes) {
    struct growth *growth = region_growth_change(runtime);
    return bytes ? &growth->key_bytes : &growth->keys;
}
static uint64_t first_offset(const struct runtime *runtime, bool bytes) {
    return bytes ? runtime->layout.keys_bytes : runtime->layout.keys_ring;
}

static void places_load(struct runtime *runtime, bool bytes, const struct ring_pair *pair) {
    struct ring_places *places = bytes ? &runtime->key_bytes_places : &runtime->key_places;
    places->from = pair->rings[1].length != 0 ? pair->rings[1].from : UINT64_MAX;
    for (uint32_t i = 0; i < 2; i++) {
        const struct ring *ring = &pair->rings[i];
        places->offsets[i] = ring->page != 0 ? (uint64_t)ring->page << STATE_PAGE_SHIFT
                                             : first_offset(runtime, bytes);
        places->lengths[i] = ring->length;
    }
}

void runtime_rings_load(struct runtime *runtime) {
    const struct ring_pair keys = {{{.length = runtime->config.idempotency_slots}}};
    const struct ring_pair key_bytes = {{{.length = runtime->config.idempotency_bytes}}};
    bool grows = runtime_grows(runtime);
    places_load(runtime, false, grows ? pair_of(runtime, false) : &keys);
    places_load(runtime, true, grows ? pair_of(runtime, true) : &key_bytes);
}

void runtime_rings_begin(struct runtime *runtime) {
    pair_change(runtime, false)->rings[0].length = runtime->config.idempotency_slots;
    pair_change(runtime, true)->rings[0].length = runtime->config.idempotency_bytes;
}

static uint64_t ring_pages(const struct ring *ring, bool bytes) {
    return (ring->length * element_bytes(bytes) + STATE_PAGE_BYTES - 1) >> STATE_PAGE_SHIFT;
}
static uint32_t ring_order(const struct ring *ring, bool bytes) {
    return runtime_pages_order(ring->length * element_bytes(bytes));
}

bool runtime_rings_busy(const struct runtime *runtime, bool bytes) {
    return pair_of(runtime, bytes)->rings[1].length != 0;
}

int runtime_rings_change(struct runtime *runtime, bool bytes, uint64_t length) {
    const struct region_header *header = region(runtime);
    struct ring ring = {.from = bytes ? header->key_bytes_next : header->key_next,
                        .length = length};
    uint32_t order = ring_order(&ring, bytes);
    /* Behind what the others may take, which stays theirs. */
    uint64_t room = region_growth(runtime)->pages.page_limit - runtime->state.page_count;
    runtime_growth_allow(runtime, room + (UINT64_C(1) << order));
    if (!bytes)
        runtime_growth_allow_entries(runtime, &runtime->keys, length);
    ring.page = runtime_pages_take(&runtime->state, REGION_GROWTH_OFFSET, order);
    if (ring.page == 0)
        return MRN_ERR_NO_MEMORY;
    pair_change(runtime, bytes)->rings[1] = ring;
    runtime_rings_load(runtime);
    return 0;
}

/* Zeroes a part of an empty ring. Returns true, and frees its pages, once all of it is zero. */
static bool ring_clean(struct runtime *runtime, struct ring *old, bool bytes) {
    uint64_t at = old->page != 0 ? old->page : first_offset(runtime, bytes) >> STATE_PAGE_SHIFT;
    uint64_t left = ring_pages(old, bytes) - old->cleaned;
    for (uint32_t i = 0; i < CLEANED_PAGES && left > 0; i++, left--) {
        uint64_t page = at + old->cleaned++;
        if (runtime->state.flags[page] & STATE_PAGE_TOUCHED)
            memset(
                runtime_state_change(&runtime->state, page << STATE_PAGE_SHIFT, STATE_PAGE_BYTES),
                0, STATE_PAGE_BYTES);
    }
    if (left == 0 && old->page != 0)
        runtime_pages_give_back(&runtime->state, REGION_GROWTH_OFFSET, old->page,
                                ring_order(old, bytes));
    return left == 0;
}

static void pair_trim(struct runtime *runtime, bool bytes, uint64_t first) {
    struct ring_pair *pair = pair_change(runtime, bytes);
    if (first < pair->rings[1].from || !ring_clean(runtime, &pair->rings[0], bytes))
        return;
    pair->rings[0] = pair->rings[1];
    pair->rings[1] = (struct ring){0};
}

/* The key store has taken over, and the ring is empty. The ring of the initial layout takes its place. */
static void pair_retire(struct runtime *runtime, bool bytes) {
    const struct ring *ring = &pair_of(runtime, bytes)->rings[0];
    if (ring->cleaned == ring_pages(ring, bytes) ||
        !ring_clean(runtime, &pair_change(runtime, bytes)->rings[0], bytes))
        return;
    struct ring initial = {.length = bytes ? runtime->config.idempotency_bytes
                                           : runtime->config.idempotency_slots};
    initial.cleaned = (uint32_t)ring_pages(&initial, bytes);
    pair_change(runtime, bytes)->rings[0] = initial;
    runtime_rings_load(runtime);
}

void runtime_rings_trim(struct runtime *runtime) {
    const struct region_header *header = region(runtime);
    bool keys = runtime_rings_busy(runtime, false), bytes = runtime_rings_busy(runtime, true);
    if (keys)
        pair_trim(runtime, false, header->key_first);
    if (bytes)
        pair_trim(runtime, true, header->key_bytes_first);
    if (keys || bytes) {
        runtime_rings_load(runtime);
    } else if (header->key_next > 0 && header->key_first == header->key_next &&
               runtime_has(runtime, FEATURE_KEY_LOGS)) {
        pair_retire(runtime, false);
        pair_retire(runtime, true);
    }
}

static bool ring_holds(const struct runtime *runtime, const struct ring *ring, bool bytes) {
    if (ring->length > LENGTH_MAX)
        return false;
    uint64_t pages = ring_pages(ring, bytes), first_length = 0;
    if (ring->page == 0)
        first_length =
            bytes ? runtime->config.idempotency_bytes : runtime->config.idempotency_slots;
    return ring->cleaned <= pages &&
           (ring->page == 0 ? ring->length == first_length
                            : ring->page + pages <= runtime->state.page_count);
}

bool runtime_rings_hold(const struct runtime *runtime) {
    for (int bytes = 0; bytes < 2; bytes++) {
        const struct ring *rings = pair_of(runtime, bytes)->rings;
        if (!ring_holds(runtime, &rings[0], bytes) ||
            (rings[1].length != 0 &&
             (rings[1].page == 0 || !ring_holds(runtime, &rings[1], bytes))))
            return false;
    }
    return true;
}

void runtime_rings_runs(const struct runtime *runtime,
                        void (*take)(void *user, uint32_t page, uint32_t order), void *user) {
    for (int bytes = 0; bytes < 2; bytes++)
        for (int i = 0; i < 2; i++) {
            const struct ring *ring = &pair_of(runtime, bytes)->rings[i];
            if (ring->page != 0)
                take(user, ring->page, ring_order(ring, bytes));
        }
}
