/* transfer.v1.Transfer: money goes from one cluster's bank to another's. Either it arrives, or it is back
 * where it was. */
#include "transfer.h"

enum mrn_code transfer_open(const struct transfer_account *request,
                            struct transfer_account *response) {
    mrn_copy(response->name, request->name);
    transfer_account_insert(response);
    return MRN_CODE_OK;
}

enum mrn_code transfer_balance(const struct transfer_account *request,
                               struct transfer_account *response) {
    return transfer_account_get(request->name, response)
               ? MRN_CODE_OK
               : mrn_fail(MRN_CODE_NOT_FOUND, "no such account");
}

/* The partner calls this too. Its gateways retry under one idempotency key, so a deposit counts once. */
enum mrn_code transfer_deposit(const struct transfer_payment *request,
                               struct transfer_account *response) {
    if (!transfer_account_get(request->account, response))
        return mrn_fail(MRN_CODE_NOT_FOUND, "no such account");
    if (__builtin_add_overflow(response->balance, request->amount, &response->balance))
        return mrn_fail(MRN_CODE_OUT_OF_RANGE, "the balance would overflow");
    transfer_account_save(response);
    return MRN_CODE_OK;
}

enum mrn_code transfer_send(struct mrn_task *task, const struct transfer_send_request *request,
                            struct transfer_account *response) {
    struct transfer_payment payment = {.amount = request->amount}, back = payment;
    struct transfer_account there;
    if (!transfer_account_get(request->from, response))
        return mrn_fail(MRN_CODE_NOT_FOUND, "no such account");
    if (response->balance < request->amount)
        return mrn_fail(MRN_CODE_FAILED_PRECONDITION, "the balance does not cover the amount");
    response->balance -= request->amount;
    transfer_account_save(response);

    mrn_copy(back.account, request->from);
    transfer_deposit_on_failure(task, &back);
    mrn_copy(payment.account, request->to);
    /* An error means that the partner has certainly not taken the money, so giving it back is safe.
     * While the outcome is unknown, this call keeps waiting. */
    enum mrn_code code = partner_deposit(task, &payment, &there);
    transfer_account_get(request->from, response); /* read it again after the wait */
    return code == MRN_CODE_NOT_FOUND ? mrn_fail(code, "no such account") : code;
}
