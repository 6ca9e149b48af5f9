/* ctl_task_resolve: ends an external call with the outcome that a restore has listed.
 *
 * Threads: one. Errors: reported on stderr. */
#ifndef MAROON_CTL_TASK_RESOLVE_H
#define MAROON_CTL_TASK_RESOLVE_H

#include "ctl/ctl.h"

/* `write` is a line of the list of omitted writes, whose outcome is known. Asks no question. */
bool ctl_task_resolve_listed(const struct ctl_options *options, uint64_t id, const json_t *write);

#endif
