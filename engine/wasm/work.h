/* work: the work limit of one call or step, and what depends on it (docs/internals/abi.md).
 *
 * Below level 9, and in ABI 1, the limit is the constant in limits.h. Otherwise the runtime gives it for
 * each call, and the rules here apply: a call that nears the limit is reported, a module may get more fuel
 * to collect garbage, and a module that exceeds the limit may be asked for its source line.
 *
 * Determinism: all of it depends only on the module, the call and the limit.
 * Threads: as the machine. Errors: they stop the call. */
#ifndef MAROON_WASM_WORK_H
#define MAROON_WASM_WORK_H

#include "wasm/machine.h"

/* Provided by the runtime (runtime/exec/module.h). */
uint32_t module_work_limit(void);
void module_near_work_limit(uint64_t used, uint32_t limit);
bool module_has_cheap_scans(uint32_t abi);
bool module_has_large_failures(void); /* runtime/exec/failure_body.h */

/* Gives a step its full fuel. */
static inline void work_begin_step(struct wasm_machine *machine) {
    machine->run->fuel = machine->fuel;
    machine->logged = 0;
    machine->collecting = false;
}

/* Precedes a call, or its resumption. */
static inline void work_begin(struct wasm_machine *machine) {
    const uint32_t limit = machine->abi >= 2 ? module_work_limit() : 0;
    machine->adjustable = limit != 0;
    machine->fuel = limit != 0 ? limit : machine->limits.fuel;
    machine->scan_fuel =
        module_has_cheap_scans(machine->abi) ? WASM_CHEAP_SCAN_FUEL : WASM_READ_FUEL;
    machine->spent = 0;
    work_begin_step(machine);
}

/* Starts another step without a suspension. wasm_spent still counts the fuel already used. */
void work_next_step(struct wasm_machine *machine);

/* Reports a step that has used more than 80 % of its limit. */
static inline void work_end_step(const struct wasm_machine *machine) {
    const long long left = machine->run->fuel;
    if (__builtin_expect(5 * left < machine->fuel, 0) && machine->adjustable &&
        !machine->collecting)
        module_near_work_limit((uint64_t)(machine->fuel - left), (uint32_t)machine->fuel);
}

/* MRN_WAIT_COLLECT: the rest of the step gets fuel of its own. Only the first use in a step counts. */
void work_begin_collecting(struct wasm_machine *machine);

/* Charges for a log line. Stops the call if the step has logged too much. */
void work_log(struct code_run *run, uint32_t text_bytes);

/* Stops the call because its fuel has run out. If the module can locate itself, this runs it once more,
 * which ends in machine_stop; that must then come here again, whatever its reason. */
_Noreturn void work_stop(struct code_run *run);

#endif
