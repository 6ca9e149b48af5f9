/* machine: what wasm.h calls one; for imports.c and tests. */
#ifndef MAROON_WASM_MACHINE_H
#define MAROON_WASM_MACHINE_H

#include "wasm/code.h"
#include "wasm/compile.h"
#include "wasm/optimizer.h"
#include "wasm/stack.h"

struct schema;
struct schema_memory;
struct trap_names;

typedef uint32_t (*machine_call)(struct code_run *run, uint32_t method, uint32_t request,
                                 uint32_t response);

struct machine_table { /* what of its rows imports touch */
    uint32_t row_bytes, align_bytes;
    uint32_t key_bytes;   /* up to the last field of the key: there may be no more than that */
    uint32_t short_below; /* a row that begins below is all there, in two lines at most */
};

struct machine_method { /* of its structs, as a call begins; the request is at heap_at */
    uint32_t request_bytes, response_at, response_bytes;
    uint32_t free_at; /* behind them */
};

struct wasm_machine {
    struct code_run *run; /* the head of one piece of memory (code.h) */
    size_t run_bytes;
    uint8_t *marks, *memory;
    uint32_t memory_bytes;
    uint32_t *lines; /* that are marked; saved.c needs as many again to sort them */
    uint32_t line_count;
    uint8_t *image; /* the memory's first bytes, as each call finds them; zeros follow */
    uint32_t image_bytes, image_zeros_bytes; /* of which so many are zeros: the stack */
    uint64_t *globals;
    uint32_t global_count;
    uint32_t heap_at;
    uint32_t free_at; /* the next mrn_call_alloc is from here */
    uint32_t method;  /* of the running call */
    struct schema_memory *spans;
    struct schema *schema;
    struct machine_table *tables;
    uint32_t table_count;
    struct machine_method *methods;
    machine_call call;
    void *object;
    struct stack stack;                    /* on which `call` runs */
    struct optimizer_subscriber optimized; /* may replace `call` and `stack` between two calls */
    uint32_t entry_function;               /* the index of the exported `call` */
    bool trapped;                          /* the last call did, in run->function */
    struct trap_names *names;
    uint32_t stack_pointer; /* a global's place, or UINT32_MAX */
    /* Of a call that waits (saved.h): */
    unsigned long long *words; /* of functions: room */
    uint32_t zeros;            /* not read yet */
    uint8_t
        *saved; /* between the two: compilers load neighbours at once, and wait for both stores */
    uint32_t saved_bytes;
    const uint8_t *taken_at, *taken_end;
    uint32_t woken; /* what mrn_task_wait returns then */
    struct wasm_limits limits;
    long long fuel;               /* limits.fuel, in the type of run->fuel */
    unsigned long long *kept_end; /* in `words`: the frames of a waiting call end here */
    uint64_t spent;               /* before the fuel that there is now */
};

/* wasm_open with other compilers. */
struct wasm_machine *machine_open(const void *file, size_t file_bytes,
                                  const struct compiler *compilers, const char *directory,
                                  char ret_error[WASM_ERROR_BYTES]);

/* Ends the call as a trap. `why` is an enum code_stop. */
_Noreturn void machine_stop(struct code_run *run, unsigned why);

/* Precedes any other stop that counts as a trap. Returns wasm_trap_location. */
const char *machine_note_trap(struct code_run *run);

/* Memory of the application, for an import. The call is stopped when it is not all there. */
static inline const void *machine_read(struct code_run *run, uint32_t at, uint32_t length_bytes) {
    const struct wasm_machine *machine = run->machine;
    if (length_bytes > machine->memory_bytes || at > machine->memory_bytes - length_bytes)
        machine_stop(run, CODE_STOP_MEMORY);
    return machine->memory + at;
}

/* Marks the lines that are not. */
void *machine_mark(struct code_run *run, uint32_t at, uint32_t length_bytes);

static inline void *machine_write(struct code_run *run, uint32_t at, uint32_t length_bytes) {
    const struct wasm_machine *machine = run->machine;
    uint32_t last = length_bytes - 1;
    if (last < CODE_LINE_BYTES && last < machine->memory_bytes &&
        at < machine->memory_bytes - last && machine->marks[at / CODE_LINE_BYTES] &&
        machine->marks[(at + last) / CODE_LINE_BYTES]) /* no more than these two */
        return machine->memory + at;
    return machine_mark(run, at, length_bytes);
}

static inline void machine_pay(struct code_run *run, uint32_t units) {
    run->fuel -= units;
    if (run->fuel < 0)
        machine_stop(run, CODE_STOP_FUEL);
}

/* As at the beginning of a call. What was taken still counts for wasm_spent. */
void machine_refuel(struct code_run *run);

#endif
