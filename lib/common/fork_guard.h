/* fork_guard: keeps fork out of code that holds a process-wide lock.
 *
 * A child has only the thread that forked, so a lock that another thread held stays locked for ever.
 * libc's resolver and GnuTLS have such locks. Our threads use them between fork_guard_enter and
 * fork_guard_leave, and a fork waits until no thread is in between.
 *
 * The wait is limited. A thread that needs longer is waiting for the network, which it does without
 * these locks, and a DNS outage must not stop the program that has linked us.
 *
 * Threads: any. Sections may nest, and do not exclude each other. A section must not fork. */
#ifndef MAROON_FORK_GUARD_H
#define MAROON_FORK_GUARD_H

#include <pthread.h>
#include <stdbool.h>

#include "common/clock.h"

#define FORK_GUARD_WAIT_US 2000000

struct fork_guard {
    pthread_once_t once;
    pthread_rwlock_t lock; /* sections read, and a fork writes */
    pthread_mutex_t forking;
    bool is_locked; /* guarded by `forking` */
};

/* Weak, so that a program has one, also if it links the session table without lib/common. */
/* NOLINTNEXTLINE(misc-definitions-in-headers) */
__attribute__((weak)) struct fork_guard fork_guard = {PTHREAD_ONCE_INIT, PTHREAD_RWLOCK_INITIALIZER,
                                                      PTHREAD_MUTEX_INITIALIZER, false};

static inline void fork_guard_before_fork(void) {
    pthread_mutex_lock(&fork_guard.forking);
    const struct timespec until = clock_deadline(FORK_GUARD_WAIT_US);
    fork_guard.is_locked =
        pthread_rwlock_clockwrlock(&fork_guard.lock, CLOCK_MONOTONIC, &until) == 0;
}

static inline void fork_guard_in_parent(void) {
    if (fork_guard.is_locked)
        pthread_rwlock_unlock(&fork_guard.lock);
    pthread_mutex_unlock(&fork_guard.forking);
}

static inline void fork_guard_in_child(void) {
    pthread_rwlock_init(&fork_guard.lock, NULL);
    pthread_mutex_unlock(&fork_guard.forking);
}

static inline void fork_guard_install(void) {
    (void)pthread_atfork(fork_guard_before_fork, fork_guard_in_parent, fork_guard_in_child);
}

static inline void fork_guard_enter(void) {
    pthread_once(&fork_guard.once, fork_guard_install);
    pthread_rwlock_rdlock(&fork_guard.lock);
}

static inline void fork_guard_leave(void) {
    pthread_rwlock_unlock(&fork_guard.lock);
}

#endif
