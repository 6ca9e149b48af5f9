#include "depot.h"

#include <string.h>

#include <maroon/test.h>

static struct depot_item tea = {.sku = "tea", .stock = 5, .shelf = 1};
static const struct depot_item TEA = {.sku = "tea"};

MRN_TEST(good_seeds_replace_rows) {
    struct depot_item found;
    mrn_seed(depot_item, &tea);
    mrn_seed(depot_item, &(struct depot_item){.sku = "tea", .note = MRN_STRING("green")});
    mrn_call_ok(depot_find, &TEA, &found);
    mrn_check_equal(found.stock, 0);
    mrn_check_equal(found.note, "green");
}

MRN_TEST(good_deployments_check_rows) {
    struct depot_item found, mate = {.sku = "mate", .shelf = 1};
    mrn_start_with("versions/old");
    mrn_seed(depot_item, &tea);
    mrn_seed(depot_item, &mate);
    mrn_check(!mrn_try_deploy(".", "") && strstr(mrn_message(), "by_shelf"));
    mate.shelf = 2;
    mrn_seed(depot_item, &mate);
    mrn_deploy(".");
    mrn_call_ok(depot_find, &TEA, &found);
    mrn_check_equal(found.stock, 5);
}

static uint64_t pause_swap(void) {
    mrn_start_with("versions/old");
    mrn_seed(depot_item, &tea);
    uint64_t task = mrn_begin(depot_swap, &TEA);
    mrn_check(!mrn_paused(task));
    mrn_time_skip(4 * 86400 * MRN_SECOND);
    mrn_check(strstr(mrn_paused(task), "Depot/Ship is paused: the method divides by zero"));
    mrn_check(mrn_try_deploy(".", "waiting-calls"));
    return task;
}

MRN_TEST(good_repairs_reach_children) {
    struct depot_item left;
    uint64_t task = pause_swap();
    mrn_check(strstr(mrn_repair_dry_run(), "move"));
    mrn_repair(task);
    mrn_check_code(mrn_await(depot_swap, task, &left), MRN_CODE_OK);
    mrn_check_equal(left.stock, 5);
}

MRN_TEST(good_repairs_at_a_method) {
    struct depot_item left;
    uint64_t task = pause_swap();
    mrn_repair_at(task, depot_recover, &(struct depot_item){.stock = 77});
    mrn_check_code(mrn_await(depot_swap, task, &left), MRN_CODE_OK);
    mrn_check_equal(left.stock, 77);
}

MRN_TEST(good_but_left_paused) {
    (void)pause_swap();
}

/* A scan remembers 2,000 of these keys, and 222 of rows that left its range. */
MRN_TEST(good_scans_return_moved_rows_once) {
    static const struct depot_sweep SWEEPS[] = {
        {.rows = 20, .batch = 1, .raise = 250},
        {.rows = 20, .batch = 1, .raise = -250},
        {.rows = 20, .batch = 3, .raise = 5000},
        {.rows = 20, .batch = 1, .raise = 250, .detour = true},
        {.rows = 20, .batch = 10, .raise = 5000, .detour = true},
        {.rows = 20, .batch = 10, .raise = -5000, .detour = true},
        {.rows = 600, .batch = 200, .raise = 100000, .detour = true},
        {.rows = 300, .batch = 1, .chain = true},
        {.rows = 20, .batch = 1, .raise = 0, .scans = 100},
        {.rows = 20, .batch = 1, .raise = 250, .scans = 50},
        {.rows = 2100, .batch = 500, .raise = 0},
        {.rows = 2100, .batch = 2, .raise = 350},
        {.rows = 2100, .batch = 2100, .raise = 1000000}};
    for (size_t i = 0; i < MRN_COUNT(SWEEPS); i++) {
        struct depot_sweep done;
        mrn_check_code(mrn_await(depot_reprice, mrn_begin(depot_reprice, &SWEEPS[i]), &done),
                       MRN_CODE_OK);
        mrn_check_equal(done.rows, SWEEPS[i].rows);
    }
}

MRN_TEST(good_scans_pause_after_too_many_moves) {
    static const char TOO_MANY[] = "depot_price_by_cents: the call has moved too many rows";
    static const char UNTRACKED[] = "depot_price_by_cents: cannot tell whether this scan has";
    static const struct {
        struct depot_sweep sweep;
        const char *message;
    } CASES[] = {{{.rows = 2100, .batch = 100, .raise = 1000000}, TOO_MANY},
                 {{.rows = 300, .batch = 250, .raise = 100000, .detour = true}, TOO_MANY},
                 {{.rows = 100, .batch = 1, .raise = 250, .scans = 64}, UNTRACKED},
                 {{.rows = 20, .batch = 1, .raise = 250, .scans = 64}, UNTRACKED},
                 {{.rows = 100, .batch = 1, .raise = 250, .swap = true}, UNTRACKED}};
    for (size_t i = 0; i < MRN_COUNT(CASES); i++) {
        const uint64_t task = mrn_begin(depot_reprice, &CASES[i].sweep);
        mrn_time_skip(MRN_SECOND);
        const char *reason = mrn_paused(task);
        mrn_check(reason != NULL && strstr(reason, CASES[i].message));
    }
}

MRN_TEST(good_lost_watches_pause) {
    for (uint32_t kind = 1; kind <= 6; kind++) {
        struct depot_item item = {.sku = "tea", .shelf = kind};
        const uint64_t once = mrn_begin(depot_recover, &item);
        item.stock = 1;
        const uint64_t twice = mrn_begin(depot_recover, &item);
        mrn_time_skip(5 * MRN_SECOND);
        const char *reason = mrn_paused(once);
        mrn_check(kind == 6 ? !reason : reason && strstr(reason, "another wait has ended a watch"));
        mrn_check_code(mrn_await(depot_recover, twice, &item), MRN_CODE_OK);
    }
}

MRN_TEST(bad_await) {
    struct depot_item left;
    mrn_start_with("versions/old");
    mrn_await(depot_ship, mrn_begin(depot_ship, &TEA), &left);
}

MRN_TEST(bad_name) {
    mrn_deploy("versions/missing");
}

MRN_TEST(bad_source) {
    mrn_start_with("versions/broken");
}

MRN_TEST(bad_schema) {
    mrn_deploy("versions/rekeyed");
}

MRN_TEST(bad_row) {
    mrn_seed(depot_item, &tea);
    mrn_seed(depot_item, &(struct depot_item){.sku = "mate", .shelf = 1});
}
