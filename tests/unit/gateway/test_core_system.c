/* The gateway's core: calls that the gateway makes for itself. */
#include "tests/unit/gateway/fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

static void only_the_first_part_of_a_system_call_is_flagged(void **state) {
    struct world *w = *state;
    static const uint8_t payload[4500];
    uint64_t id;
    world_grant(w, 5, 0);
    assert_int_equal(
        gateway_core_submit_system(w->core, w->now_us, 1, 2, payload, sizeof payload, NULL, &id),
        0);
    world_tick(w, 1);
    assert_int_equal(world_count(w, WIRE_TX), 4 * 3);
    for (uint32_t i = 0; i < w->sent_count; i++)
        if (w->sent[i].kind == WIRE_TX)
            assert_int_equal(w->sent[i].body.flags, w->sent[i].id == id ? WIRE_BODY_SYSTEM : 0);
}

static void a_successor_gets_the_calls_of_clients_but_not_of_the_system(void **state) {
    struct world *w = *state;
    uint64_t id;
    world_grant(w, 5, 0);
    assert_int_equal(gateway_core_submit_system(w->core, w->now_us, 1, 2, "", 0, NULL, &id), 0);
    world_submit(w, 10, 1);
    gateway_core_change_cluster(w->core);
    world_tick(w, 1000000);
    world_grant(w, 9, 0);

    w->sent_count = 0;
    world_tick(w, 1);
    assert_int_equal(world_count(w, WIRE_TX), 2 * 3);
    for (uint32_t i = 0; i < w->sent_count; i++)
        if (w->sent[i].kind == WIRE_TX)
            assert_int_equal(w->sent[i].body.method == 0, w->sent[i].id == wire_tx_id(9, 0));
    world_tick(w, 5000000);
    assert_int_equal(w->done_count, 0);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(only_the_first_part_of_a_system_call_is_flagged, world_make,
                                        world_free),
        cmocka_unit_test_setup_teardown(a_successor_gets_the_calls_of_clients_but_not_of_the_system,
                                        world_make, world_free),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
