#include "wasm/work.h"

#include <maroon/log.h>
#include <maroon/module.h>

#include "proto/reasons.h"
#include "wasm/imports.h"

void work_next_step(struct wasm_machine *machine) {
    machine->spent = wasm_spent(machine);
    work_begin_step(machine);
}

/* Changes the fuel that is left, but not what wasm_spent returns. */
static void set_fuel(struct wasm_machine *machine, long long fuel) {
    machine->spent += (uint64_t)(fuel - machine->run->fuel);
    machine->run->fuel = fuel;
}

void work_begin_collecting(struct wasm_machine *machine) {
    if (machine->collecting)
        return;
    work_end_step(machine);
    machine->collecting = true;
    set_fuel(machine, WASM_COLLECT_LIMITS * machine->fuel);
}

void work_log(struct code_run *run, uint32_t text_bytes) {
    struct wasm_machine *machine = run->machine;
    const uint32_t units =
        WASM_LOG_FUEL + (text_bytes < MRN_LOG_MAX_BYTES ? text_bytes : MRN_LOG_MAX_BYTES);
    machine_pay(run, units);
    machine->logged += units;
    if (machine->logged <= WASM_LOGGED_MAX)
        return;
    (void)machine_note_trap(run);
    module_stop_reason(REASON_LOG_LIMIT, NULL, "%d|%d", WASM_LOGGED_MAX, WASM_LOG_FUEL);
}

/* ---- exceeding the limit ---- */

STACK_UNSANITIZED static void refuse_import(struct code_run *run) {
    run->stop(run, CODE_STOP_FUEL);
}

__extension__ static void (*const NO_IMPORTS[WASM_IMPORTS_MAX])(void) = {
    [0 ... WASM_IMPORTS_MAX - 1] = (void (*)(void))refuse_import};

STACK_UNSANITIZED static uint32_t call_locate(struct code_run *run, uint32_t method,
                                              uint32_t request, uint32_t response) {
    struct wasm_machine *machine = run->machine;
    machine->locating.text_at = machine->call(run, method, request, response);
    run->stop(run, CODE_STOP_FUEL);
    __builtin_unreachable();
}

/* The stopped functions never return, so this may overwrite their native stack, and its own frame. */
_Noreturn static void begin_locating(struct wasm_machine *machine) {
    struct code_run *run = machine->run;
    machine->locating = (struct machine_locating){.imports = run->imports, .fuel = run->fuel};
    run->imports = NO_IMPORTS;
    run->fuel = WASM_LOCATE_FUEL;
    run->move = CODE_STAYS;
    (void)stack_run(&machine->stack, call_locate, run, MRN_METHOD_LOCATE, 0, 0);
    __builtin_unreachable();
}

static void end_locating(struct wasm_machine *machine) {
    struct machine_locating *locating = &machine->locating;
    machine->run->imports = locating->imports;
    machine->run->fuel = locating->fuel;
    locating->imports = NULL;
    if (locating->text_at == 0 || locating->text_at >= machine->memory_bytes)
        return;
    const uint8_t *text = machine->memory + locating->text_at;
    for (uint32_t i = 0; i < sizeof locating->text - 1 &&
                         i < machine->memory_bytes - locating->text_at && text[i] != '\0';
         i++)
        locating->text[i] = (char)(text[i] >= ' ' && text[i] <= '~' ? text[i] : '?');
    if (locating->text[0] != '\0')
        machine->trap_location = locating->text;
}

void work_stop(struct code_run *run) {
    struct wasm_machine *machine = run->machine;
    if (machine_is_locating(machine)) {
        end_locating(machine);
    } else {
        (void)machine_note_trap(run);
        if (machine->locates && machine->adjustable)
            begin_locating(machine);
    }
    module_stop_reason(REASON_WORK_LIMIT, "the call takes too long", "%lld|%s", machine->fuel,
                       machine->trap_location);
}
