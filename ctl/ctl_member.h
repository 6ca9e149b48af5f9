/* ctl_member: the `maroonctl member` commands.
 *
 * Threads: one. Errors: reported on stderr; each function returns the exit status. */
#ifndef MAROON_CTL_MEMBER_H
#define MAROON_CTL_MEMBER_H

#include "ctl/ctl.h"

int ctl_member_list(const struct ctl_options *options);

/* add, promote, demote, remove and replace. */
int ctl_member_change(const struct ctl_options *options);

#endif
