/* app_checks: implements include/maroon/test.h for the tests that `maroonctl app test` loads.
 * One thread. */
#ifndef MAROON_CTL_APP_CHECKS_H
#define MAROON_CTL_APP_CHECKS_H

#include <maroon/test.h>

#include "ctl/app/app_calls.h"

/* Returns the list of loaded tests, in source order within each file. */
const struct mrn_test *app_checks_first(void);

/* Runs a test and exits: with APP_CHECKS_PASSED, or with another status after printing the
 * failure. Success is not 0, so that a test cannot pass by calling exit(0). With `notes`, it reports a
 * call that the test leaves paused. */
#define APP_CHECKS_PASSED 42
_Noreturn void app_checks_run(const struct mrn_test *test, struct app_calls *calls, bool notes);

#endif
