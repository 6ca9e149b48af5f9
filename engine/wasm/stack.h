/* stack: the native stack on which a machine runs methods, so that neither `ulimit -s` nor the calling
 * thread decides how deep a method can go.
 *
 *   guard | room for imports and signal handlers | the module's frames (frames.h) | <- top
 *
 * It is reserved address space: only pages that a call has touched take memory. A trap leaves it by a
 * long jump, and nothing on it outlives a call. Threads: one call at a time. */
#ifndef MAROON_WASM_STACK_H
#define MAROON_WASM_STACK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "wasm/code.h"

#define STACK_IMPORTS_BYTES ((size_t)2 << 20)

/* For functions that run on such a stack, of which AddressSanitizer knows nothing. */
#define STACK_UNSANITIZED __attribute__((no_sanitize_address))

struct stack {
    uint8_t *bottom, *top; /* NULL: not open */
    uint8_t *caller_top;   /* with AddressSanitizer: the free part of the calling thread's stack */
};

typedef uint32_t (*stack_function)(struct code_run *run, uint32_t a, uint32_t b, uint32_t c);

/* False with errno. */
bool stack_open(struct stack *stack, size_t frames_bytes);
void stack_close(struct stack *stack); /* also one that is not open */

/* Returns function(run, a, b, c), called with the stack pointer at `top`, a multiple of 16. */
uint32_t stack_switch(struct code_run *run, uint32_t a, uint32_t b, uint32_t c,
                      stack_function function, uint8_t *top);

/* stack_run calls a module's code on the stack. stack_route_callbacks prepares its code_run, once.
 *
 * AddressSanitizer cannot follow a long jump from one stack to another. In its builds every callback
 * therefore switches back to the calling thread's stack, and only the module's code runs on this one. */
#ifdef __SANITIZE_ADDRESS__
uint32_t stack_run(struct stack *stack, stack_function function, struct code_run *run, uint32_t a,
                   uint32_t b, uint32_t c);
void stack_route_callbacks(struct code_run *run);
#else
static inline uint32_t stack_run(const struct stack *stack, stack_function function,
                                 struct code_run *run, uint32_t a, uint32_t b, uint32_t c) {
    return stack_switch(run, a, b, c, function, stack->top);
}

static inline void stack_route_callbacks(struct code_run *run) {
    (void)run;
}
#endif

#endif
