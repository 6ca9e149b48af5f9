/* ctl_partitions: runs a command on its cluster, or with --partitions on all partitions.
 *
 * Partitions are separate clusters, so each has a configuration file with its addresses and
 * credentials. The nodes report its number. A change starts only if every partition responds and is
 * listed once. Otherwise, a command that only reads shows the partitions that respond, and fails.
 *
 * Threads: one. Errors: reported on stderr. */
#ifndef MAROON_CTL_PARTITIONS_H
#define MAROON_CTL_PARTITIONS_H

#include "ctl/ctl.h"

#define CTL_PARTITIONS_MAX 16

/* Runs options->command, and returns the exit status. `app deploy` and `app activate` run once, and
 * use the functions below. Other commands run in one partition after the other, until a change fails. */
int ctl_partitions_run(struct ctl_options *options);

/* 1 without --partitions. */
uint32_t ctl_partitions_count(const struct ctl_options *options);

/* Makes later requests use the credentials of this partition, and returns its options, which stay
 * valid. Without --partitions, it returns `options`. */
const struct ctl_options *ctl_partitions_select(const struct ctl_options *options, uint32_t number);

/* The same, and with --partitions prints a heading for the output that follows. */
const struct ctl_options *ctl_partitions_announce(const struct ctl_options *options,
                                                  uint32_t number);

#endif
