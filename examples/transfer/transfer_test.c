/* Tests of transfer.v1.Transfer: maroonctl app test. They stand in for the payee's partition. */
#include "transfer.h"

#include <maroon/test.h>

static const struct transfer_send_request SEND = {.from = "ann", .to = "p2.bob", .amount = 30};

static void open_with(const char *name, uint64_t amount) {
    struct transfer_account account = {.balance = 0};
    struct transfer_payment payment = {.amount = amount};
    mrn_copy(account.name, name);
    mrn_copy(payment.account, name);
    mrn_as("user:sam", "staff");
    mrn_call_ok(transfer_open, &account, &account);
    mrn_call_ok(transfer_deposit, &payment, &account);
}

static uint64_t balance_of(const char *name) {
    struct transfer_account account = {.balance = 0};
    mrn_copy(account.name, name);
    mrn_call_ok(transfer_balance, &account, &account);
    return account.balance;
}

MRN_TEST(money_arrives) {
    struct transfer_account account;
    struct transfer_credit credit;
    struct transfer_empty received;
    open_with("ann", 100);
    open_with("p2.bob", 0);
    uint64_t task = mrn_begin(transfer_send, &SEND);
    mrn_check_equal(balance_of("ann"), 70);

    mrn_request(partner_receive, 0, &credit);
    mrn_check_code(mrn_call(transfer_receive, &credit, &received), MRN_CODE_PERMISSION_DENIED);
    mrn_check_code(mrn_call(transfer_reverse, &credit, &received), MRN_CODE_PERMISSION_DENIED);
    mrn_as("key:partitions", "partition");
    mrn_call_ok(transfer_receive, &credit, &received);
    mrn_as("user:sam", "staff");
    mrn_answer(partner_receive, &received);
    mrn_check_code(mrn_await(transfer_send, task, &account), MRN_CODE_OK);
    mrn_check_equal(account.balance, 70);
    mrn_check_equal(balance_of("p2.bob"), 30);
}

MRN_TEST(a_refused_transfer_is_refunded) {
    struct transfer_account account;
    open_with("ann", 100);
    uint64_t task = mrn_begin(transfer_send, &SEND);
    mrn_time_skip(24 * 3600 * MRN_SECOND); /* the payee's partition is down for a day */
    mrn_check_equal(balance_of("ann"), 70);
    mrn_refuse(partner_receive, MRN_CODE_NOT_FOUND, "no such account");
    mrn_answer(partner_reverse, &(struct transfer_empty){0});
    mrn_check_code(mrn_await(transfer_send, task, &account), MRN_CODE_NOT_FOUND);
    mrn_check_equal(balance_of("ann"), 100);
}

MRN_TEST(a_transfer_cannot_overdraw) {
    struct transfer_account account;
    open_with("ann", 10);
    uint64_t task = mrn_begin(transfer_send, &SEND);
    mrn_check_code(mrn_await(transfer_send, task, &account), MRN_CODE_FAILED_PRECONDITION);
    mrn_check_equal(mrn_asked(partner_receive), 0);
}
