/* thread_stacks: gives every thread of a program the same amount of stack, whatever `ulimit -s` says.
 * glibc would size new threads by that limit, and give them 2 MiB when there is none. */
#ifndef MAROON_COMMON_THREAD_STACKS_H
#define MAROON_COMMON_THREAD_STACKS_H

#include <stddef.h>

#define THREAD_STACK_BYTES ((size_t)8 << 20)

/* Call this first in main, before any thread starts. It sets the default size for new threads and
 * raises the soft limit for the main thread. If the hard limit forbids that, it does not return: it
 * calls `program` (main itself) again on a stack of its own, and exits with the result. */
void thread_stacks_init(int (*program)(int argc, char **argv), int argc, char **argv);

#endif
