/* function: checks the body of a function as WebAssembly's rules of validation say, and writes it as
 * C (code_prelude.h) in the same pass.
 *
 * In C a function is fN(m, room, p0, ...). The values in work are variables: iH or lH for the one at
 * height H, of 32 or 64 bits; v0, v1 ... are parameters and variables; L0, L1 ... labels; c0, c1 ...
 * what a pass of a loop costs, c0 the function itself. */
#ifndef MAROON_WASM_FUNCTION_H
#define MAROON_WASM_FUNCTION_H

#include <stdio.h>

#include "wasm/module.h"

/* One of the module's own functions. `out` NULL: it is only checked. False with the module's error. */
bool function_write(struct module *module, uint32_t place, FILE *out);

/* "static u32 f7(M *m, s32 room, u32 v0, u64 v1)" */
void function_head(const struct module *module, uint32_t place, FILE *out);

/* Its type of a pointer: "u32 (*)(M *, s32, u32, u64)" */
void function_pointer(const struct module_type *type, FILE *out);

const char *function_result(const struct module_type *type); /* "u32", "u64", "void" */

#endif
