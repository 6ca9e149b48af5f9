#include "common/thread_stacks.h"

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <ucontext.h>

#define GUARD_BYTES ((size_t)64 << 10)

static struct {
    int (*program)(int argc, char **argv); /* NULL before the first call */
    int argc;
    char **argv;
    ucontext_t context;
} start;

static void set_thread_default(void) {
    pthread_attr_t attributes;
    if (pthread_getattr_default_np(&attributes) != 0)
        return;
    if (pthread_attr_setstacksize(&attributes, THREAD_STACK_BYTES) == 0)
        (void)pthread_setattr_default_np(&attributes);
    (void)pthread_attr_destroy(&attributes);
}

/* The kernel reads the limit each time the stack grows. Returns whether it is high enough now. */
static bool raise_soft_limit(void) {
    struct rlimit limit;
    if (getrlimit(RLIMIT_STACK, &limit) != 0 || limit.rlim_cur >= THREAD_STACK_BYTES)
        return true;
    limit.rlim_cur = limit.rlim_max < THREAD_STACK_BYTES ? limit.rlim_max : THREAD_STACK_BYTES;
    return setrlimit(RLIMIT_STACK, &limit) == 0 && limit.rlim_cur == THREAD_STACK_BYTES;
}

static void run_program(void) {
    exit(start.program(start.argc, start.argv));
}

/* Returns only if that is not possible; the program then tries with the stack that it has. */
static void restart_on_own_stack(void) {
    uint8_t *bottom = mmap(NULL, GUARD_BYTES + THREAD_STACK_BYTES, PROT_READ | PROT_WRITE,
                           MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
    if (bottom == MAP_FAILED || getcontext(&start.context) != 0)
        return;
    (void)mprotect(bottom, GUARD_BYTES, PROT_NONE);
    start.context.uc_stack =
        (stack_t){.ss_sp = bottom + GUARD_BYTES, .ss_size = THREAD_STACK_BYTES};
    makecontext(&start.context, run_program, 0);
    (void)setcontext(&start.context);
}

void thread_stacks_init(int (*program)(int argc, char **argv), int argc, char **argv) {
    if (start.program != NULL)
        return;
    start.program = program;
    start.argc = argc;
    start.argv = argv;
    set_thread_default();
    if (!raise_soft_limit())
        restart_on_own_stack();
}
