/* ctl_state: a copy of the cluster's state in this process, for `sql` and `app rows`.
 *
 * Threads: one. Errors: reported on stderr. */
#ifndef MAROON_CTL_STATE_H
#define MAROON_CTL_STATE_H

#include "ctl/ctl.h"
#include "runtime/runtime.h"
#include "runtime/state/key_files.h"

/* Returns the command's exit status. The runtime is valid during the call. */
typedef int ctl_state_user(struct runtime *runtime, void *context);

/* Downloads a snapshot with all that the node has executed. Returns the HTTP status, or 0 if there was no
 * response. */
long ctl_state_download(const char *node, const char *file);

/* Downloads a snapshot with all that the first responding node has executed. Returns the exit status. */
int ctl_state_from_node(const struct ctl_options *options, ctl_state_user *use, void *context);

/* Restores the state after epoch options->epoch, or the newest one, from the object store. */
int ctl_state_from_store(const struct ctl_options *options, ctl_state_user *use, void *context);

/* A key_files_fetch from a node. Its context is the node's admin address. */
key_files_fetch ctl_state_fetch_key_file;

/* For restore_hooks.key_progress. */
void ctl_state_show_key_files(uint64_t done_bytes, uint64_t total_bytes);

#endif
