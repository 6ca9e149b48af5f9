/* The method that the generated modules refer to. keys.c runs each test's job in its place. */
#include "keys_full.h"

enum mrn_code jobs_run(struct mrn_task *task, const struct keys_nothing *request,
                       struct keys_nothing *response) {
    (void)task, (void)request, (void)response;
    return MRN_CODE_UNIMPLEMENTED;
}
