/* ctl_clock: `maroonctl clock show | confirm | rewind`. Each command returns the exit status.
 *
 * Threads: one; calls block. Errors are reported on stderr. */
#ifndef MAROON_CTL_CLOCK_H
#define MAROON_CTL_CLOCK_H

#include "ctl/ctl.h"

int ctl_clock_show(const struct ctl_options *options);
int ctl_clock_confirm(const struct ctl_options *options);
int ctl_clock_rewind(const struct ctl_options *options);

/* For `app dev`: confirms a jump if the first node reports that one waits. */
void ctl_clock_confirm_waiting(const struct ctl_options *options);

#endif
