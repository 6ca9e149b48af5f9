/* live.v1.Live: rows to watch. */
#include "live.h"

enum mrn_code live_put(const struct live_item *request, struct live_item *response) {
    live_item_get(request->id, response);
    response->shelf = request->shelf;
    response->text = request->text;
    response->until = request->until;
    response->has_until = request->has_until;
    live_item_save(response);
    return MRN_CODE_OK;
}

enum mrn_code live_get(const struct live_item *request, struct live_item *response) {
    live_item_get(request->id, response);
    if (mrn_equal(response->text, "gone"))
        return mrn_fail(MRN_CODE_NOT_FOUND, "SOLD_OUT: \"no\"\nmore");
    return MRN_CODE_OK;
}

enum mrn_code live_list(const struct live_item *request, struct live_items *response) {
    struct live_item item;
    struct live_item_scan scan = live_item_by_shelf(request->shelf);
    while (live_item_next(&scan, &item))
        mrn_append(&response->items, item);
    return MRN_CODE_OK;
}

enum mrn_code live_who(const struct live_item *request, struct live_item *response) {
    live_item_get(request->id, response);
    response->text = mrn_string(mrn_caller());
    return MRN_CODE_OK;
}
