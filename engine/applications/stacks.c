#include "applications/stacks.h"

#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <ucontext.h>

#include "common/poison.h"
#include "schema/spans.h"
#include "wasm/imports.h"
#include "wasm/wasm.h"

#define GUARD_BYTES 65536 /* a stack that overflows ends the process, not another call */
#define STACK_BYTES (UINT32_C(1) << 20)
#define MEMORY_BYTES (UINT32_C(8) << 20) /* of struct held and all behind it */
#define FRAME_BYTES 4096                 /* of mrn_task_wait, at most */

/* Above the stack: what goes with it. Then request, response, and what the method allocated. */
struct held {
    ucontext_t context;
    const struct schema_method *method;
    uint8_t *request, *response, *free;
    uint32_t woken, code;
};

struct copy {
    const uint8_t *from;
    size_t length_bytes;
    uint8_t bytes[];
};

struct stacks {
    const struct schema *schema;
    uint8_t *stack;
    struct held *held;
    ucontext_t back; /* of who called */
    uint8_t *low;    /* lowest byte in use of a method that waits */
    struct copy **copies;
    uint32_t copy_count, copy_room;
};

static struct stacks *running;

static uint8_t *aligned(uint8_t *at) {
    return at + (-(uintptr_t)at & 15);
}

/* ---- on the stack ---- */

static void run_method(void) {
    struct held *held = running->held;
    held->code = held->method->call(held->request, held->response);
    setcontext(&running->back);
}

uint32_t mrn_task_wait(uint64_t limit_us, uint32_t flags) {
    uint32_t place;
    if (module_task_wait(limit_us, flags, &place))
        return place;
    struct held *held = running->held;
    running->low = (uint8_t *)__builtin_frame_address(0) - FRAME_BYTES;
    swapcontext(&held->context, &running->back);
    return held->woken;
}

/* ---- beside it ---- */

static uint32_t go_on(struct stacks *stacks, void *response) {
    struct held *held = stacks->held;
    held->code = WASM_CALL_WAITS;
    running = stacks;
    swapcontext(&stacks->back, &held->context);
    running = NULL;
    if (held->code != WASM_CALL_WAITS)
        memcpy(response, held->response, held->method->response->bytes);
    return held->code;
}

static void release_memory(struct held *held) {
    poison(held->request, (size_t)(held->free - held->request));
}

static void begin(void *machine, uint32_t method) {
    struct stacks *stacks = machine;
    struct held *held = stacks->held;
    const struct schema_method *called = &stacks->schema->methods[method];
    running = NULL; /* a call before may have been stopped */
    if (!called->durable)
        return;
    unpoison(stacks->stack, STACK_BYTES);
    release_memory(held);
    *held = (struct held){.method = called, .request = aligned((uint8_t *)(held + 1))};
    held->response = aligned(held->request + called->request->bytes);
    held->free = aligned(held->response + called->response->bytes);
    unpoison(held, (size_t)(held->free - (uint8_t *)held));
}

static uint32_t start(void *machine, uint32_t method, const void *request, void *response) {
    struct stacks *stacks = machine;
    struct held *held = stacks->held;
    const struct schema_method *called = &stacks->schema->methods[method];
    if (!called->durable)
        return called->call(request, response);
    memcpy(held->request, request, called->request->bytes);
    memset(held->response, 0, called->response->bytes);
    getcontext(&held->context);
    held->context.uc_stack.ss_sp = stacks->stack;
    held->context.uc_stack.ss_size = STACK_BYTES;
    makecontext(&held->context, run_method, 0);
    return go_on(stacks, response);
}

static uint32_t call(void *machine, uint32_t method, const void *request, void *response) {
    begin(machine, method);
    return start(machine, method, request, response);
}

static void *allocate(void *machine, uint64_t length_bytes) {
    struct held *held = ((struct stacks *)machine)->held;
    uint8_t *memory = held->free;
    if (length_bytes > (uint64_t)((uint8_t *)held + MEMORY_BYTES - memory) - 16)
        return NULL;
    held->free = aligned(memory + length_bytes);
    unpoison(memory, (size_t)(held->free - memory));
    return memset(memory, 0, length_bytes);
}

static uint32_t save(void *machine, void *buffer, uint32_t room_bytes) {
    struct stacks *stacks = machine;
    uint32_t number = stacks->copy_count;
    if (room_bytes < sizeof number)
        return sizeof number;
    if (number == stacks->copy_room) {
        stacks->copy_room = 2 * number + 16;
        stacks->copies = realloc(stacks->copies, stacks->copy_room * sizeof(void *));
        if (!stacks->copies)
            abort();
    }
    const uint8_t *low = stacks->low < stacks->stack ? stacks->stack : stacks->low;
    size_t length_bytes = (size_t)(stacks->held->free - low);
    struct copy *copy = malloc(sizeof *copy + length_bytes);
    if (!copy)
        abort();
    unpoison(stacks->stack, STACK_BYTES);
    copy->from = low;
    copy->length_bytes = length_bytes;
    memcpy(copy->bytes, low, length_bytes);
    stacks->copies[stacks->copy_count++] = copy;
    memcpy(buffer, &number, sizeof number);
    return sizeof number;
}

static uint32_t resume(void *machine, uint32_t method, const void *saved, uint32_t saved_bytes,
                       uint32_t woken, void *response) {
    struct stacks *stacks = machine;
    uint32_t number = UINT32_MAX;
    if (saved_bytes == sizeof number)
        memcpy(&number, saved, sizeof number);
    if (number >= stacks->copy_count)
        mrn_call_stop(MRN_CODE_INTERNAL, "the call waited in another process");
    const struct copy *copy = stacks->copies[number];
    unpoison(stacks->stack, STACK_BYTES);
    release_memory(stacks->held);
    unpoison(copy->from, copy->length_bytes);
    memcpy((uint8_t *)(uintptr_t)copy->from, copy->bytes, copy->length_bytes);
    if (stacks->held->method != &stacks->schema->methods[method])
        mrn_call_stop(MRN_CODE_INTERNAL, "what was saved is of another method");
    stacks->held->woken = woken;
    return go_on(stacks, response);
}

bool stacks_open(struct schema *schema) {
    static const struct schema_span_calls SPAN_CALLS = {begin, start, NULL};
    struct stacks *stacks = calloc(1, sizeof *stacks);
    uint8_t *memory = mmap(NULL, GUARD_BYTES + STACK_BYTES + MEMORY_BYTES, PROT_READ | PROT_WRITE,
                           MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (!stacks || memory == MAP_FAILED || mprotect(memory, GUARD_BYTES, PROT_NONE)) {
        free(stacks);
        return false;
    }
    stacks->schema = schema;
    stacks->stack = memory + GUARD_BYTES;
    stacks->held = (struct held *)(void *)(stacks->stack + STACK_BYTES);
    schema->machine = stacks;
    schema->call = call;
    schema->save = save;
    schema->resume = resume;
    schema->alloc = allocate;
    schema->span_calls = &SPAN_CALLS;
    return true;
}

bool stacks_has(const struct schema *schema) {
    return schema->call == call;
}
