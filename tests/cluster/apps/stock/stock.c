/* Counts its calls and answers as the request asks, for tests of the gateway's protocols. */
#include "stock.h"

static void add_one(uint64_t id) {
    struct stock_counter counter;
    stock_counter_get(id, &counter);
    counter.count++;
    stock_counter_save(&counter);
}

enum mrn_code stock_look(const struct stock_order *request, struct stock_reply *response) {
    struct stock_counter counter;
    if (request->code)
        return mrn_fail((enum mrn_code)request->code, request->text);
    stock_counter_get(request->id, &counter);
    response->count = counter.count;
    mrn_copy(response->text, request->text);
    return MRN_CODE_OK;
}

enum mrn_code stock_add(const struct stock_order *request, struct stock_reply *response) {
    add_one(request->id);
    return stock_look(request, response);
}

enum mrn_code stock_later(struct mrn_task *task, const struct stock_order *request,
                          struct stock_reply *response) {
    add_one(request->id);
    mrn_sleep(task, request->delay_us);
    return stock_look(request, response);
}

enum mrn_code stock_tidy(const struct stock_order *request, struct stock_reply *response) {
    return stock_look(request, response);
}
