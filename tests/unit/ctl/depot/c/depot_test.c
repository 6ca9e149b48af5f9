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
