#include "sizes.h"

#define NOINLINE __attribute__((noinline))

static volatile uint64_t cells[200] = {1}, never; /* so that there is a data section */

/* clang-format off */
#define TEN(step, n) step(n##0) step(n##1) step(n##2) step(n##3) step(n##4) \
                     step(n##5) step(n##6) step(n##7) step(n##8) step(n##9)
#define HUNDRED(step) TEN(step, 10) TEN(step, 11) TEN(step, 12) TEN(step, 13) TEN(step, 14) \
                      TEN(step, 15) TEN(step, 16) TEN(step, 17) TEN(step, 18) TEN(step, 19)
/* clang-format on */
#define LOAD(n) uint64_t value##n = cells[n];
#define STORE(n) cells[199 - n] = value##n;

/* Never runs. A node's compiler inlines it into its only caller, whose native frame is then far larger
 * than its WebAssembly variables suggest. */
static NOINLINE void shuffle(void) {
    HUNDRED(LOAD)
    HUNDRED(STORE)
}

static NOINLINE uint64_t descend(uint64_t depth) {
    if (never)
        shuffle();
    if (depth == 0)
        return sizes_gate_count() * never;
    cells[0] = descend(depth - 1);
    return cells[0] + 1;
}

enum mrn_code sizes_descend(const struct sizes_number *request, struct sizes_number *response) {
    response->value = descend(request->value);
    return MRN_CODE_OK;
}

enum mrn_code sizes_descend_read(const struct sizes_number *request,
                                 struct sizes_number *response) {
    return sizes_descend(request, response);
}

static NOINLINE void wait_for_gate(struct mrn_task *task) {
    struct sizes_gate gate;
    for (sizes_gate_get(1, &gate); !gate.open; sizes_gate_get(1, &gate))
        sizes_gate_wait(task, &gate, MRN_FOREVER);
}

static NOINLINE uint64_t descend_and_wait(struct mrn_task *task, uint64_t depth) {
    if (depth == 0) {
        wait_for_gate(task);
        return 0;
    }
    cells[0] = descend_and_wait(task, depth - 1);
    return cells[0] + 1;
}

enum mrn_code sizes_descend_wait(struct mrn_task *task, const struct sizes_number *request,
                                 struct sizes_number *response) {
    response->value = descend(2 * descend_and_wait(task, request->value));
    return MRN_CODE_OK;
}

/* Never 0, which takes no room in a waiting call. */
static uint8_t pattern(uint32_t at) {
    return (uint8_t)(at % 255 + 1);
}

static NOINLINE uint64_t use_locals(uint32_t length_bytes) {
    enum { BLOCK_BYTES = 4096 };
    volatile uint8_t *bytes = __builtin_alloca(length_bytes);
    uint64_t intact_bytes = 0;
    for (uint32_t at = 0; at < length_bytes; at += BLOCK_BYTES)
        memset((void *)(bytes + at), pattern(at),
               length_bytes - at < BLOCK_BYTES ? length_bytes - at : BLOCK_BYTES);
    for (uint32_t at = 0; at < length_bytes; at += BLOCK_BYTES) {
        uint32_t end = length_bytes - at < BLOCK_BYTES ? length_bytes : at + BLOCK_BYTES;
        intact_bytes += bytes[at] == pattern(at) && bytes[end - 1] == pattern(at) ? end - at : 0;
    }
    return intact_bytes;
}

enum mrn_code sizes_locals(const struct sizes_number *request, struct sizes_number *response) {
    response->value = use_locals((uint32_t)request->value);
    return MRN_CODE_OK;
}

enum mrn_code sizes_hold(struct mrn_task *task, const struct sizes_number *request,
                         struct sizes_number *response) {
    uint8_t *bytes = mrn_alloc(request->value);
    for (uint32_t at = 0; at < request->value; at++)
        bytes[at] = pattern(at);
    wait_for_gate(task);
    for (uint32_t at = 0; at < request->value; at++)
        response->value += bytes[at] == pattern(at);
    return MRN_CODE_OK;
}

enum mrn_code sizes_open(const struct sizes_number *request, struct sizes_number *response) {
    sizes_gate_insert(&(struct sizes_gate){.id = 1, .open = true});
    return MRN_CODE_OK;
}

enum mrn_code sizes_peek(const struct sizes_number *request, struct sizes_number *response) {
    memcpy(&response->value, (const void *)(uintptr_t)request->value, sizeof response->value);
    return MRN_CODE_OK;
}
