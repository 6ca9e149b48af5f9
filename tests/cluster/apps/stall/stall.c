/* The application of applications/replay_call.py, which defines CHANGED in a second version. */
#include "stall.h"

#ifndef CHANGED
#    define CHANGED 0
#endif

enum mrn_code stall_stock(const struct stall_item *request, struct stall_item *response) {
    stall_item_get(request->sku, response);
    response->stock = request->stock;
    stall_item_save(response);
    return MRN_CODE_OK;
}

/* Checks the stock only after it has written. */
enum mrn_code stall_buy(const struct stall_order *request, struct stall_order *response) {
    struct stall_item item;
    if (!stall_item_get(request->sku, &item))
        return mrn_fail(MRN_CODE_NOT_FOUND, "no such item");
    mrn_log(MRN_LOG_INFO, "%s %d", CHANGED ? "the stock is" : "selling\x1b[2J", item.stock);
    item.stock -= (int32_t)request->count;
    stall_item_save(&item);
    *response = *request;
    response->id = stall_order_count() + 1;
    mrn_secure_random(&response->serial, sizeof response->serial);
    stall_order_insert(response);
    return item.stock >= 0 || CHANGED ? MRN_CODE_OK : mrn_fail(MRN_CODE_ABORTED, "sold out");
}

enum mrn_code stall_release(const struct stall_order *request, struct stall_order *response) {
    stall_order_delete(request->id);
    return MRN_CODE_OK;
}

enum mrn_code stall_audit(const struct stall_order *request, struct stall_order *response) {
    struct stall_order order;
    struct stall_order_scan scan = stall_order_by_sku_down_from(request->sku, request->id);
    while (stall_order_next(&scan, &order))
        response->count += order.count;
    response->id = stall_order_scan_count(stall_order_by_sku(request->sku));
    return MRN_CODE_OK;
}

enum mrn_code stall_flood(const struct stall_order *request, struct stall_order *response) {
    for (uint32_t i = 0; i < request->count; i++)
        stall_order_insert(&(struct stall_order){.id = request->id + i});
    return MRN_CODE_OK;
}

/* The changed version's extra calls take numbers that the recorded ones had. */
enum mrn_code stall_checkout(struct mrn_task *task, const struct stall_order *request,
                             struct stall_money *response) {
    struct stall_order order, packed;
    const struct stall_money price = {.cents = request->count * (CHANGED ? 500 : 450)};
    enum mrn_code code = stall_buy(request, &order);
    if (code != MRN_CODE_OK)
        return code;
    if (CHANGED) {
        stall_stock_on_failure(task, &(struct stall_item){.sku = "extra"});
        response->cents = stall_ship_begin(&(struct stall_item){.sku = "tea"});
    }
    stall_release_on_failure(task, &order);
    mrn_sleep(task, 1000);
    stall_pack_answer(task, stall_pack_ask(task, &order), &packed);
    bank_refund_on_failure(task, &price);
    code = bank_pay(task, &price, response);
    return code != MRN_CODE_OK ? code : stall_finish_continue_with(task, response);
}

enum mrn_code stall_pack(struct mrn_task *task, const struct stall_order *request,
                         struct stall_order *response) {
    mrn_log(MRN_LOG_INFO, CHANGED ? "packing with care" : "packing");
    mrn_sleep(task, 0);
    response->count = request->count;
    return MRN_CODE_OK;
}

enum mrn_code stall_finish(struct mrn_task *task, const struct stall_money *request,
                           struct stall_money *response) {
    *response = *request;
    return MRN_CODE_OK;
}

enum mrn_code stall_ship(struct mrn_task *task, const struct stall_item *request,
                         struct stall_item *response) {
    while (!stall_item_get(request->sku, response))
        stall_item_wait(task, response, MRN_FOREVER);
    if (response->stock == 13 && !CHANGED)
        __builtin_trap();
    return MRN_CODE_OK;
}
