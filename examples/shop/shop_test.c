/* Tests of shop.v1.Shop: maroonctl app test */
#include "shop.h"

#include <maroon/test.h>

static uint64_t customer(const char *email) {
    struct shop_register_request request = {0};
    struct shop_customer response;
    mrn_copy(request.email, email);
    mrn_call_ok(shop_register, &request, &response);
    return response.id;
}

static void stock(uint64_t count) {
    struct shop_item item = {.sku = "tea", .stock = count, .cents = 450}, response;
    mrn_call_ok(shop_stock, &item, &response);
}

MRN_TEST(an_email_is_registered_once) {
    struct shop_register_request request = {.email = "ann@example.org"};
    struct shop_customer response;
    customer("ann@example.org");
    customer("bob@example.org");
    mrn_check_code(mrn_call(shop_register, &request, &response), MRN_CODE_ALREADY_EXISTS);
}

MRN_TEST(a_cancelled_order_is_in_stock_again) {
    struct shop_buy_request request = {.customer = customer("ann@example.org"), .sku = "tea"};
    struct shop_order order, cancelled;
    stock(3);
    request.count = 2;
    mrn_call_ok(shop_buy, &request, &order);
    mrn_check_equal(order.cents, 900);
    mrn_check_code(mrn_call(shop_buy, &request, &cancelled), MRN_CODE_FAILED_PRECONDITION);
    mrn_check_equal(mrn_message(), "not in stock");
    struct shop_order_key key = {.id = order.id};
    mrn_call_ok(shop_cancel, &key, &cancelled);
    mrn_check_equal(cancelled.stage, SHOP_STAGE_CANCELLED);
    mrn_call_ok(shop_buy, &request, &order);
}

MRN_TEST(orders_come_by_pages) {
    struct shop_buy_request request = {.customer = customer("ann@example.org"), .sku = "tea"};
    struct shop_orders_request page = {.customer = request.customer};
    struct shop_orders_response orders;
    struct shop_order order;
    stock(100);
    request.count = 1;
    for (uint32_t i = 0; i < MRN_COUNT(orders.orders) + 1; i++)
        mrn_call_ok(shop_buy, &request, &order);
    mrn_call_ok(shop_orders, &page, &orders);
    mrn_check_equal(orders.orders_count, MRN_COUNT(orders.orders));
    strcpy(page.page_token, orders.next_page_token);
    mrn_call_ok(shop_orders, &page, &orders);
    mrn_check_equal(orders.orders_count, 1);
    mrn_check_equal(orders.orders[0].id, order.id);
    mrn_check(orders.next_page_token[0] == '\0');
}

/* ---- checkout waits for the customer, then for the money ---- */

static uint64_t check_out(void) {
    struct shop_buy_request request = {.customer = customer("ann@example.org"), .sku = "tea"};
    stock(3);
    request.count = 2;
    return mrn_begin(shop_checkout, &request);
}

/* What is left can be bought, and not one more. */
static void check_stock(uint32_t count) {
    struct shop_buy_request request = {.customer = customer("bob@example.org"), .sku = "tea"};
    struct shop_order order;
    request.count = count + 1;
    mrn_check_code(mrn_call(shop_buy, &request, &order), MRN_CODE_FAILED_PRECONDITION);
    request.count = count;
    mrn_call_ok(shop_buy, &request, &order);
}

MRN_TEST(a_checkout_takes_the_money_after_ten_seconds) {
    struct shop_receipt receipt = {.reference = "r-1"};
    struct shop_charge charge;
    struct shop_order order;
    uint64_t task = check_out();
    mrn_time_skip(9 * MRN_SECOND);
    mrn_check_equal(mrn_asked(payments_pay), 0);
    mrn_time_skip(2 * MRN_SECOND);
    mrn_check_equal(mrn_asked(payments_pay), 1);
    mrn_request(payments_pay, 0, &charge);
    mrn_check_equal(charge.cents, 900);
    mrn_check(mrn_waits(task));
    mrn_answer(payments_pay, &receipt);
    mrn_check_code(mrn_await(shop_checkout, task, &order), MRN_CODE_OK);
    mrn_check_equal(order.stage, SHOP_STAGE_PAID);
    mrn_check_equal(order.receipt, "r-1");
    check_stock(1);
}

MRN_TEST(a_refused_card_gives_the_stock_back) {
    struct shop_order order;
    uint64_t task = check_out();
    mrn_refuse(payments_pay, MRN_CODE_FAILED_PRECONDITION, "card refused");
    mrn_check_code(mrn_await(shop_checkout, task, &order), MRN_CODE_FAILED_PRECONDITION);
    mrn_check_equal(mrn_message(), "card refused");
    mrn_check_equal(mrn_asked(payments_refund), 0);
    check_stock(3);
}

MRN_TEST(a_payment_that_succeeds_after_a_cancellation_is_refunded) {
    struct shop_refund_request refund;
    struct shop_order order;
    uint64_t task = check_out();
    mrn_time_skip(11 * MRN_SECOND);
    mrn_answer(payments_refund, &(struct shop_receipt){0});
    mrn_cancel_call(task);
    mrn_check(mrn_waits(task));

    mrn_answer(payments_pay, &(struct shop_receipt){.reference = "r-1"});
    mrn_check_code(mrn_await(shop_checkout, task, &order), MRN_CODE_CANCELED);
    mrn_request(payments_refund, 0, &refund);
    mrn_check_equal(refund.payment_id, "r-1");
    check_stock(3);
}

MRN_TEST(the_customer_thinks_again) {
    struct shop_order order;
    struct shop_order_key key = {.id = check_out()};
    mrn_time_skip(5 * MRN_SECOND);
    mrn_call_ok(shop_cancel, &key, &order);
    mrn_check_code(mrn_await(shop_checkout, key.id, &order), MRN_CODE_ABORTED);
    mrn_check_equal(mrn_asked(payments_pay), 0);
    check_stock(3);
}
