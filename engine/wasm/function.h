/* function: validates a function body by WebAssembly's rules, and translates it to C
 * (code_prelude.h) in the same pass.
 *
 * The C function is fN(m, room, v0, ...), and uses these names:
 *   iH, lH      the 32-bit or 64-bit operand at stack height H
 *   v0, v1 ...  parameters and locals
 *   L0, L1 ...  labels
 *   c0, c1 ...  fuel costs (fuel.c) */
#ifndef MAROON_WASM_FUNCTION_H
#define MAROON_WASM_FUNCTION_H

#include <stdio.h>

#include "wasm/module.h"

/* Translates a function that is not imported, or only validates it if `out` is NULL. On failure,
 * returns false and sets module->error. */
bool function_write(struct module *module, uint32_t place, FILE *out);

/* "static u32 f7(M *m, s32 room, u32 v0, u64 v1)" */
void function_head(const struct module *module, uint32_t place, FILE *out);

/* Writes the function pointer type: "u32 (*)(M *, s32, u32, u64)" */
void function_pointer(const struct module_type *type, FILE *out);

const char *function_result(const struct module_type *type); /* "u32", "u64", "void" */

#endif
