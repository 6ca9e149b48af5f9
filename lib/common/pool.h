/* pool: worker threads for what takes long, beside a loop that must not wait.
 *
 *   pool_put --> run, on a worker --> done, on the loop's thread, in any order
 *
 * Threads: the loop's; `run` is a worker's: what it touches is the job's, or nobody else's
 * meanwhile.
 * Ownership: a job is its maker's, and must stay until `done`, or until pool_stop has returned.
 * Errors: NO_MEMORY (no thread to be had). */
#ifndef MAROON_POOL_H
#define MAROON_POOL_H

#include "common/loop.h"

#define POOL_WORKERS_MAX 5

struct pool_job {
    void (*run)(struct pool_job *job, uint32_t worker); /* worker: below POOL_WORKERS_MAX */
    void (*done)(struct pool_job *job);
    struct pool_job *next; /* the pool's */
};

struct pool;

/* `workers` 0: one more than this thread may use processors. `name`: of its threads, 15 bytes. */
int pool_start(struct loop *loop, const char *name, uint32_t workers, struct pool **ret_pool);
void pool_put(struct pool *pool, struct pool_job *job);

/* Waits for what runs. Returns the jobs of which `done` was not called, run or not, linked by
 * `next`. NULL is allowed. */
struct pool_job *pool_stop(struct pool *pool);

#endif
