#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "common/buffer.h"

#define ALLOCATION_MAX_BYTES (1 << 20)

static size_t allocations;

static void *limited_realloc(void *memory, size_t size_bytes) {
    allocations++;
    return size_bytes <= ALLOCATION_MAX_BYTES ? realloc(memory, size_bytes) : NULL;
}

static void an_empty_write_allocates(void **state) {
    (void)state;
    struct buffer buffer = {0};
    buffer_add(&buffer, NULL, 0);
    assert_non_null(buffer.bytes);
    assert_string_equal(buffer_text(&buffer), "");
    buffer_free(&buffer);
}

static void growth_is_geometric_and_keeps_the_contents(void **state) {
    (void)state;
    struct buffer buffer = {0};
    allocations = 0;
    for (uint32_t i = 0; i < 100000; i++) {
        buffer_add(&buffer, &i, sizeof i);
        assert_true(buffer.length_bytes < buffer.capacity_bytes);
    }
    assert_in_range(allocations, 1, 20);
    for (uint32_t i = 0; i < 100000; i++)
        assert_memory_equal(buffer.bytes + i * sizeof i, &i, sizeof i);
    buffer_free(&buffer);
}

static void formatted_text_of_any_length_is_complete(void **state) {
    (void)state;
    for (int width = 1; width < 1000; width++) {
        struct buffer buffer = {0};
        buffer_add_text(&buffer, "a");
        buffer_printf(&buffer, "%*d", width, 7);
        assert_int_equal(buffer.length_bytes, 1 + width);
        assert_string_equal(buffer_text(&buffer) + width, "7");
        buffer_free(&buffer);
    }
}

static void a_failure_lasts_until_the_buffer_is_freed(void **state) {
    (void)state;
    static const size_t too_large[] = {ALLOCATION_MAX_BYTES, SIZE_MAX - 1};
    struct buffer buffer = {0};
    for (size_t i = 0; i < sizeof too_large / sizeof *too_large; i++) {
        buffer_add_text(&buffer, "start");
        assert_string_equal(buffer_text(&buffer), "start");
        assert_null(buffer_reserve(&buffer, too_large[i]));
        buffer_printf(&buffer, "%1000s", "end");
        assert_true(buffer.failed);
        assert_string_equal(buffer_text(&buffer), "");
        buffer_free(&buffer);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_empty_write_allocates),
        cmocka_unit_test(growth_is_geometric_and_keeps_the_contents),
        cmocka_unit_test(formatted_text_of_any_length_is_complete),
        cmocka_unit_test(a_failure_lasts_until_the_buffer_is_freed),
    };
    buffer_set_allocator(limited_realloc);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
