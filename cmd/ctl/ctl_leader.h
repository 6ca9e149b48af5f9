/* ctl_leader: the forms of `maroonctl leader` that change something.
 *
 * Threads: one. Errors: reported on stderr. */
#ifndef MAROON_CTL_LEADER_H
#define MAROON_CTL_LEADER_H

#include "ctl/ctl.h"

/* Carries out --handover, --prefer-zone or --any-zone. Returns the exit status. */
int ctl_leader_change(const struct ctl_options *options);

#endif
