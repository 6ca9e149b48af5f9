#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "dataplane/stages/journal_size.h"

#define MIB (UINT64_C(1) << 20)

static uint64_t extra_mib(uint64_t last_mib, uint64_t room_mib, uint64_t least_mib) {
    const struct journal_size_inputs inputs = {.snapshot_bytes = 256 * MIB,
                                               .retain_bytes = 1024 * MIB,
                                               .last_file_bytes = last_mib * MIB,
                                               .full_file_bytes = 1024 * MIB,
                                               .room_bytes = room_mib * MIB,
                                               .least_bytes = least_mib * MIB};
    return journal_size_extra_bytes(&inputs) / MIB;
}

static void test_the_interval_is_twice_the_last_file(void **state) {
    (void)state;
    assert_int_equal(extra_mib(1024, 100000, 0), 2048 - 256);
    assert_int_equal(extra_mib(129, 100000, 0), 2);
    assert_int_equal(extra_mib(10, 100000, 0), 0);
    assert_int_equal(extra_mib(10, 100000, 700), 700);
}

static void test_a_small_disk_keeps_room_for_the_next_snapshot(void **state) {
    (void)state;
    const uint64_t needed_mib = 256 + 1024 + 2 * 1024;
    assert_int_equal(extra_mib(1024, 0, 700), 0);
    assert_int_equal(extra_mib(1024, needed_mib, 700), 0);
    assert_int_equal(extra_mib(1024, needed_mib + 400, 700), 100);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_interval_is_twice_the_last_file),
        cmocka_unit_test(test_a_small_disk_keeps_room_for_the_next_snapshot)};
    return cmocka_run_group_tests_name("journal_size", tests, NULL, NULL);
}
