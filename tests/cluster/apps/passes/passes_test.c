#include <maroon/test.h>

#include "passes.h"

static uint32_t count(void) {
    struct passes_numbers found;
    mrn_call_ok(passes_list, &(struct passes_list_request){.scan = PASSES_ALL}, &found);
    return found.numbers_count;
}

static struct passes_pass put(int64_t number, uint32_t lifetime_s) {
    struct passes_put_request request = {true, {.tenant = "acme", .number = number}, lifetime_s};
    struct passes_numbers response;
    mrn_call_ok(passes_put, &request, &response);
    return request.pass;
}

MRN_TEST(rows_expire_as_time_is_skipped) {
    put(1, 60);
    put(2, 3600);
    put(3, 0);
    mrn_time_skip(59 * MRN_SECOND);
    mrn_check_equal(count(), 3);
    mrn_time_skip(2 * MRN_SECOND);
    mrn_check_equal(count(), 2);
    mrn_time_skip(1000000 * MRN_SECOND);
    mrn_check_equal(count(), 1);
}

MRN_TEST(await_skips_to_the_expiry) {
    struct passes_pass pass = put(1, 86400);
    struct passes_numbers response;
    uint64_t task = mrn_begin(passes_outlive, &pass);
    mrn_check_code(mrn_await(passes_outlive, task, &response), MRN_CODE_OK);
    mrn_check_equal(count(), 0);
}
