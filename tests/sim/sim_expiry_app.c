#include "leases.h"

#include <stdio.h>

#include "tests/sim/sim_calls_app.h"
#include "tests/sim/sim_expiry_app.h"

#define WAITS UINT32_MAX /* RUNTIME_CALL_WAITS */

bool module_task_wait(uint64_t limit_us, uint32_t flags, uint32_t *ret_place);

uint64_t sim_leases_first_us;
struct sim_lease_wait sim_lease_wait;

static void wrong(uint64_t number, const char *what) {
    if (!sim_calls_wrong[0])
        snprintf(sim_calls_wrong, sizeof sim_calls_wrong, "lease %u: %s", (unsigned)number, what);
}

/* Names differ only in their length. */
static bool get(uint64_t number, struct leases_lease *ret_lease) {
    static const uint8_t NAME[sizeof ret_lease->name];
    return leases_lease_get(NAME, (uint32_t)(sizeof NAME - number), ret_lease);
}

enum mrn_code leases_write(struct mrn_task *task, const struct leases_request *request,
                           struct leases_nothing *response) {
    struct leases_lease lease;
    struct leases_record record;
    uint32_t place;
    (void)task, (void)response;
    get(request->number, &lease);
    leases_record_get(request->number, &record);
    record.exists = request->kind != SIM_LEASE_DELETE;
    record.written_us = mrn_time_us();
    record.until_us = request->kind == SIM_LEASE_FOREVER   ? 0
                      : request->kind <= SIM_LEASE_WATCHED ? mrn_time_us() + request->span_us
                                                           : mrn_time_us() - 1;
    leases_record_save(&record);
    lease.has_until = record.until_us != 0;
    lease.until.seconds = (int64_t)(record.until_us / 1000000);
    lease.until.nanos = (int32_t)(record.until_us % 1000000 * 1000);
    if (record.exists)
        leases_lease_save(&lease);
    else
        leases_lease_delete(lease.name, lease.name_bytes);
    if (request->kind == SIM_LEASE_FAIL)
        return mrn_fail(MRN_CODE_FAILED_PRECONDITION, "as requested");
    if (request->kind != SIM_LEASE_WATCHED)
        return MRN_CODE_OK;
    sim_lease_wait = (struct sim_lease_wait){lease.mrn_change, request->number};
    (void)mrn_task_watch(0, &lease);
    if (module_task_wait(UINT64_MAX, 0, &place))
        wrong(request->number, "a wait ended before the row changed");
    return (enum mrn_code)WAITS;
}

uint32_t sim_lease_resume(void) {
    struct leases_lease lease;
    get(sim_lease_wait.number, &lease);
    if (lease.mrn_change == sim_lease_wait.change)
        wrong(sim_lease_wait.number, "a call was woken for nothing");
    return MRN_CODE_OK;
}

enum mrn_code leases_audit(const struct leases_nothing *request, struct leases_nothing *response) {
    (void)request, (void)response;
    sim_leases_first_us = UINT64_MAX;
    for (uint32_t number = 0; number < SIM_LEASES; number++) {
        struct leases_lease lease;
        struct leases_record record;
        bool exists = get(number, &lease);
        leases_record_get(number, &record);
        /* Rows expire at the start of an epoch, so a row outlives the epoch that wrote it. */
        bool expired = record.until_us != 0 && record.until_us <= mrn_time_us() &&
                       record.written_us < mrn_time_us();
        if (exists != (record.exists && !expired))
            wrong(number, exists ? "it has outlived its time" : "it is gone before its time");
        if (exists && record.until_us != 0 && record.until_us < sim_leases_first_us)
            sim_leases_first_us = record.until_us;
    }
    return MRN_CODE_OK;
}
