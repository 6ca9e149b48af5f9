/* sleeper: lets an idle thread sleep, and other threads wake it.
 *
 *   the sleeper:  sleeper_begin -> check for work again -> if none, poll `fd` -> sleeper_end
 *   a waker:      publish work -> sleeper_wake
 *
 * Both sides use a full fence, so either the waker sees that the thread is asleep, or the thread
 * sees the work. No wake-up is lost, and waking a running thread costs no system call.
 * Threads: only the sleeper calls begin and end; any thread may wake it.
 * Errors: MRN_ERR_IO if no descriptor is available. */
#ifndef MAROON_SLEEPER_H
#define MAROON_SLEEPER_H

#include <stdatomic.h>
#include <stdbool.h>

struct sleeper {
    int fd; /* an eventfd; -1: not open */
    _Atomic bool asleep;
    _Atomic bool signaled; /* `fd` is readable, or a waker is about to make it so */
};

int sleeper_open(struct sleeper *sleeper);
void sleeper_close(struct sleeper *sleeper); /* safe if it was never opened */

void sleeper_begin(struct sleeper *sleeper);
/* `woken`: a descriptor ended the sleep. Then the wake-up is cleared. */
void sleeper_end(struct sleeper *sleeper, bool woken);

void sleeper_wake(struct sleeper *sleeper);

#endif
