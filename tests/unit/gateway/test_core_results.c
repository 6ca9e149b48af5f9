/* The gateway's core: how many lost results it asks for at once. */
#include "tests/unit/gateway/fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#define RANGE 5
#define COUNT 500
#define LONG_BYTES 48000
#define PIECE_BYTES 1000

/* All transactions have executed. Of their results, only one piece of a long one has arrived. */
static void lose_results(struct world *w) {
    world_restart(w, WIRE_RANGE_NONE, 1024);
    world_tick(w, 1);
    world_grant(w, RANGE, 0);
    world_vector(w, 0, 1, RANGE, 0, 0, 1024);
    for (uintptr_t i = 0; i < COUNT; i++)
        assert_int_equal(world_submit(w, 10, i), 0);
    world_tick(w, 1);
    assert_int_equal(world_count(w, WIRE_TX), 3 * COUNT);
    for (uint8_t node = 0; node < 3; node++)
        world_vector(w, node, 2, RANGE, COUNT, COUNT, 1024);
    world_piece(w, world_last(w, WIRE_TX)->id, LONG_BYTES, PIECE_BYTES, PIECE_BYTES);
    w->sent_count = 0;
}

/* Answers up to `per_ms` queries each millisecond, in order. Returns the number of milliseconds. */
static uint32_t serve(struct world *w, uint32_t per_ms, uint32_t bytes) {
    uint32_t ms = 0;
    for (uint32_t next = 0; w->done_count < COUNT; ms++) {
        world_tick(w, 1000);
        for (uint32_t left = per_ms; left && next < w->sent_count; next++) {
            if (w->sent[next].kind != WIRE_TX_QUERY)
                continue;
            left--;
            for (uint32_t at = w->sent[next].offset; at < bytes; at += PIECE_BYTES)
                world_piece(w, w->sent[next].id, bytes, at, PIECE_BYTES);
        }
    }
    return ms;
}

static void long_results_are_asked_for_once(void **state) {
    struct world *w = *state;
    lose_results(w);
    serve(w, 1, LONG_BYTES);
    assert_int_equal(world_count(w, WIRE_TX_QUERY), COUNT);
}

static void lost_queries_are_repeated(void **state) {
    struct world *w = *state;
    lose_results(w);
    for (int i = 0; i < 100; i++)
        world_tick(w, 1000);
    assert_in_range(world_count(w, WIRE_TX_QUERY), 6, 50);
    w->sent_count = 0;
    serve(w, 1, LONG_BYTES);
    assert_in_range(world_count(w, WIRE_TX_QUERY), COUNT, COUNT + 50);
}

static void a_long_result_does_not_slow_short_ones(void **state) {
    struct world *w = *state;
    lose_results(w);
    assert_in_range(serve(w, COUNT, PIECE_BYTES), 1, 25); /* of virtual time */
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(long_results_are_asked_for_once, world_make, world_free),
        cmocka_unit_test_setup_teardown(lost_queries_are_repeated, world_make, world_free),
        cmocka_unit_test_setup_teardown(a_long_result_does_not_slow_short_ones, world_make,
                                        world_free),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
