/* ctl_member: the `maroonctl member` commands.
 *
 * Threads: one. Errors: reported on stderr; commands return the exit status. */
#ifndef MAROON_CTL_MEMBER_H
#define MAROON_CTL_MEMBER_H

#include "ctl/ctl.h"

int ctl_member_list(const struct ctl_options *options);

/* add, promote, demote, remove and replace. */
int ctl_member_change(const struct ctl_options *options);

/* ---- for tables with a row for each node's /v1/status ---- */

/* The number of columns to add for MEMBER and ZONE: 2, or 0 for a cluster that has no zones and has never
 * changed. */
int ctl_member_columns(json_t *statuses[CTL_NODES_MAX]);

/* A field of the node's own entry in its membership, or "-". Storage as for ctl_text. */
const char *ctl_member_cell(const json_t *status, const char *name);

/* Names the members that are missing from the statuses, if the membership has changed. */
void ctl_member_print_missing(json_t *statuses[CTL_NODES_MAX]);

#endif
