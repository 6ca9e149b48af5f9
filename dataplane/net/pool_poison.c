#include "dataplane/net/pool_poison.h"

#include <rte_mbuf.h>
#include <stdio.h>

#include "common/poison.h"

#define OPS_NAME "maroon_poisoned"

static const struct rte_mempool_ops *ring;

static int enqueue(struct rte_mempool *pool, void *const *buffers, unsigned count) {
    for (unsigned i = 0; i < count; i++)
        poison((struct rte_mbuf *)buffers[i] + 1, pool->elt_size - sizeof(struct rte_mbuf));
    return ring->enqueue(pool, buffers, count);
}

static int dequeue(struct rte_mempool *pool, void **buffers, unsigned count) {
    const int error = ring->dequeue(pool, buffers, count);
    for (unsigned i = 0; error == 0 && i < count; i++)
        unpoison(buffers[i], pool->elt_size);
    return error;
}

int net_pool_poison(struct rte_mempool *pool) {
    if (!POISON_ENABLED)
        return 0;
    if (ring == NULL) {
        ring = rte_mempool_get_ops(pool->ops_index);
        struct rte_mempool_ops ops = *ring;
        snprintf(ops.name, sizeof ops.name, OPS_NAME);
        ops.enqueue = enqueue;
        ops.dequeue = dequeue;
        (void)rte_mempool_register_ops(&ops); /* after a failure, the name is not found */
    }
    return rte_mempool_set_ops_byname(pool, OPS_NAME, NULL);
}

void net_pool_unpoison(struct rte_mempool *pool) {
    const struct rte_mempool_memhdr *chunk;
    if (pool == NULL)
        return;
    STAILQ_FOREACH(chunk, &pool->mem_list, next) {
        unpoison_mapping(chunk->addr, chunk->len);
    }
}
