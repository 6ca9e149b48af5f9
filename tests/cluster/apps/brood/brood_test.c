/* Child calls and long messages under `maroonctl app test`; child_calls.py runs this. */
#include "brood.h"

#include <maroon/test.h>

#define LONGEST_BYTES ((1 << 20) - 4) /* of the data in a Parcel */

MRN_TEST(a_parent_joins_its_children) {
    struct brood_size sum;
    uint64_t task = mrn_begin(brood_fan_out, &(struct brood_size){.count = 100});
    mrn_call_ok(brood_open, &(struct brood_size){.count = 99}, &sum);
    mrn_check(mrn_waits(task));
    mrn_call_ok(brood_open, &(struct brood_size){.count = 1}, &sum);
    mrn_check_code(mrn_await(brood_fan_out, task, &sum), MRN_CODE_OK);
    mrn_check_equal(sum.count, 5050);
}

MRN_TEST(a_child_takes_and_returns_a_long_message) {
    struct brood_size size = {.count = LONGEST_BYTES}, seen;
    mrn_check_code(mrn_await(brood_ask_child, mrn_begin(brood_ask_child, &size), &seen),
                   MRN_CODE_OK);
    mrn_check_equal(seen.count, LONGEST_BYTES);
    mrn_check_code(mrn_await(brood_hear_child, mrn_begin(brood_hear_child, &size), &seen),
                   MRN_CODE_OK);
    mrn_check_equal(seen.count, LONGEST_BYTES);
}

#ifdef MRN_SEMANTICS_1 /* otherwise the child pauses */
MRN_TEST(the_limit_error_of_a_child_is_readable) {
    struct brood_size size = {.count = LONGEST_BYTES + 1}, seen;
    mrn_check_code(mrn_await(brood_hear_child, mrn_begin(brood_hear_child, &size), &seen),
                   MRN_CODE_RESOURCE_EXHAUSTED);
    mrn_check(strstr(mrn_message(), "the child failed: the response is too large") != NULL);
}
#endif
