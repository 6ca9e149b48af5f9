/* applications/app_replay.py makes its versions by replacing text in this file. */
#include "depot.h"

static void stamp(uint64_t value) {
    depot_stamp_insert(
        &(struct depot_stamp){.id = mrn_id(), .time_us = mrn_time_us(), .value = value});
}

enum mrn_code depot_stock(const struct depot_item *request, struct depot_item *response) {
    *response = *request;
    depot_item_insert(response);
    return MRN_CODE_OK;
}

enum mrn_code depot_buy(const struct depot_order *request, struct depot_order *order) {
    struct depot_item item;
    if (!depot_item_get(request->sku, &item))
        return mrn_fail(MRN_CODE_NOT_FOUND, "no such item");
    item.stock -= request->count;
    depot_item_save(&item);
    *order = *request;
    order->id = mrn_id();
    order->cents = (uint64_t)item.cents * request->count + depot_config().fee;
    order->lucky = mrn_random();
    mrn_secure_random(&order->token, sizeof order->token);
    depot_order_insert(order);
    return MRN_CODE_OK;
}

enum mrn_code depot_quote(const struct depot_order *request, struct depot_number *response) {
    struct depot_item item;
    depot_item_get(request->sku, &item);
    response->value = 2 * item.cents;
    return MRN_CODE_OK;
}

enum mrn_code depot_unused(const struct depot_number *request, struct depot_number *response) {
    return MRN_CODE_OK;
}

enum mrn_code depot_look(const struct depot_item *request, struct depot_item *response) {
    depot_item_get(request->sku, response);
    return MRN_CODE_OK;
}

enum mrn_code depot_checkout(struct mrn_task *task, const struct depot_order *request,
                             struct depot_order *order) {
    enum mrn_code code = depot_buy(request, order);
    if (code != MRN_CODE_OK)
        return code;
    depot_release_on_failure(task, order);
    mrn_sleep(task, MRN_SECOND / 10);
    struct depot_charge charge = {order->id, order->cents, order->count};
    struct depot_receipt receipt;
    payments_refund_on_failure(task, &charge);
    code = payments_pay(task, &charge, &receipt);
    if (code != MRN_CODE_OK)
        return mrn_fail(code, "card refused");
    mrn_copy(order->receipt, receipt.reference);
    return depot_finish_continue_with(task, order);
}

enum mrn_code depot_finish(struct mrn_task *task, const struct depot_order *request,
                           struct depot_order *order) {
    struct depot_number weight = {request->count}, first, second;
    uint32_t places[] = {depot_pack_ask(task, &weight), depot_pack_ask(task, &weight)};
    depot_pack_answer(task, places[0], &first);
    depot_pack_answer(task, places[1], &second);
    depot_order_get(request->id, order);
    mrn_copy(order->receipt, request->receipt);
    order->parcels[order->parcels_count++] = first.value;
    order->parcels[order->parcels_count++] = second.value;
    depot_order_save(order);
    return MRN_CODE_OK;
}

enum mrn_code depot_pack(struct mrn_task *task, const struct depot_number *request,
                         struct depot_number *response) {
    mrn_sleep(task, MRN_SECOND / 50);
    stamp(request->value);
    response->value = mrn_id();
    return MRN_CODE_OK;
}

enum mrn_code depot_release(const struct depot_order *request, struct depot_number *response) {
    struct depot_item item;
    depot_item_get(request->sku, &item);
    item.stock += request->count;
    depot_item_save(&item);
    depot_order_delete(request->id);
    stamp(mrn_random());
    return MRN_CODE_OK;
}

enum mrn_code depot_nothing(const struct depot_number *request, struct depot_number *response) {
    return MRN_CODE_OK;
}

/* More calls than one epoch runs. */
enum mrn_code depot_burst(const struct depot_number *request, struct depot_number *response) {
    for (uint64_t i = 0; i < request->value; i++)
        response->value = depot_mark_begin(&(struct depot_number){i});
    return MRN_CODE_OK;
}

enum mrn_code depot_mark(struct mrn_task *task, const struct depot_number *request,
                         struct depot_number *response) {
    stamp(request->value); /* Mark */
    return MRN_CODE_OK;
}

/* It yields after an amount of work, and records the time at which each step runs. */
enum mrn_code depot_churn(struct mrn_task *task, const struct depot_number *request,
                          struct depot_number *response) {
    depot_nothing_on_failure(task, request);
    depot_unused_on_failure(task, request);
    for (uint64_t i = 1; i <= request->value; i++) {
        for (volatile int spin = 0; spin < 200; spin++)
            ;
        depot_stamp_save(&(struct depot_stamp){.id = i, .time_us = mrn_time_us()});
        mrn_sleep(task, 0);
    }
    return MRN_CODE_OK;
}

enum mrn_code depot_park(struct mrn_task *task, const struct depot_order *request,
                         struct depot_number *response) {
    depot_release_on_failure(task, request);
    mrn_sleep(task, MRN_FOREVER);
    return MRN_CODE_OK;
}

enum mrn_code depot_fragile(struct mrn_task *task, const struct depot_number *request,
                            struct depot_number *response) {
    mrn_sleep(task, 1);
    if (depot_config().is_broken)
        __builtin_trap();
    stamp(7);
    return MRN_CODE_OK;
}

enum mrn_code depot_sweep(const struct depot_empty *request, struct depot_number *response) {
    stamp(4242);
    return MRN_CODE_OK;
}
