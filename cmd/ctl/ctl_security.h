/* `maroonctl security`: asks every node for /v1/security, and says what is still open.
 *
 * Threads: one. Running out of memory ends the program. */
#ifndef MAROON_CTL_SECURITY_H
#define MAROON_CTL_SECURITY_H

#include "ctl/ctl.h"

#define CTL_SECURITY_WINDOW_S 60
#define CTL_SECURITY_SILENT_MS 2000 /* a running peer sends something every second */

int ctl_security(const struct ctl_options *options);

/* The line of `maroonctl status` that shows the nodes' modes. */
void ctl_security_mode_print(json_t *statuses[CTL_NODES_MAX]);

/* Why the node at this address gave no report, in a few words. */
const char *ctl_security_cause(const char *address);

/* What --json prints (ctl_security_verdict.c). `pages` has the response of each address in the options,
 * or NULL. Text from the nodes is cleaned for a terminal everywhere but under "nodes". */
json_t *ctl_security_verdict(const struct ctl_options *options, json_t *pages[CTL_NODES_MAX],
                             uint64_t window_s);

#endif
