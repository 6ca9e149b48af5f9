/* reach: finds the functions that can reach mrn_task_wait, through direct or indirect calls.
 * Only these get code to suspend and resume (suspend.c), so all others pay nothing for it. */
#ifndef MAROON_WASM_REACH_H
#define MAROON_WASM_REACH_H

#include "wasm/module.h"

/* Fills in module->waits, indexed by function, or by reach_type for indirect calls. Also
 * validates every body. On failure, returns false and sets module->error. */
bool reach_find(struct module *module);

/* Records a reachable call, for control.c. */
void reach_add(struct module *module, uint32_t caller, uint32_t called);

static inline uint32_t reach_type(const struct module *module, const struct module_type *type) {
    return module->function_count + type->number;
}

#endif
