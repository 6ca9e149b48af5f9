/* Methods of diary.proto. */
#include <stdio.h>

#include "diary.h"

enum mrn_code diary_write(const struct diary_entry *request, struct diary_number *response) {
    for (uint32_t i = 0; i < request->count; i++)
        mrn_call_log(request->level, (const char *)request->text, request->text_bytes);
    response->value = mrn_id();
    return request->code == MRN_CODE_OK ? MRN_CODE_OK : mrn_fail(request->code, "as requested");
}

enum mrn_code diary_read(const struct diary_entry *request, struct diary_number *response) {
    mrn_log(MRN_LOG_DEBUG, "read %.*s", (int)request->text_bytes, (const char *)request->text);
    return MRN_CODE_OK;
}

enum mrn_code diary_sweep(const struct diary_range *request, struct diary_number *response) {
    for (uint32_t length = request->address; length <= request->bytes; length++)
        mrn_log(MRN_LOG_INFO, "%*s", (int)length, "");
    return MRN_CODE_OK;
}

enum mrn_code diary_raw(const struct diary_range *request, struct diary_number *response) {
    mrn_call_log(MRN_LOG_INFO, (const char *)(uintptr_t)request->address, request->bytes);
    return MRN_CODE_OK;
}

__attribute__((noinline)) static uint64_t share_of(uint64_t parts) {
    return 100 / parts;
}

enum mrn_code diary_divide(const struct diary_number *request, struct diary_number *response) {
    response->value = share_of(request->value);
    return MRN_CODE_OK;
}

enum mrn_code diary_start(const struct diary_number *request, struct diary_number *response) {
    for (uint64_t i = 0; i < request->value; i++)
        response->value = diary_audit_begin(&(struct diary_number){i});
    (void)diary_audit_later(1000, &(struct diary_number){request->value});
    return MRN_CODE_OK;
}

enum mrn_code diary_audit(const struct diary_number *request, struct diary_number *response) {
    char text[64];
    snprintf(text, sizeof text, "audit %03llu found\na mistake",
             (unsigned long long)request->value);
    return mrn_fail(MRN_CODE_FAILED_PRECONDITION, text);
}

enum mrn_code diary_order(struct mrn_task *task, const struct diary_number *request,
                          struct diary_number *response) {
    struct diary_switch go = {.id = 2};
    diary_release_on_failure(task, request);
    mrn_log(MRN_LOG_INFO, "order %llu waits", (unsigned long long)request->value);
    while (!diary_switch_get(2, &go))
        (void)diary_switch_wait(task, &go, MRN_FOREVER);
    mrn_log(MRN_LOG_INFO, "order %llu resumes", (unsigned long long)request->value);
    return mrn_fail(MRN_CODE_ABORTED, "out of stock");
}

static bool is_fixed(void) {
    struct diary_switch row;
    return diary_switch_get(1, &row);
}

enum mrn_code diary_release(const struct diary_number *request, struct diary_number *response) {
    return is_fixed() ? MRN_CODE_OK : mrn_fail(MRN_CODE_UNAVAILABLE, "the shelf is locked");
}

enum mrn_code diary_settle(const struct diary_nothing *request, struct diary_number *response) {
    return is_fixed() ? MRN_CODE_OK : mrn_fail(MRN_CODE_DATA_LOSS, "totals differ");
}

enum mrn_code diary_fix(const struct diary_number *request, struct diary_number *response) {
    diary_switch_insert(&(struct diary_switch){.id = request->value});
    return MRN_CODE_OK;
}
