/* The application of outside_scale.py. */
#include "dialer.h"

enum mrn_code dialer_dial(struct mrn_task *task, const struct dialer_job *job,
                          struct dialer_nothing *nothing) {
    struct dialer_number echoed = {0};
    struct dialer_tally tally;
    enum mrn_code code = partner_work(task, job, &echoed);
    dialer_tally_get(job->batch, &tally);
    if (code == MRN_CODE_OK && echoed.value == job->number)
        tally.done++;
    else if (code == MRN_CODE_UNAVAILABLE)
        tally.unavailable++;
    else
        tally.wrong++;
    dialer_tally_save(&tally);
    return MRN_CODE_OK;
}

enum mrn_code dialer_look(const struct dialer_job *job, struct dialer_tally *tally) {
    dialer_tally_get(job->batch, tally);
    return MRN_CODE_OK;
}

enum mrn_code dialer_crunch(const struct dialer_number *rounds, struct dialer_number *result) {
    uint64_t x = rounds->value;
    for (uint64_t i = 1; i <= rounds->value; i++)
        x = ~x % (i | UINT64_C(1) << 40);
    result->value = (uint32_t)x;
    return MRN_CODE_OK;
}
