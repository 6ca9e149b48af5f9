#include "dataplane/net/sources.h"

#include <stdatomic.h>

struct place {
    _Atomic uint64_t *slot; /* the peer's own, or else the one that it should take */
    uint64_t entry;         /* as read from there */
    uint32_t tag;
};

/* A set fills from its start, so the search ends at the first free slot. */
static struct place find(struct net_sources *table, struct net_address peer) {
    const uint64_t hash = ((uint64_t)peer.ipv4 << 16 | peer.port) * UINT64_C(0x9e3779b97f4a7c15);
    _Atomic uint64_t *set = table->sets[hash >> (64 - NET_SOURCES_SET_BITS)];
    const uint32_t tag = (uint32_t)(hash >> (32 - NET_SOURCES_SET_BITS));
    for (uint32_t way = 0; way < NET_SOURCES_WAYS; way++) {
        const uint64_t entry = atomic_load_explicit(&set[way], memory_order_relaxed);
        if (entry >> 32 == tag || entry == 0)
            return (struct place){&set[way], entry, tag};
    }
    /* The victim changes, so that two peers do not keep displacing each other. */
    const uint32_t turn = atomic_load_explicit(&table->turn, memory_order_relaxed);
    return (struct place){&set[turn * UINT32_C(2654435769) / (UINT32_MAX / NET_SOURCES_WAYS + 1)],
                          0, tag};
}

void net_sources_set(struct net_sources *table, struct net_address peer, uint32_t own_ipv4) {
    const struct place place = find(table, peer);
    const uint64_t entry = (uint64_t)place.tag << 32 | own_ipv4;
    if (place.entry == entry) /* the cache line stays shared */
        return;
    atomic_store_explicit(place.slot, entry, memory_order_relaxed);
    atomic_fetch_add_explicit(&table->turn, 1, memory_order_relaxed);
}

uint32_t net_sources_get(struct net_sources *table, struct net_address peer) {
    return (uint32_t)find(table, peer).entry;
}
