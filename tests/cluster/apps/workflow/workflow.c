/* The application of offers.py: like perf/durable/workflow, three external calls and a timer. */
#include "workflow.h"

enum { TIMER_US = 1000 };

enum mrn_code workflow_run(struct mrn_task *task, const struct workflow_order *request,
                           struct workflow_summary *response) {
    struct workflow_receipt reserved, charged, shipped;
    enum mrn_code code = provider_reserve(task, request, &reserved);
    if (code != MRN_CODE_OK)
        return code;
    code = provider_charge(task, request, &charged);
    if (code != MRN_CODE_OK)
        return code;
    mrn_sleep(task, TIMER_US);
    code = provider_ship(task, request, &shipped);
    if (code != MRN_CODE_OK)
        return code;
    mrn_copy(response->name, request->name);
    response->total = (uint32_t)(reserved.balance + charged.balance + shipped.balance);
    return MRN_CODE_OK;
}
