/* heap: the allocator behind malloc and QuickJS.
 *
 * The heap has two parts. The frozen part is the image that every call starts from, and is never reused.
 * The rest belongs to the call. A waiting call is saved as its difference from the image, so free memory
 * must be zero by then.
 *
 * Threads: one. Errors: malloc returns NULL when the arena is full. */
#ifndef MAROON_TYPESCRIPT_HEAP_H
#define MAROON_TYPESCRIPT_HEAP_H

#include <stdint.h>

#include <quickjs.h>

/* Of the module's 64 MiB, the stack takes 1 MiB, and the node's heap most of the rest. */
#define HEAP_ARENA_BYTES (UINT32_C(44) << 20)
extern char heap_arena[HEAP_ARENA_BYTES]; /* arena.c */

extern const JSMallocFunctions HEAP_FUNCTIONS;

/* Merges neighboring free blocks and zeroes them, in time proportional to their number. Returns the bytes
 * that the call still uses. */
uint32_t heap_scrub(void);

/* Right after heap_scrub: the part of that result that is in large blocks, such as long strings. */
uint32_t heap_large_bytes(void);

/* Makes all that is allocated part of the image. Returns the address at which the image ends. */
void *heap_freeze(void);

#endif
