/* reach: from which functions of a module mrn_task_wait can be reached: by calls, and by pointers to
 * functions of a type. Only these can be left while a call waits (suspend.c); the others, and files
 * that never wait, are as if there were no such thing. */
#ifndef MAROON_WASM_REACH_H
#define MAROON_WASM_REACH_H

#include "wasm/module.h"

/* Fills module->waits: by the places of functions, and by reach_type for calls through pointers.
 * Checks all bodies on its way. False with the module's error. */
bool reach_find(struct module *module);

/* For control.c, about each call that may be reached. */
void reach_add(struct module *module, uint32_t caller, uint32_t called);

static inline uint32_t reach_type(const struct module *module, const struct module_type *type) {
    return module->function_count + type->number;
}

#endif
