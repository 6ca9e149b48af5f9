/* heap: the allocator behind malloc and QuickJS.
 *
 * The heap has two parts. The frozen part is the image that every call starts from, and is never reused.
 * The rest belongs to the call. A waiting call is saved as its difference from the image, so free memory
 * must be zero by then.
 *
 * Threads: one. Errors: when the arena is full, malloc calls heap_on_full, and then returns NULL. */
#ifndef MAROON_TYPESCRIPT_HEAP_H
#define MAROON_TYPESCRIPT_HEAP_H

#include <stdint.h>

#include <quickjs.h>

/* Of the module's 64 MiB, the stack takes 1 MiB, and the node's heap most of the rest. */
#define HEAP_ARENA_BYTES (UINT32_C(44) << 20)
extern char heap_arena[HEAP_ARENA_BYTES]; /* arena.c */

extern const JSMallocFunctions HEAP_FUNCTIONS;

/* Defined in call.c. It ends the call, and returns only while the image is built. */
void heap_on_full(void);

/* Merges neighboring free blocks and zeroes them, in time proportional to their number. Returns the bytes
 * that the call still uses. */
uint32_t heap_scrub(void);

/* Right after heap_scrub: the part of that result that is in large blocks, such as long strings. */
uint32_t heap_large_bytes(void);

/* Makes all that is allocated part of the image. Returns the address at which the image ends. */
void *heap_freeze(void);

#endif
