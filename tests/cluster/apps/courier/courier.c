/* The application of outside_table.py and outside_sizes.py. */
#include "courier.h"

#include <string.h>

/* Clients see the error of an external call only if the method makes it its own. */
static enum mrn_code pass_on(enum mrn_code code) {
#ifndef MRN_SEMANTICS_1
    if (code != MRN_CODE_OK) {
        char message[1025] = "";
        (void)mrn_call_error(message, sizeof message - 1);
        return mrn_fail(code, message);
    }
#endif
    return code;
}

enum mrn_code courier_call(struct mrn_task *task, const struct courier_job *job,
                           struct courier_report *report) {
    struct courier_receipt receipt = {0};
    enum mrn_code code = MRN_CODE_INVALID_ARGUMENT;
    switch (job->route) {
    case COURIER_ROUTE_DO: code = remote_do(task, job, &receipt); break;
    case COURIER_ROUTE_HURRY: code = remote_hurry(task, job, &receipt); break;
    case COURIER_ROUTE_AGE: code = remote_age(task, job, &receipt); break;
    case COURIER_ROUTE_READ: code = remote_read(task, job, &receipt); break;
    case COURIER_ROUTE_FLAKY: code = flaky_do(task, job, &receipt); break;
    case COURIER_ROUTE_KEYLESS: code = keyless_do(task, job, &receipt); break;
    }
    mrn_copy(report->text, receipt.text);
    return pass_on(code);
}

enum mrn_code courier_compensate(struct mrn_task *task, const struct courier_job *job,
                                 struct courier_report *report) {
    if (job->route == COURIER_ROUTE_HURRY)
        remote_hurry_on_failure(task, job);
    else if (job->route == COURIER_ROUTE_FLAKY)
        flaky_do_on_failure(task, job);
    else
        remote_do_on_failure(task, job);
    mrn_sleep(task, 0);
    return mrn_fail(MRN_CODE_ABORTED, "compensated");
}

#define PERIOD 23 /* of the text; a prime, so that a piece in the wrong place shows */

static char letter(const struct courier_shipment *shipment, uint32_t index) {
    return (char)((shipment->escapes ? 1 : 'a') + index);
}

/* By words: memcmp over 60 KiB would exceed the work that one step may do. */
static bool same(const char *a, const char *b, uint32_t length) {
    uint64_t x = 0, y = 0;
    for (; length >= sizeof x && x == y; length -= sizeof x, a += sizeof x, b += sizeof y) {
        __builtin_memcpy(&x, a, sizeof x);
        __builtin_memcpy(&y, b, sizeof y);
    }
    return x == y && !memcmp(a, b, length);
}

enum mrn_code courier_relay(struct mrn_task *task, const struct courier_shipment *shipment,
                            struct courier_report *report) {
    struct courier_parcel parcel = {0};
    for (uint32_t i = 0; i < shipment->length && i < PERIOD; i++)
        parcel.text[i] = letter(shipment, i);
    for (uint32_t at = PERIOD; at < shipment->length; at *= 2)
        memcpy(parcel.text + at, parcel.text,
               shipment->length - at < at ? shipment->length - at : at);
    uint32_t place =
        shipment->binary ? binary_echo_ask(task, &parcel) : mirror_echo_ask(task, &parcel);
    memset(&parcel, 0, sizeof parcel); /* a waiting call may keep only 16 KiB that are not zero */
    enum mrn_code code = shipment->binary ? binary_echo_answer(task, place, &parcel)
                                          : mirror_echo_answer(task, place, &parcel);
    if (code != MRN_CODE_OK)
        return pass_on(code);
    uint32_t length = report->length = (uint32_t)strlen(parcel.text);
    bool intact = length <= PERIOD || same(parcel.text, parcel.text + PERIOD, length - PERIOD);
    for (uint32_t i = 0; i < length && i < PERIOD; i++)
        intact &= parcel.text[i] == letter(shipment, i);
    return intact ? MRN_CODE_OK : mrn_fail(MRN_CODE_DATA_LOSS, "the text has changed");
}
