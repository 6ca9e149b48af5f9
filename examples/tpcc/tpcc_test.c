/* Tests of tpcc.v1.Tpcc: maroonctl app test */
#include "tpcc.h"

#include <maroon/test.h>
#include <string.h>

#define SEED(table, ...) \
    seed((struct tpcc_seed_request){.has_##table = true, .table = {__VA_ARGS__}})

enum { TEA = 1, RICE, UNUSED_ITEM };

static void seed(struct tpcc_seed_request request) {
    struct tpcc_seed_response response;
    mrn_call_ok(tpcc_seed, &request, &response);
}

/* One district with one customer. Warehouse 2 supplies only tea. */
static void populate(void) {
    SEED(warehouse, .w_id = 1, .w_city = "Oslo", .w_tax = 1500);
    SEED(district, .d_w_id = 1, .d_id = 1, .d_tax = 500, .d_next_o_id = 1);
    SEED(customer, .c_w_id = 1, .c_d_id = 1, .c_id = 1, .c_first = "Dan", .c_last = "ABLE",
         .c_credit = "GC", .c_discount = 5000, .c_data = "notes");
    SEED(item, .i_id = TEA, .i_name = "tea", .i_price = 400, .i_data = "an ORIGINAL blend");
    SEED(item, .i_id = RICE, .i_name = "rice", .i_price = 100);
    SEED(stock, .s_w_id = 1, .s_i_id = TEA, .s_quantity = 15, .s_data = "ORIGINAL");
    SEED(stock, .s_w_id = 1, .s_i_id = RICE, .s_quantity = 90, .s_data = "ORIGINAL");
    SEED(stock, .s_w_id = 2, .s_i_id = TEA, .s_quantity = 50);
}

static struct tpcc_new_order_response order(uint32_t item, uint32_t quantity) {
    struct tpcc_new_order_request request = {.warehouse = 1,
                                             .district = 1,
                                             .customer = 1,
                                             .lines = {{item, 1, quantity}},
                                             .lines_count = 1};
    struct tpcc_new_order_response response;
    mrn_call_ok(tpcc_new_order, &request, &response);
    return response;
}

static struct tpcc_payment_response pay(uint32_t customer_warehouse, uint32_t customer,
                                        const char *last_name) {
    struct tpcc_payment_request request = {.warehouse = 1,
                                           .district = 1,
                                           .customer_warehouse = customer_warehouse,
                                           .customer_district = 1,
                                           .customer = customer,
                                           .amount = 250};
    struct tpcc_payment_response response;
    mrn_copy(request.last_name, last_name);
    mrn_call_ok(tpcc_payment, &request, &response);
    return response;
}

static struct tpcc_order_status_response status(void) {
    struct tpcc_order_status_request request = {.warehouse = 1, .district = 1, .customer = 1};
    struct tpcc_order_status_response response;
    mrn_call_ok(tpcc_order_status, &request, &response);
    return response;
}

static uint32_t deliver(void) {
    struct tpcc_delivery_request request = {.warehouse = 1, .carrier = 7};
    struct tpcc_delivery_response response;
    mrn_call_ok(tpcc_delivery, &request, &response);
    return response.order_ids[0];
}

static uint32_t low_stock(uint32_t threshold) {
    struct tpcc_stock_level_request request = {
        .warehouse = 1, .district = 1, .threshold = threshold};
    struct tpcc_stock_level_response response;
    mrn_call_ok(tpcc_stock_level, &request, &response);
    return response.low_stock;
}

MRN_TEST(an_order_is_priced_with_discount_and_taxes) {
    struct tpcc_new_order_request request = {.warehouse = 1,
                                             .district = 1,
                                             .customer = 1,
                                             .lines = {{TEA, 1, 1}, {RICE, 1, 2}, {TEA, 2, 1}},
                                             .lines_count = 3};
    struct tpcc_new_order_response response;
    populate();
    mrn_call_ok(tpcc_new_order, &request, &response);
    mrn_check_equal(response.total, 600);
    mrn_check_equal(response.lines[0].brand, "B");
    mrn_check_equal(response.lines[1].brand, "G");
    mrn_check_equal(response.lines[2].brand, "G");
    mrn_check_equal(response.lines[2].stock, 49);
}

MRN_TEST(stock_is_refilled_below_ten) {
    populate();
    mrn_check_equal(order(TEA, 5).lines[0].stock, 10);
    mrn_check_equal(order(TEA, 1).lines[0].stock, 100);
}

MRN_TEST(an_invalid_line_rolls_the_order_back) {
    struct tpcc_new_order_request request = {.warehouse = 1,
                                             .district = 1,
                                             .customer = 1,
                                             .lines = {{TEA, 1, 2}, {UNUSED_ITEM, 1, 1}},
                                             .lines_count = 2};
    struct tpcc_new_order_response response;
    populate();
    mrn_check_code(mrn_call(tpcc_new_order, &request, &response), MRN_CODE_NOT_FOUND);
    request.lines[1] = (struct tpcc_requested_line){RICE, 1, 11};
    mrn_check_code(mrn_call(tpcc_new_order, &request, &response), MRN_CODE_INVALID_ARGUMENT);
    response = order(TEA, 1);
    mrn_check_equal(response.order_id, 1);
    mrn_check_equal(response.lines[0].stock, 14);
}

MRN_TEST(a_last_name_selects_the_middle_customer) {
    populate();
    SEED(customer, .c_w_id = 1, .c_d_id = 1, .c_id = 2, .c_first = "Ann", .c_last = "ABLE");
    mrn_check_equal(pay(1, 0, "ABLE").first_name, "Ann");
    SEED(customer, .c_w_id = 1, .c_d_id = 1, .c_id = 3, .c_first = "Bob", .c_last = "ABLE");
    mrn_check_equal(pay(1, 0, "ABLE").first_name, "Bob");
}

MRN_TEST(only_payments_with_bad_credit_are_noted) {
    populate();
    SEED(customer, .c_w_id = 2, .c_d_id = 1, .c_id = 9, .c_credit = "BC", .c_data = "notes");
    mrn_check_equal(pay(1, 1, "").data, "");
    struct tpcc_payment_response paid = pay(2, 9, "");
    mrn_check_equal(paid.data, "9 1 2 1 1 250 notes");
    mrn_check_equal(paid.warehouse_address.city, "Oslo");
    for (int i = 1; i < 40; i++) /* more than c_data holds */
        paid = pay(2, 9, "");
    mrn_check_equal(strlen(paid.data), 200);
    mrn_check_equal(paid.balance, -10000);
}

MRN_TEST(the_oldest_order_is_delivered_and_the_newest_is_shown) {
    populate();
    order(TEA, 1);
    order(RICE, 3);
    mrn_check_equal(deliver(), 1);
    struct tpcc_order_status_response shown = status();
    mrn_check_equal(shown.balance, 400);
    mrn_check_equal(shown.order_id, 2);
    mrn_check_equal(shown.lines[0].delivery_date, 0);
    mrn_check_equal(deliver(), 2);
    shown = status();
    mrn_check_equal(shown.carrier, 7);
    mrn_check(shown.lines[0].delivery_date > shown.entry_date);
    mrn_check_equal(deliver(), 0);
}

MRN_TEST(stock_level_counts_distinct_items_of_twenty_orders) {
    populate();
    order(TEA, 1);
    order(TEA, 1);
    mrn_check_equal(low_stock(13), 0);
    mrn_check_equal(low_stock(14), 1);
    for (int i = 0; i < 19; i++)
        order(RICE, 1);
    mrn_check_equal(low_stock(14), 1);
    order(RICE, 1);
    mrn_check_equal(low_stock(14), 0);
}
