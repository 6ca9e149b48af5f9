/* The pool of packet buffers, and the locking of packet memory. */
#include <rte_memzone.h>
#include <stdio.h>
#include <sys/mman.h>

#include "common/poison.h"
#include "dataplane/net/internal.h"
#include "dataplane/net/pool_poison.h"

#define CACHE_COUNT 256

void net_lock_memory(struct net *net, const void *memory, size_t bytes) {
    if (net->config.fabric != NET_FABRIC_UDP && mlock2(memory, bytes, MLOCK_ONFAULT) != 0)
        net->has_unlocked_memory = true;
}

static void lock_chunk(struct rte_mempool *pool, void *net, struct rte_mempool_memhdr *chunk,
                       unsigned index) {
    (void)pool;
    (void)index;
    net_lock_memory(net, chunk->addr, chunk->len);
}

static void free_zone(struct rte_mempool_memhdr *chunk, void *zone) {
    (void)chunk;
    (void)rte_memzone_free(zone);
}

/* DPDK would align the buffers only to cache lines. */
static bool populate_pages(struct rte_mempool *pool) {
    const struct rte_memzone *zone =
        rte_memzone_reserve_aligned(pool->name, (size_t)pool->size * NET_XDP_BUFFER_BYTES,
                                    SOCKET_ID_ANY, 0, NET_XDP_BUFFER_BYTES);
    if (!zone)
        return false;
    const int count = rte_mempool_populate_iova(pool, zone->addr, RTE_BAD_IOVA, zone->len,
                                                free_zone, (void *)zone);
    if (count <= 0)
        (void)rte_memzone_free(zone);
    return count == (int)pool->size;
}

static bool populate(struct rte_mempool *pool, const struct net *net) {
    const struct net_config *config = &net->config;
    struct rte_pktmbuf_pool_private sizes = {.mbuf_data_room_size =
                                                 (uint16_t)net->memory.data_bytes};
    /* The thread that revives a dead port uses the pool too. */
    const bool has_one_user = config->embedding.is_embedded && config->fabric != NET_FABRIC_PCI &&
                              !net_on_kernel_interface(net);
    if (rte_mempool_set_ops_byname(pool, has_one_user ? "ring_sp_sc" : "ring_mp_mc", NULL) ||
        net_pool_poison(pool))
        return false;
    rte_pktmbuf_pool_init(pool, &sizes);
    return config->fabric == NET_FABRIC_AF_XDP ? populate_pages(pool)
                                               : rte_mempool_populate_default(pool) >= 0;
}

bool net_pool_open(struct net *net) {
    static uint32_t number;
    char name[RTE_MEMPOOL_NAMESIZE];
    snprintf(name, sizeof name, "maroon-%u", number++);
    /* The threads that take turns with an embedded net would strand buffers in per-thread caches. */
    const bool has_caches = !POISON_ENABLED && !net->config.embedding.is_embedded;
    struct rte_mempool *pool = rte_mempool_create_empty(
        name, net->memory.mbuf_count, (uint32_t)sizeof(struct rte_mbuf) + net->memory.data_bytes,
        has_caches ? CACHE_COUNT : 0, sizeof(struct rte_pktmbuf_pool_private), SOCKET_ID_ANY,
        net_pool_flags(net->config.fabric));
    if (!pool || !populate(pool, net)) {
        rte_mempool_free(pool);
        return false;
    }
    rte_mempool_obj_iter(pool, rte_pktmbuf_init, NULL);
    rte_mempool_mem_iter(pool, lock_chunk, net);
    net->pool = pool;
    return true;
}

/* The buffers in one thread's cache are of no use to the others, so they do not count. */
bool net_pool_is_empty(const struct net *net) {
    return rte_mempool_get_ops(net->pool->ops_index)->get_count(net->pool) < NET_BURST_COUNT;
}

uint32_t net_pool_close(struct net *net) {
    const uint32_t held_count = net->pool ? rte_mempool_in_use_count(net->pool) : 0;
    net_pool_unpoison(net->pool);
    rte_mempool_free(net->pool);
    net->pool = NULL;
    return held_count;
}
