/* frames: an upper bound on the native stack that a module's machine code can use.
 *
 * A call's depth is limited in units of room (limits.h), which every node counts alike. Compilers turn
 * a unit into very different numbers of bytes, so the bound comes from the frames of the code that will
 * run: the worst ratio of bytes to room of any function, times the room of a call. No module is refused
 * for its frames, and nothing checks the stack pointer at run time.
 *
 * The bound does not include imports: stack.h adds room for them. Threads: any. */
#ifndef MAROON_WASM_FRAMES_H
#define MAROON_WASM_FRAMES_H

#include "wasm/module.h"

/* The symbol of an array with every function, in code whose compiler writes no report. */
#define FRAMES_FUNCTION_LIST "maroon_functions"

/* From the file that -fstack-usage of gcc or clang wrote. Returns bytes, or 0 if the report cannot be
 * read, is incomplete, or has a frame without a bound. */
size_t frames_from_report(const struct module *module, const char *path);

/* By calling each function of a loaded object without fuel, so that it traps right after its prologue.
 * That is only valid for a compiler that allocates the whole frame there, as tcc does. Returns bytes, or
 * 0 if the object has no FRAMES_FUNCTION_LIST or memory is short. */
size_t frames_by_probing(const struct module *module, void *object);

#endif
