/* The application of lib/payroll.py. */
#define MRN_CHILD_CALLS
#include "payroll.h"

enum { STAGE, PAID, COMPENSATED };

enum mrn_code payroll_add(const struct payroll_counter *more, struct payroll_counter *counter) {
    payroll_counter_get(more->id, counter);
    counter->value += more->value;
    payroll_counter_save(counter);
    return MRN_CODE_OK;
}

enum mrn_code payroll_pay(struct mrn_task *task, const struct payroll_slip *slip,
                          struct payroll_slip *receipt) {
    struct payroll_counter counter;
    for (payroll_counter_get(STAGE, &counter); counter.value < slip->stage;)
        payroll_counter_wait(task, &counter, MRN_FOREVER);
    enum mrn_code code = billing_charge(task, slip, receipt);
    if (code != MRN_CODE_OK)
        return code;
    return payroll_add(&(struct payroll_counter){.id = PAID, .value = 1}, &counter);
}

enum mrn_code payroll_run(struct mrn_task *task, const struct payroll_slip *run,
                          struct payroll_slip *sum) {
    payroll_add_on_failure(task, &(struct payroll_counter){.id = COMPENSATED, .value = 1});
    for (uint32_t i = 0; i < 2; i++)
        (void)payroll_pay_ask(
            task, &(struct payroll_slip){.id = 2 * run->id + i, .stage = i * run->stage});
    for (uint32_t i = 0; i < 2; i++) {
        struct payroll_slip receipt;
        enum mrn_code code = payroll_pay_answer(task, mrn_wait_any(task, MRN_FOREVER), &receipt);
        if (code != MRN_CODE_OK)
            return code;
        sum->proof += receipt.proof;
    }
    return run->id % 2 ? mrn_fail(MRN_CODE_ABORTED, "odd") : MRN_CODE_OK;
}
