/* sleeper: a thread that sleeps while nothing waits for it, and those that wake it.
 *
 *   the thread: sleeper_begin -> looks once more at all that could wait for it -> sleeps until
 *               `fd` is readable, or not at all -> sleeper_end
 *   others:     put something where it looks -> sleeper_wake
 *
 * A full fence on both sides: either the waker sees the thread asleep, or the thread sees what was
 * put when it looks once more. So nothing is overlooked, and waking an awake thread costs no system
 * call.
 * Threads: begin and end are the thread's own, wake anybody's.
 * Errors: MRN_ERR_IO when there is no descriptor. */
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
void sleeper_close(struct sleeper *sleeper); /* also one that is not open */

void sleeper_begin(struct sleeper *sleeper);
/* `woken`: a descriptor ended the sleep. Then the wake-up is cleared. */
void sleeper_end(struct sleeper *sleeper, bool woken);

void sleeper_wake(struct sleeper *sleeper);

#endif
