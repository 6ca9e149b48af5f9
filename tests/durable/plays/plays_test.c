/* Runs the programs in $PLANS, and writes what happened to $REPORT. agreement.py describes both. */
#include "plays.h"

#include <stdio.h>
#include <stdlib.h>

#include <maroon/test.h>

#define REPORT_REQUESTS(method)                                      \
    for (uint32_t i = 0; i < mrn_asked(provider_##method); i++) {    \
        struct plays_effect effect;                                  \
        mrn_request(provider_##method, i, &effect);                  \
        fprintf(out, #method " %u %u\n", effect.program, effect.op); \
    }

static uint32_t next_number(char **text) {
    uint32_t number = (uint32_t)strtoul(*text, text, 10);
    ++*text;
    return number;
}

MRN_TEST(report) {
    FILE *in = fopen(getenv("PLANS"), "r"), *out = fopen(getenv("REPORT"), "w");
    struct plays_nothing nothing = {0};
    static struct plays_events page;
    char line[8192];
    mrn_answer(provider_pay, &nothing);
    mrn_answer(provider_refund, &nothing);
    mrn_answer(provider_misroute, &nothing);
    mrn_refuse(provider_decline, MRN_CODE_FAILED_PRECONDITION, "declined");
    for (uint32_t program = 0; fgets(line, sizeof line, in) != NULL; program++) {
        struct plays_plan plan = {.program = program};
        for (char *text = line; *text != '\0'; plan.ops_count++) {
            plan.ops[plan.ops_count].kind = next_number(&text);
            plan.ops[plan.ops_count].a = next_number(&text);
            plan.ops[plan.ops_count].b = next_number(&text);
        }
        enum mrn_code code = mrn_await(plays_run, mrn_begin(plays_run, &plan), &nothing);
        fprintf(out, "result %u %d %s\n", program, code, mrn_message());
    }
    mrn_time_skip(60 * MRN_SECOND);
    for (struct plays_event from = {0}; from.number == 0 || page.events_count > 0;
         from.number += 100) {
        mrn_call_ok(plays_trace, &from, &page);
        for (const struct plays_event *e = page.events; e < page.events + page.events_count; e++)
            fprintf(out, "event %u %u %d %u\n", e->program, e->op, e->phase, e->value);
    }
    REPORT_REQUESTS(pay)
    REPORT_REQUESTS(decline)
    REPORT_REQUESTS(refund)
    mrn_check(fclose(in) == 0 && fclose(out) == 0);
}
