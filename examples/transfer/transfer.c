/* transfer.v1.Transfer: a bank whose accounts are spread over partitions. Money that is sent either
 * arrives or is refunded. */
#include "transfer.h"

static enum mrn_code add_money(const char *name, uint64_t amount,
                               struct transfer_account *account) {
    if (!transfer_account_get(name, account))
        return mrn_fail(MRN_CODE_NOT_FOUND, "no such account");
    if (__builtin_add_overflow(account->balance, amount, &account->balance))
        return mrn_fail(MRN_CODE_OUT_OF_RANGE, "the balance would overflow");
    transfer_account_save(account);
    return MRN_CODE_OK;
}

static enum mrn_code take_money(const char *name, uint64_t amount,
                                struct transfer_account *account) {
    if (!transfer_account_get(name, account))
        return mrn_fail(MRN_CODE_NOT_FOUND, "no such account");
    if (account->balance < amount)
        return mrn_fail(MRN_CODE_FAILED_PRECONDITION, "the balance does not cover the amount");
    account->balance -= amount;
    transfer_account_save(account);
    return MRN_CODE_OK;
}

enum mrn_code transfer_open(const struct transfer_account *request,
                            struct transfer_account *response) {
    mrn_copy(response->name, request->name);
    transfer_account_insert(response);
    return MRN_CODE_OK;
}

enum mrn_code transfer_deposit(const struct transfer_payment *request,
                               struct transfer_account *response) {
    return add_money(request->account, request->amount, response);
}

enum mrn_code transfer_balance(const struct transfer_account *request,
                               struct transfer_account *response) {
    return transfer_account_get(request->name, response)
               ? MRN_CODE_OK
               : mrn_fail(MRN_CODE_NOT_FOUND, "no such account");
}

enum mrn_code transfer_send(struct mrn_task *task, const struct transfer_send_request *request,
                            struct transfer_account *response) {
    enum mrn_code code = take_money(request->from, request->amount, response);
    if (code != MRN_CODE_OK)
        return code;

    struct transfer_debit debit = {.amount = request->amount};
    mrn_secure_random(&debit.id, sizeof debit.id); /* a restored cluster may repeat mrn_id() */
    mrn_copy(debit.payer, request->from);
    mrn_copy(debit.payee, request->to);
    transfer_debit_insert(&debit);

    struct transfer_credit credit = {.id = debit.id, .amount = debit.amount};
    struct transfer_empty received;
    mrn_copy(credit.payer, debit.payer);
    mrn_copy(credit.payee, debit.payee);
    /* The credit may arrive although an operator cancels this call. Compensations wait for its
     * outcome and run newest first, so the refund follows only once Reverse has succeeded. */
    transfer_refund_on_failure(task, &debit);
    partner_reverse_on_failure(task, &credit);
    code = partner_receive(task, &credit, &received);
    if (code != MRN_CODE_OK)
        return code == MRN_CODE_NOT_FOUND ? mrn_fail(code, "no such account") : code;

    transfer_debit_get(credit.payer, credit.id, &debit); /* read the rows again after the wait */
    transfer_account_get(request->from, response);
    debit.delivered = true;
    transfer_debit_save(&debit);
    return MRN_CODE_OK;
}

/* The payer's gateways retry under one idempotency key, so this runs once for each transfer. */
enum mrn_code transfer_receive(const struct transfer_credit *request,
                               struct transfer_empty *response) {
    struct transfer_credit credit = *request;
    struct transfer_account account;
    transfer_credit_insert(&credit);
    return add_money(credit.payee, credit.amount, &account);
}

/* If the payee has spent the money, this fails, and is retried until the balance covers it. */
enum mrn_code transfer_reverse(const struct transfer_credit *request,
                               struct transfer_empty *response) {
    struct transfer_credit credit;
    struct transfer_account account;
    if (!transfer_credit_get(request->payer, request->id, &credit))
        return MRN_CODE_OK; /* it never arrived */
    transfer_credit_delete(credit.payer, credit.id);
    return take_money(credit.payee, credit.amount, &account);
}

enum mrn_code transfer_refund(const struct transfer_debit *request,
                              struct transfer_empty *response) {
    struct transfer_account account;
    struct transfer_debit debit;
    transfer_debit_get(request->payer, request->id, &debit);
    transfer_debit_delete(debit.payer, debit.id);
    return add_money(debit.payer, debit.amount, &account);
}
