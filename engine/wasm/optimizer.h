/* optimizer: compiles large modules with an optimizing compiler in the background, while their machines
 * run quickly compiled code.
 *
 * Machines with the same C text and cache directory share one compilation. One compiler runs at a time
 * in a process, and the newest request goes first. The compiler is killed when its last subscriber
 * leaves or the process dies. A failure is logged, and the machines keep their code.
 *
 * Threads: any. The functions can wait for a short time, so not the thread that executes calls. */
#ifndef MAROON_WASM_OPTIMIZER_H
#define MAROON_WASM_OPTIMIZER_H

#include <stdatomic.h>

#include "wasm/compile.h"
#include "wasm/stack.h"

struct optimization;

/* Part of a machine, initially all zeros. Once `ready` is set (release), `call` and `stack` belong to
 * the machine, which also closes the stack. `call` is valid until optimizer_unsubscribe. */
struct optimizer_subscriber {
    _Atomic bool ready;
    stack_function call;
    struct stack stack;
    struct optimization *optimization;
    struct optimizer_subscriber *next;
};

/* Copies what it needs from `source`. Does nothing if no optimizing compiler is installed. */
void optimizer_subscribe(struct optimizer_subscriber *subscriber,
                         const struct compile_source *source, const char *directory);

/* Subscribes to the same compilation as `other`, if it has one. It must stay subscribed meanwhile. */
void optimizer_join(struct optimizer_subscriber *subscriber,
                    const struct optimizer_subscriber *other);

/* Also accepts a subscriber that never subscribed. */
void optimizer_unsubscribe(struct optimizer_subscriber *subscriber);

#endif
