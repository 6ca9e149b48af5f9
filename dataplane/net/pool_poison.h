/* pool_poison: poisons the data of free packet buffers (common/poison.h). Drivers allocate and free
 * buffers too, so this wraps the pool's ring. The pool must have no cache, which would bypass that.
 *
 * Threads: the one that creates and frees pools. */
#ifndef MAROON_NET_POOL_POISON_H
#define MAROON_NET_POOL_POISON_H

struct rte_mempool;

/* Call this after choosing the pool's ring, and before populating it. Returns 0 or a negative errno. */
int net_pool_poison(struct rte_mempool *pool);

/* Call this before freeing the pool. Accepts NULL. */
void net_pool_unpoison(struct rte_mempool *pool);

#endif
