/* Nodes of two builds execute the same orders and calls of deployed applications: what a level makes
 * of them stays to the bit. After each step, the result hash and the state hash must be as recorded.
 *
 *   test_runtime_released_orders LEVEL FILE    compares with tests/released/level-LEVEL/orders.txt
 *   test_runtime_released_orders LEVEL         prints what this build makes */
#include <stdio.h>

#include "orders.h"
#include "recorded.h"

enum { STEPS = 120, ROWS = 60, VERSIONS = 8 };

static uint32_t level;

/* Deploys a version over the active one: some add or drop indexes, fields or tables, some are refused
 * by the rows. Returns the code. */
static uint32_t deploy(struct feed *feed, struct version *next, struct version **active) {
    orders_upload(feed, next);
    uint32_t code = orders_activate(feed, next, *active).code;
    if (code == MRN_CODE_OK)
        *active = next;
    return code;
}

static void calls(struct feed *feed, struct stream *s) {
    for (uint32_t i = 0; i < 20; i++) {
        const uint64_t call = below(s, VERSION_COUNT + 1), id = below(s, ROWS), group = below(s, 5),
                       rank = 1 + below(s, 300);
        orders_call(feed, "shop", (struct version_request){call, id, group, rank});
    }
    feed_run(feed);
}

static void test_orders(void **state) {
    FILE *released = *state;
    struct version *versions[VERSIONS + 1] = {NULL}, *active = NULL;
    for (uint32_t i = 0; i < VERSIONS; i++)
        versions[i] = version_new("shop", i * 11 % VERSION_KINDS, i);
    struct feed *feed = orders_feed(versions);
    orders_raise_level(feed, level);
    struct stream s = {88172645463325252};
    orders_nonce = 0;
    (void)deploy(feed, versions[0], &active);
    for (uint32_t step = 1; step <= STEPS; step++) {
        uint64_t what = below(&s, 10);
        uint32_t code = 0;
        if (what < 2)
            code = deploy(feed, versions[below(&s, VERSIONS)], &active);
        else if (what == 2)
            code = orders_prune(feed, "shop").code;
        else
            calls(feed, &s);
        recorded_compare(released, feed->runtime, step, code);
    }
    orders_end(feed, versions);
}

int main(int argc, char **argv) {
    FILE *released = argc > 2 ? fopen(argv[2], "re") : NULL;
    if (argc < 2 || (argc > 2 && released == NULL))
        return 2;
    level = (uint32_t)strtoul(argv[1], NULL, 10);
    const struct CMUnitTest tests[] = {cmocka_unit_test_prestate(test_orders, released)};
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    if (released != NULL)
        fclose(released);
    return failed;
}
