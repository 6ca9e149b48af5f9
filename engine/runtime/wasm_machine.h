/* wasm_machine: connects a runtime to WebAssembly. Nodes, readers and tools must run modules in the same
 * way, and differ only in how they find compiled code. Pure; any thread. */
#ifndef MAROON_RUNTIME_WASM_MACHINE_H
#define MAROON_RUNTIME_WASM_MACHINE_H

#include "runtime/deployed.h"
#include "wasm/wasm.h"

static inline struct runtime_machine
runtime_wasm_machine(void *(*find)(void *user, const struct wire_hash *code),
                     bool (*refused)(void *user, const struct wire_hash *code), void *user) {
    return (struct runtime_machine){.find = find,
                                    .refused = refused,
                                    .call = wasm_call,
                                    .save = wasm_save,
                                    .resume = wasm_resume,
                                    .spent = wasm_spent,
                                    .trap_location = wasm_trap_location,
                                    .span_calls = &wasm_span_calls,
                                    .user = user};
}

#endif
