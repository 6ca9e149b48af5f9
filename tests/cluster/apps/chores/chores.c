#include "chores.h"

static void record(uint32_t id, const char *kind, struct mrn_list_string notes) {
    chores_event_insert(&(struct chores_event){
        .number = chores_event_count(), .id = id, .kind = mrn_string(kind), .notes = notes});
}

enum mrn_code chores_run(struct mrn_task *task, const struct chores_order *order,
                         struct chores_receipt *receipt) {
    record(order->id, "started", order->notes);
    chores_undo_on_failure(task, order);
    if (order->refunds)
        partner_refund_on_failure(task, order);

    const enum mrn_code code = partner_pay(task, order, receipt);
    record(order->id, "paid", receipt->notes); /* an error rolls this back */
    return code;
}

enum mrn_code chores_recover(struct mrn_task *task, const struct chores_order *order,
                             struct chores_receipt *receipt) {
    uint32_t payment;
    record(order->id, "repaired", order->notes);
    if (partner_pay_inherited(task, &payment, 1) != 1)
        return MRN_CODE_DATA_LOSS;

    const enum mrn_code code = partner_pay_answer(task, payment, receipt);
    record(order->id, "paid", receipt->notes);
    return code;
}

enum mrn_code chores_undo(const struct chores_order *order, struct chores_receipt *receipt) {
    (void)receipt;
    record(order->id, "undone", order->notes);
    return MRN_CODE_OK;
}
