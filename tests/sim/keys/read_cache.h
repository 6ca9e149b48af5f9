/* Keeps the files that the simulator's main thread reads open and mapped, because system calls would
 * otherwise take most of a seed's time. It wraps libc's functions at link time, and changes no result:
 * a file that any thread replaces or deletes is opened again. */
#ifndef MAROON_TESTS_SIM_KEYS_READ_CACHE_H
#define MAROON_TESTS_SIM_KEYS_READ_CACHE_H

#include <stdbool.h>

/* Turns the cache on for the calling thread. Only one thread may call it. */
void read_cache_enable(void);

/* Call this after resizing a file in place, which only that thread may do, and before opening a file
 * for read(), because a cached descriptor keeps its offset. */
void read_cache_invalidate(const char *path);

/* While this is set, that thread cannot open the node's key files, as if it had no free descriptor. */
void read_cache_refuse_opens(bool refuses);

#endif
