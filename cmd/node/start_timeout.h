/* start_timeout: keeps systemd from killing a node whose start is long but makes progress.
 *
 * Fetching or loading a snapshot and replaying the journal either use the disk or keep a core busy. After each
 * second in which the process did one of these, a thread asks for another 60 s (EXTEND_TIMEOUT_USEC).
 * A start that has had to wait for a key file has no limit: a restart would only repeat the repair.
 *
 * Threads: one calls both functions.
 * Errors: none. Without a service manager or a thread, nothing is sent. */
#ifndef MAROON_START_TIMEOUT_H
#define MAROON_START_TIMEOUT_H

#include <pthread.h>
#include <semaphore.h>

struct start_timeout {
    pthread_t thread;
    sem_t stop;
    bool is_running;
    _Atomic bool is_unlimited; /* the caller sets it */
};

void start_timeout_begin(struct start_timeout *ret_timeout);
void start_timeout_end(struct start_timeout *timeout);

#endif
