/* The arena has a file of its own, so that build.sh can link it above all other data. */
#include "heap.h"

_Alignas(256) char heap_arena[HEAP_ARENA_BYTES];
