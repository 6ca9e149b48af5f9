#include "effort.h"

#include <maroon/test.h>

static struct effort_amount response;

MRN_TEST(far_from_the_limit) {
    mrn_check_equal(mrn_call(effort_raised, &(struct effort_amount){105}, &response), MRN_CODE_OK);
}

MRN_TEST(near_the_limit) {
    mrn_check_equal(mrn_call(effort_plain, &(struct effort_amount){85}, &response), MRN_CODE_OK);
    mrn_check_equal(mrn_call(effort_plain, &(struct effort_amount){105}, &response),
                    MRN_CODE_RESOURCE_EXHAUSTED);
}
