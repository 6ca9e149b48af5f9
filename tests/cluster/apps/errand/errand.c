/* Durable methods for tests of those who call them, and of what they call. */
#include "errand.h"

enum mrn_code errands_nap(struct mrn_task *task, const struct errand_nap_request *request,
                          struct errand_errand *response) {
    mrn_sleep(task, request->time_us);
    errand_errand_get(request->name, response);
    response->steps++;
    errand_errand_save(response);
    return MRN_CODE_OK;
}

enum mrn_code errands_fetch(struct mrn_task *task, const struct errand_fetch_request *request,
                            struct errand_errand *response) {
    struct errand_wish wish = {0};
    struct errand_item item;
    mrn_copy(wish.name, request->wish);
    enum mrn_code code = shelf_get(task, &wish, &item);
    if (code != MRN_CODE_OK)
        return code;
    errand_errand_get(request->name, response);
    mrn_copy(response->item, item.text);
    response->steps++;
    errand_errand_save(response);
    return MRN_CODE_OK;
}

enum mrn_code errands_regret(struct mrn_task *task, const struct errand_fetch_request *request,
                             struct errand_errand *response) {
    struct errand_wish wish = {0};
    mrn_copy(wish.name, request->wish);
    shelf_get_on_failure(task, &wish);
    mrn_copy(response->name, request->name);
    errand_errand_save(response);
    mrn_sleep(task, 1000);
    return mrn_fail(MRN_CODE_ABORTED, "on second thoughts");
}

enum mrn_code errands_start(const struct errand_nap_request *request,
                            struct errand_started *response) {
    response->id = errands_nap_begin(request);
    return MRN_CODE_OK;
}

enum mrn_code errands_look(const struct errand_fetch_request *request,
                           struct errand_errand *response) {
    errand_errand_get(request->name, response);
    return MRN_CODE_OK;
}

enum mrn_code errands_forget(const struct errand_fetch_request *request,
                             struct errand_errand *response) {
    (void)response;
    errand_errand_delete(request->name);
    return MRN_CODE_OK;
}
