/* The level whose rules a module was built for. Pure. */
#ifndef MAROON_WASM_LEVEL_H
#define MAROON_WASM_LEVEL_H

#include <stdbool.h>
#include <stddef.h>

/* Whether the module uses ABI 4, or else exports the function `rules_10`. Lower levels ignore that export, so it
 * does not count for a call that began at one of them. */
bool wasm_expects_level_10(const void *file, size_t file_bytes, bool began_at_level_10);

#endif
