#include "wasm/stack.h"

#include <assert.h>
#include <errno.h>
#include <sys/mman.h>

#include "wasm/imports.h"
#include "wasm/machine.h"

#define GUARD_BYTES ((size_t)64 << 10) /* a multiple of every page size */

bool stack_open(struct stack *stack, size_t frames_bytes) {
    size_t usable_bytes = (STACK_IMPORTS_BYTES + frames_bytes + GUARD_BYTES - 1) & -GUARD_BYTES;
    uint8_t *bottom = mmap(NULL, GUARD_BYTES + usable_bytes, PROT_NONE,
                           MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_STACK, -1, 0);
    if (bottom == MAP_FAILED)
        return false;
    *stack = (struct stack){.bottom = bottom, .top = bottom + GUARD_BYTES + usable_bytes};
    assert((uintptr_t)stack->top % 16 == 0); /* stack_switch requires it */
    if (mprotect(bottom + GUARD_BYTES, usable_bytes, PROT_READ | PROT_WRITE) != 0) {
        int error = errno;
        stack_close(stack);
        errno = error;
        return false;
    }
    /* Large frames are touched sparsely: huge pages would make all of them resident. */
    (void)madvise(bottom + GUARD_BYTES, usable_bytes, MADV_NOHUGEPAGE);
    return true;
}

void stack_close(struct stack *stack) {
    if (stack->bottom != NULL)
        munmap(stack->bottom, (size_t)(stack->top - stack->bottom));
    *stack = (struct stack){0};
}

#ifdef __SANITIZE_ADDRESS__

/* Every callback takes integers in registers or 8-byte stack slots, so one signature that is long
 * enough forwards them all. */
#    define WORDS                                                                           \
        uint64_t a, uint64_t b, uint64_t c, uint64_t d, uint64_t e, uint64_t f, uint64_t g, \
            uint64_t h
typedef uint64_t (*callback)(struct code_run *run, WORDS);
typedef void (*any_function)(void);

struct forwarded {
    callback function;
    struct code_run *run;
    uint64_t words[8], result;
};

static struct code_run direct; /* the real callbacks, which are the same for every machine */

STACK_UNSANITIZED static uint32_t call_forwarded(struct code_run *argument, uint32_t a, uint32_t b,
                                                 uint32_t c) {
    struct forwarded *call = (struct forwarded *)argument;
    const uint64_t *w = call->words;
    (void)a, (void)b, (void)c;
    call->result = call->function(call->run, w[0], w[1], w[2], w[3], w[4], w[5], w[6], w[7]);
    return 0;
}

STACK_UNSANITIZED static uint64_t forward(any_function function, struct code_run *run, WORDS) {
    const struct stack *stack = &((const struct wasm_machine *)run->machine)->stack;
    struct forwarded call = {(callback)function, run, {a, b, c, d, e, f, g, h}, 0};
    uintptr_t here = (uintptr_t)__builtin_frame_address(0);
    if (here < (uintptr_t)stack->bottom || here >= (uintptr_t)stack->top)
        (void)call_forwarded((struct code_run *)&call, 0, 0, 0); /* one callback uses another */
    else
        (void)stack_switch((struct code_run *)&call, 0, 0, 0, call_forwarded, stack->caller_top);
    return call.result;
}

#    define THUNK(name, function)                                                     \
        STACK_UNSANITIZED static uint64_t thunk_##name(struct code_run *run, WORDS) { \
            return forward((any_function)(function), run, a, b, c, d, e, f, g, h);    \
        }
THUNK(stop, direct.stop)
THUNK(copy, direct.copy)
THUNK(fill, direct.fill)
THUNK(take, direct.take)
#    define IMPORT(name, ...) THUNK(name, import_functions[IMPORT_##name])
#    include "wasm/imports.def"
#    undef IMPORT

static const any_function IMPORT_THUNKS[IMPORT_COUNT] = {
#    define IMPORT(name, ...) (any_function) thunk_##name,
#    include "wasm/imports.def"
#    undef IMPORT
};

#    define ROUTE(name) \
        (direct.name = run->name, run->name = (__typeof__(run->name))(any_function)thunk_##name)

void stack_route_callbacks(struct code_run *run) {
    ROUTE(stop);
    ROUTE(copy);
    ROUTE(fill);
    ROUTE(take);
    run->imports = IMPORT_THUNKS;
}

__attribute__((noinline)) STACK_UNSANITIZED uint32_t stack_run(struct stack *stack,
                                                               stack_function function,
                                                               struct code_run *run, uint32_t a,
                                                               uint32_t b, uint32_t c) {
    enum { OWN_FRAMES_BYTES = 1024 }; /* of this function and stack_switch */
    stack->caller_top = (uint8_t *)__builtin_frame_address(0) - OWN_FRAMES_BYTES;
    return stack_switch(run, a, b, c, function, stack->top);
}

#endif
