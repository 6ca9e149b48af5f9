#include <maroon/test.h>

#include "market.h"

MRN_TEST(products_are_summarized) {
    struct market_product product = {.id = 7, .weight = 0.125, .rating = 0.1F}, stored;
    struct market_empty empty = {0};
    struct market_summary summary;
    struct market_product_variant *variant = mrn_append_new(&product.variants);
    variant->name = mrn_format("size %d", 42);
    mrn_append(&variant->tags, MRN_STRING("red"));
    mrn_append(&variant->tags, MRN_STRING("red"));
    mrn_call_ok(catalog_service_put_product, &product, &empty);
    mrn_call_ok(catalog_service_get_product, &(struct market_product_key){7}, &stored);
    mrn_call_ok(catalog_service_summarize, &empty, &summary);
    mrn_check_equal(stored.weight, 0.125);
    mrn_check_equal(stored.rating, 0.1);
    mrn_check_equal(stored.description, "");
    mrn_check_equal(summary.lines.items[0], "7/size 42: 0.12 kg");
    mrn_check_equal(*mrn_map_get(&summary.tags, "red"), 2);
}

MRN_TEST(square_roots_are_close) {
    struct market_results results;
    mrn_call_ok(math_service_calculate, &(struct market_operands){.x = 2}, &results);
    mrn_check_near(*mrn_map_get(&results.values, "sqrt"), 1.4142, 0.0001);
}

/* ordinary_data.py expects the following tests to fail. */

MRN_TEST(wrong_double) {
    mrn_check_equal(0.25, 0.5);
}

MRN_TEST(wrong_string) {
    mrn_check_equal(MRN_STRING("a\0b"), "a");
}
