/* `maroonctl app replay`, and the same replay for `app deploy --replay`.
 *
 * Threads: one. Errors: reported on stderr. */
#ifndef MAROON_CTL_COMPARE_COMMAND_H
#define MAROON_CTL_COMPARE_COMMAND_H

#include "ctl/ctl.h"

enum compare_status { COMPARE_SAME, COMPARE_DIFFERENT, COMPARE_NOTHING }; /* exit statuses */

/* Replays the history from `since` on against the project or module at `path`. Returns the report, which the
 * caller owns, or NULL. `*ret_is_idle` is true if the history is whole, but has no call of the application. */
json_t *compare_history(const struct ctl_options *options, const char *path, const char *since,
                        bool *ret_is_idle);

/* Prints the report, as JSON with --json. */
enum compare_status compare_show(const struct ctl_options *options, const json_t *report);

int ctl_app_replay(const struct ctl_options *options);

#endif
