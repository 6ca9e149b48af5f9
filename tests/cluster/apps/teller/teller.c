/* The application of outside_rest.py. */
#include "teller.h"

/* Shows that the method has read the service's message. */
static enum mrn_code fail_with_message(enum mrn_code code) {
    char message[1025] = "";
    (void)mrn_call_error(message, sizeof message - 1);
    return mrn_fail(code, mrn_text(mrn_format("<%s>", message)));
}

enum mrn_code teller_pay(struct mrn_task *task, const struct teller_order *order,
                         struct teller_report *report) {
    struct teller_charge_request request = {.amount = order->cents};
    struct teller_payment payment = {0};
    mrn_map_set(&request.metadata, "order", order->name);
    enum mrn_code code = payments_charge(task, &request, &payment);
    if (code != MRN_CODE_OK)
        return fail_with_message(code);
    payments_refund_on_failure(task, &(struct teller_payment_key){.id = payment.id});
    mrn_sleep(task, 0);
    *report = (struct teller_report){.text = payment.note, .cents = payment.amount};
    return order->abort ? mrn_fail(MRN_CODE_ABORTED, "refunded") : MRN_CODE_OK;
}

enum mrn_code teller_audit(struct mrn_task *task, const struct teller_order *order,
                           struct teller_report *report) {
    struct teller_list_response list = {0};
    enum mrn_code code = payments_list(
        task, &(struct teller_list_request){.order = order->name, .limit = 10}, &list);
    if (code != MRN_CODE_OK)
        return fail_with_message(code);
    for (uint32_t i = 0; i < list.charges.count; i++)
        report->cents += list.charges.items[i].amount;
    return MRN_CODE_OK;
}

enum mrn_code teller_store(struct mrn_task *task, const struct teller_order *order,
                           struct teller_report *report) {
    struct mrn_bytes key = mrn_bytes(mrn_text(order->name), order->name.length_bytes);
    struct teller_pairs found = {0};
    enum mrn_code code = etcd_put(task, &(struct teller_pair){.key = key, .value = key}, &found);
    if (code == MRN_CODE_OK)
        code = etcd_range(task, &(struct teller_pair){.key = key}, &found);
    if (code != MRN_CODE_OK)
        return fail_with_message(code);
    if (found.kvs.count != 1)
        return mrn_fail(MRN_CODE_DATA_LOSS, "etcd does not have the key");
    const struct teller_pair *pair = &found.kvs.items[0];
    report->text = mrn_string_n((const char *)pair->value.data, pair->value.length_bytes);
    report->cents = pair->mod_revision;
    return MRN_CODE_OK;
}
