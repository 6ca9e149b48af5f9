#include "depot.h"

enum mrn_code depot_find(const struct depot_item *request, struct depot_item *response) {
    return depot_item_get(request->sku, response) ? MRN_CODE_OK : MRN_CODE_NOT_FOUND;
}

enum mrn_code depot_ship(struct mrn_task *task, const struct depot_item *request,
                         struct depot_item *response) {
    struct depot_item item;
    mrn_sleep(task, 3 * 86400 * MRN_SECOND);
    depot_item_get(request->sku, &item);
    item.stock -= 1;
    depot_item_save(&item);
    *response = item;
    return MRN_CODE_OK;
}

enum mrn_code depot_swap(struct mrn_task *task, const struct depot_item *request,
                         struct depot_item *response) {
    struct depot_item item;
    depot_item_get(request->sku, &item);
    item.stock += 1;
    depot_item_save(&item);
    return depot_ship_answer(task, depot_ship_ask(task, request), response);
}

enum mrn_code depot_recover(struct mrn_task *task, const struct depot_item *request,
                            struct depot_item *response) {
    (void)task;
    *response = *request;
    return MRN_CODE_OK;
}
