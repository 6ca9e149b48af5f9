/* ctl_history: what a durable call did, out of a node's newest snapshot on disk and the journal behind it:
 * all epochs since are executed again, here. The cluster has no work with it but to send them.
 * With --reader, it comes from that reader's stored history instead. */
#ifndef MAROON_CTL_HISTORY_H
#define MAROON_CTL_HISTORY_H

#include "ctl/ctl.h"

/* Prints it, a line for each step and each row that a step wrote. False: said on stderr why not. */
bool ctl_history(const struct ctl_options *options, uint64_t id);

#endif
