/* ctl_state: a copy of the cluster's state in this process, for `sql` and `app rows`.
 *
 * Threads: one. Errors: reported on stderr. */
#ifndef MAROON_CTL_STATE_H
#define MAROON_CTL_STATE_H

#include "ctl/ctl.h"
#include "runtime/runtime.h"

/* Returns the command's exit status. The runtime is valid during the call. */
typedef int ctl_state_user(struct runtime *runtime, void *context);

/* Downloads a snapshot with all that the node has executed. Returns the HTTP status, or 0 if there was no
 * response. */
long ctl_state_download(const char *node, const char *file);

/* Downloads a snapshot with all that the first responding node has executed. Returns the exit status. */
int ctl_state_from_node(const struct ctl_options *options, ctl_state_user *use, void *context);

/* Restores the state after epoch options->epoch, or the newest one, from the object store. */
int ctl_state_from_store(const struct ctl_options *options, ctl_state_user *use, void *context);

#endif
