/* app_logs: prints application log lines (docs/how-to/log.md), for `app logs`, `app dev` and `app test`.
 * Text from applications is escaped before it reaches the terminal. One thread, blocking. */
#ifndef MAROON_CTL_APP_LOGS_H
#define MAROON_CTL_APP_LOGS_H

#include "common/app_log.h"
#include "ctl/ctl.h"

/* `maroonctl app logs [NAME] [--follow] [--count N]`; `name` may be NULL. Returns the exit status. */
int app_logs(const struct ctl_options *options, const char *name);

/* ---- app test ---- */

/* The buffer for the runtimes of tests, which a test's process shares with its parent. Created at the
 * first call; NULL without memory. */
struct app_log *app_logs_of_tests(void);

enum app_logs_shown {
    APP_LOGS_NONE,
    APP_LOGS_WARNING, /* lost errors and compensations, and the first line about the work limit */
    APP_LOGS_ALL
};

/* After a test's process has exited: prints its lines, or discards them. Returns whether it
 * discarded the failure of a scheduled or background call. */
bool app_logs_end_test(enum app_logs_shown shown);

/* Prints the lines since the last call, and also prints those about the work limit to `warnings`. Either
 * may be NULL. Returns whether a scheduled or background call failed in them. */
bool app_logs_take(FILE *to, FILE *warnings);

#endif
