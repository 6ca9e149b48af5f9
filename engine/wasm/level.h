/* The level whose rules a module was built for. Pure. */
#ifndef MAROON_WASM_LEVEL_H
#define MAROON_WASM_LEVEL_H

#include <stdbool.h>
#include <stddef.h>

/* Whether the module uses ABI 4, or exports the function `rules_10`, which lower levels ignore. */
bool wasm_expects_level_10(const void *file, size_t file_bytes);

#endif
