#include "shares.h"

enum mrn_code shares_work(const struct shares_request *request, struct shares_count *response) {
    for (uint32_t i = 0; i < request->rounds; i++)
        response->sum = 1 / (response->sum + 1);
    struct shares_counter counter;
    shares_counter_get(0, &counter);
    response->value = ++counter.value;
    shares_counter_save(&counter);
    return MRN_CODE_OK;
}

enum mrn_code shares_peek(const struct shares_request *request, struct shares_count *response) {
    return shares_read(request, response);
}

enum mrn_code shares_read(const struct shares_request *request, struct shares_count *response) {
    (void)request;
    struct shares_counter counter;
    shares_counter_get(0, &counter);
    response->value = counter.value;
    return MRN_CODE_OK;
}
