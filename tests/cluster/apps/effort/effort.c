#include "effort.h"

/* Reading the time costs 20 units, and the rest of a pass 8. */
__attribute__((noinline)) static enum mrn_code burn(uint32_t millions) {
    for (volatile uint32_t done = 0; done < millions; done++)
#pragma nounroll
        for (uint32_t i = 35715; i > 0; i--)
            (void)mrn_time_us();
    return MRN_CODE_OK;
}

enum mrn_code effort_plain(const struct effort_amount *request, struct effort_amount *response) {
    *response = *request;
    return burn(request->count);
}

enum mrn_code effort_raised(const struct effort_amount *request, struct effort_amount *response) {
    return effort_plain(request, response);
}

enum mrn_code effort_read(const struct effort_amount *request, struct effort_amount *response) {
    return effort_plain(request, response);
}

enum mrn_code effort_steps(struct mrn_task *task, const struct effort_amount *request,
                           struct effort_amount *response) {
    (void)burn(request->count);
    mrn_sleep(task, 1000);
    return effort_plain(request, response);
}

enum mrn_code effort_log(const struct effort_amount *request, struct effort_amount *response) {
    static const char LINE[800] = "a line";
    *response = *request;
    for (uint32_t i = 0; i < request->count; i++)
        mrn_call_log(MRN_LOG_DEBUG, LINE, sizeof LINE);
    return MRN_CODE_OK;
}
