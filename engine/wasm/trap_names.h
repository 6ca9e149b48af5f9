/* trap_names: the names of a module's functions, for reporting where a call trapped.
 *
 * They come from the name section, which nothing validates. In ABI 2, Rust's legacy names are
 * demangled. A name is cut to fit WASM_TRAP_LOCATION_BYTES, and each byte that is not printable ASCII
 * becomes '?'. Errors contain these names from level 8 on, so these rules are part of the level.
 * Threads: one at a time. */
#ifndef MAROON_WASM_TRAP_NAMES_H
#define MAROON_WASM_TRAP_NAMES_H

#include "wasm/module.h"

struct trap_names;

/* Copies the names. NULL: no memory. */
struct trap_names *trap_names_open(const struct module *module);
void trap_names_close(struct trap_names *names); /* or NULL */

/* The function's name. If it has none: "function 17", or in ABI 2 "the application's code". Valid until
 * the next call. */
const char *trap_names_get(struct trap_names *names, uint32_t function);

#endif
