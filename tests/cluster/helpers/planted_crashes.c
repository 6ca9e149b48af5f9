/* Three bugs for crash_loop.py, linked into a node and a maroonctl of their own. */
#include <assert.h>
#include <string.h>
#include <sys/mman.h>

#include "runtime/internal.h"
#include "runtime/names.h"
#include "runtime/upcalls.h"

__typeof__(runtime_context_begin) __real_runtime_context_begin, __wrap_runtime_context_begin;
__typeof__(runtime_order) __real_runtime_order, __wrap_runtime_order;

static uint64_t overflow_stack(const volatile uint64_t *outer) {
    volatile uint64_t depth = *outer + 1;
    return depth ? overflow_stack(&depth) + depth : 0;
}

void __wrap_runtime_context_begin(struct mrn_context *context, const struct method_entry *method,
                                  uint64_t id, uint64_t logical_time_us, uint64_t seed) {
    __real_runtime_context_begin(context, method, id, logical_time_us, seed);
    const char *name = method->schema ? method->schema->name : "";
    if (!strcmp(name, "Fault"))
        *(volatile char *)mmap(NULL, 1, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0) = 1;

    const bool resumes = method->handler != context->runtime->module_call;
    if (!strcmp(name, "Nap") && resumes)
        (void)overflow_stack(&id);
}

int __wrap_runtime_order(struct runtime *runtime, const struct runtime_epoch *epoch,
                         struct runtime_order_outcome *outcome) {
    assert(strcmp(runtime_order_name(epoch->order), "remove") != 0);
    return __real_runtime_order(runtime, epoch, outcome);
}
