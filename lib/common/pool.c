#include "common/pool.h"

#include <assert.h>
#include <pthread.h>
#include <sched.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "maroon/error.h"

struct jobs {
    struct pool_job *first, **last;
};

struct pool {
    struct loop *loop;
    int done_fd; /* readable: jobs are done */
    pthread_t workers[POOL_WORKERS_MAX];
    uint32_t worker_count;

    pthread_mutex_t lock; /* of all below */
    pthread_cond_t wake;
    bool stop;
    uint32_t started; /* workers */
    struct jobs todo, done;
};

static void jobs_empty(struct jobs *jobs) {
    jobs->first = NULL;
    jobs->last = &jobs->first;
}

static void jobs_put(struct jobs *jobs, struct pool_job *job) {
    job->next = NULL;
    *jobs->last = job;
    jobs->last = &job->next;
}

static struct pool_job *jobs_take(struct jobs *jobs) {
    struct pool_job *job = jobs->first;
    if (job && !(jobs->first = job->next))
        jobs->last = &jobs->first;
    return job;
}

static void *work(void *context) {
    struct pool *pool = context;
    pthread_mutex_lock(&pool->lock);
    uint32_t worker = pool->started++;
    while (!pool->stop) {
        struct pool_job *job = jobs_take(&pool->todo);
        if (!job) {
            pthread_cond_wait(&pool->wake, &pool->lock);
            continue;
        }
        pthread_mutex_unlock(&pool->lock);
        job->run(job, worker);
        pthread_mutex_lock(&pool->lock);
        jobs_put(&pool->done, job);
        uint64_t one = 1;
        ssize_t put = write(pool->done_fd, &one, sizeof one);
        assert(put == sizeof one);
        (void)put;
    }
    pthread_mutex_unlock(&pool->lock);
    return NULL;
}

static void on_done(void *context, int fd, uint32_t events) {
    struct pool *pool = context;
    uint64_t count;
    (void)events;
    if (read(fd, &count, sizeof count) < 0)
        return;
    pthread_mutex_lock(&pool->lock);
    struct pool_job *job = pool->done.first;
    jobs_empty(&pool->done);
    pthread_mutex_unlock(&pool->lock);
    while (job) {
        struct pool_job *next = job->next; /* `done` may put it again */
        job->done(job);
        job = next;
    }
}

/* One more than processors: now and then one waits for the file. */
static uint32_t processors(void) {
    cpu_set_t allowed;
    int count = sched_getaffinity(0, sizeof allowed, &allowed) ? 1 : CPU_COUNT(&allowed);
    return count < 1 ? 1 : count >= POOL_WORKERS_MAX ? POOL_WORKERS_MAX : (uint32_t)count + 1;
}

int pool_start(struct loop *loop, const char *name, uint32_t workers, struct pool **ret_pool) {
    workers = workers ? workers : processors();
    struct pool *pool = calloc(1, sizeof *pool);
    if (!pool)
        return MRN_ERR_NO_MEMORY;
    pool->loop = loop;
    jobs_empty(&pool->todo);
    jobs_empty(&pool->done);
    pthread_mutex_init(&pool->lock, NULL);
    pthread_cond_init(&pool->wake, NULL);
    pool->done_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    bool watched = pool->done_fd >= 0 && !loop_fd_set(loop, pool->done_fd, EPOLLIN, on_done, pool);
    for (uint32_t i = 0; watched && i < workers; i++)
        if (!pthread_create(&pool->workers[pool->worker_count], NULL, work, pool))
            pthread_setname_np(pool->workers[pool->worker_count++], name);
    if (!pool->worker_count) {
        (void)pool_stop(pool);
        return MRN_ERR_NO_MEMORY;
    }
    *ret_pool = pool;
    return 0;
}

void pool_put(struct pool *pool, struct pool_job *job) {
    pthread_mutex_lock(&pool->lock);
    jobs_put(&pool->todo, job);
    pthread_cond_signal(&pool->wake);
    pthread_mutex_unlock(&pool->lock);
}

struct pool_job *pool_stop(struct pool *pool) {
    if (!pool)
        return NULL;
    pthread_mutex_lock(&pool->lock);
    pool->stop = true;
    pthread_cond_broadcast(&pool->wake);
    pthread_mutex_unlock(&pool->lock);
    for (uint32_t i = 0; i < pool->worker_count; i++)
        pthread_join(pool->workers[i], NULL);
    if (pool->done_fd >= 0) {
        loop_fd_clear(pool->loop, pool->done_fd);
        close(pool->done_fd);
    }
    *pool->done.last = pool->todo.first;
    struct pool_job *left = pool->done.first;
    pthread_cond_destroy(&pool->wake);
    pthread_mutex_destroy(&pool->lock);
    free(pool);
    return left;
}
