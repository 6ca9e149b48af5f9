/* translate: a whole module as C, for any C compiler, without headers. Equal modules make equal C.
 * Its function maroon_call is a machine_call (machine.h). */
#ifndef MAROON_WASM_TRANSLATE_H
#define MAROON_WASM_TRANSLATE_H

#include <stdio.h>

#include "wasm/module.h"

/* Checks the bodies on its way; `out` NULL: that alone. False with the module's error. */
bool translate(struct module *module, FILE *out);

#endif
