#include "long_calls.h"

static volatile uint64_t version = 0x1122334455667701;

enum mrn_code work_sum(const struct calls_number *request, struct calls_number *response) {
    double sum = 0;
    for (uint64_t i = 0; i < request->value; i++)
        sum += 1 / (double)(i + 1);
    __builtin_memcpy(&response->value, &sum, sizeof sum);
    return MRN_CODE_OK;
}

enum mrn_code work_sleep_and_sum(struct mrn_task *task, const struct calls_number *request,
                                 struct calls_number *response) {
    mrn_sleep(task, 1000);
    return work_sum(request, response);
}

enum mrn_code work_store_items(const struct calls_number *request, struct calls_number *response) {
    for (uint64_t id = 0; id < request->value; id++)
        calls_item_save(&(struct calls_item){.id = id});
    response->value = calls_item_count();
    return MRN_CODE_OK;
}

enum mrn_code work_store_marks(const struct calls_number *request, struct calls_number *response) {
    for (uint64_t id = 0; id < request->value; id++)
        calls_mark_save(&(struct calls_mark){.id = id});
    response->value = calls_mark_count();
    return MRN_CODE_OK;
}

enum mrn_code work_version(const struct calls_number *request, struct calls_number *response) {
    (void)request;
#ifdef __wasm__
    __asm__ volatile(".rept 17000\nnop\n.endr"); /* makes the module large (wasm/wasm.h) */
#endif
    response->value = version & 0xff;
    return MRN_CODE_OK;
}
