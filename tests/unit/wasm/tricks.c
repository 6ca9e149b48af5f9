/* What a method should not do, and what it may: for test_machine.c. */
#include "tricks.h"

#include <stdlib.h>

#define request const struct tricks_request *
#define answer struct tricks_answer *

static volatile uint64_t sink;
static uint64_t counter = 7; /* a static variable: 7 in each call */

enum mrn_code tricks_endless(request r, answer a) {
    for (a->value = r->value;; a->value++)
        sink = a->value;
}

__attribute__((noinline)) static uint64_t deep(uint64_t left) {
    return left == 0 ? 0 : deep(left - 1) * 3 + sink;
}

enum mrn_code tricks_deep(request r, answer a) {
    a->value = deep(r->value);
    return MRN_CODE_OK;
}

__attribute__((noinline)) static uint64_t deep_frames(uint64_t left) {
    volatile uint8_t frame[8192];
    frame[left % sizeof frame] = (uint8_t)left;
    return left == 0 ? 0 : deep_frames(left - 1) + frame[left % sizeof frame];
}

enum mrn_code tricks_deep_frames(request r, answer a) {
    a->value = deep_frames(r->value);
    return MRN_CODE_OK;
}

enum mrn_code tricks_divide(request r, answer a) {
    a->value = (uint64_t)((int64_t)r->at / (int64_t)r->value);
    return MRN_CODE_OK;
}

enum mrn_code tricks_read(request r, answer a) {
    a->value = *(volatile uint32_t *)(uintptr_t)r->at;
    return MRN_CODE_OK;
}

enum mrn_code tricks_write(request r, answer a) {
    a->value = 1;
    *(volatile uint32_t *)(uintptr_t)r->at = 5;
    return MRN_CODE_OK;
}

enum mrn_code tricks_wild_row(request r, answer a) {
    a->value = tricks_row_get(r->value, (struct tricks_row *)(uintptr_t)r->at);
    return MRN_CODE_OK;
}

/* 0: none, 1: of another type, 2: beyond the table, 3: right. */
enum mrn_code tricks_wild_pointer(request r, answer a) {
    static uint64_t (*volatile function)(uint64_t) = deep;
    uintptr_t pointer = (uintptr_t)function;
    if (r->value < 3)
        pointer = (uintptr_t)(r->value == 0   ? 0
                              : r->value == 1 ? (uintptr_t)tricks_read
                                              : 1U << 30);
    function = (uint64_t (*)(uint64_t))pointer;
    /* NOLINTNEXTLINE(clang-analyzer-core.CallAndMessage): a null pointer must trap */
    a->value = function(3);
    return MRN_CODE_OK;
}

enum mrn_code tricks_unreachable(request r, answer a) {
    a->value = r->value;
    __builtin_trap();
}

enum mrn_code tricks_allocate(request r, answer a) {
    const uint64_t *memory = (const uint64_t *)mrn_alloc(r->value);
    for (size_t i = 0; i < r->value / sizeof *memory; i += 512)
        a->value |= memory[i];
    a->value |= (uintptr_t)memory % 16;
    return MRN_CODE_OK;
}

enum mrn_code tricks_fail(request r, answer a) {
    a->value = r->value;
    return mrn_fail((enum mrn_code)r->value, "as it was told");
}

enum mrn_code tricks_no_code(request r, answer a) {
    a->value = r->value;
    return (enum mrn_code)1000;
}

/* Writes wherever a module can: statics, stack, memory that nobody gave it, by all ways. */
enum mrn_code tricks_dirty(request r, answer a) {
    counter += r->value;
    sink = ~r->value;
    for (uintptr_t at = 255; at < 8U << 20; at += 61949) /* over the ends of lines, too */
        *(volatile uint64_t *)at = ~UINT64_C(0);         // NOLINT(*FixedAddressDereference)
    memset((void *)(uintptr_t)(5U << 20), 0x55, 100000);
    memmove((void *)(uintptr_t)(3U << 20), (void *)(uintptr_t)(5U << 20), 70000);
    a->value = counter;
    return MRN_CODE_OK;
}

/* A sum of 512 KiB from `at` on, without the stack's part that is in use. */
enum mrn_code tricks_look(request r, answer a) {
    const volatile uint64_t *at = (const volatile uint64_t *)(uintptr_t)r->at;
    uint64_t sum = counter;
    for (uint32_t i = 0; i < 65536; i++)
        sum = sum * 31 + at[i];
    a->value = sum;
    return MRN_CODE_OK;
}

static int by_value(const void *a, const void *b) {
    const uint64_t *x = (const uint64_t *)a, *y = (const uint64_t *)b;
    return (*x > *y) - (*x < *y);
}

/* Some of everything: numbers, texts, calls by pointer, branches. */
enum mrn_code tricks_work(request r, answer a) {
    uint64_t numbers[100], x = r->value | 1;
    for (size_t i = 0; i < MRN_COUNT(numbers); i++) {
        x ^= x << 13;
        x ^= x >> 7;
        x ^= x << 17;
        numbers[i] = x % 1000 + (x >> (x & 63)) + (uint64_t)((int64_t)x / 7) + (uint32_t)x % 11;
    }
    qsort(numbers, MRN_COUNT(numbers), sizeof numbers[0], by_value);
    for (size_t i = 0; i < MRN_COUNT(numbers); i++) {
        x = x * 31 + numbers[i];
        x += (uint64_t)__builtin_clzll(x | 1) + (uint64_t)__builtin_popcountll(x);
        switch (x % 5) {
        case 0: x ^= (uint64_t)(int8_t)x; break;
        case 1: x += (uint64_t)(int16_t)x; break;
        case 2: x -= (uint64_t)(int32_t)x; break;
        case 3: x = x << 9 | x >> 55; break;
        default: x++;
        }
    }
    a->value = x;
    a->text_bytes = r->text_bytes;
    memcpy(a->text, r->text, r->text_bytes);
    return MRN_CODE_OK;
}

enum mrn_code tricks_rows(request r, answer a) {
    struct tricks_row row;
    tricks_row_get(r->value, &row);
    row.value += r->at;
    tricks_row_save(&row);
    struct tricks_row_scan scan = tricks_row_by_value();
    while (tricks_row_next(&scan, &row))
        a->value += row.value;
    tricks_row_insert(&row);
    a->value = a->value * 100 + tricks_row_count() + (tricks_row_delete(r->value) ? 10 : 0);
    return MRN_CODE_OK;
}
