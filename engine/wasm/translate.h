/* translate: turns a module into portable C that needs no headers. The output is deterministic.
 * Its function maroon_call is a machine_call (machine.h). */
#ifndef MAROON_WASM_TRANSLATE_H
#define MAROON_WASM_TRANSLATE_H

#include <stdio.h>

#include "wasm/module.h"

/* Also validates the bodies; if `out` is NULL, it only validates. On failure, returns false and
 * sets module->error. */
bool translate(struct module *module, FILE *out);

#endif
