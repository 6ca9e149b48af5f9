/* app_checks: what include/maroon/test.h declares, for the tests that `maroonctl app test` loads.
 * One thread. */
#ifndef MAROON_CTL_APP_CHECKS_H
#define MAROON_CTL_APP_CHECKS_H

#include <maroon/test.h>

#include "ctl/app/app_calls.h"

/* Tests of the objects loaded so far, file by file as they stand there. */
const struct mrn_test *app_checks_first(void);

/* Runs a test and ends the process: with this status, or with another one after it printed what
 * failed. Not 0: so ends one that calls exit. */
#define APP_CHECKS_PASSED 42
_Noreturn void app_checks_run(const struct mrn_test *test, struct app_calls *calls);

#endif
