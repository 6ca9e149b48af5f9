/* ctl_restore: what a restore in place shares with a restore into new directories. Threads: one. */
#ifndef MAROON_CTL_RESTORE_H
#define MAROON_CTL_RESTORE_H

#include "controlplane/restore/restore_omitted.h"
#include "ctl/ctl.h"

int ctl_restore_in_place(const struct ctl_options *options);

/* Reads --to-time, --to-epoch and --cluster-id. Returns false after reporting an error. */
bool ctl_restore_read_target(const struct ctl_options *options, struct loss_target *ret_target);

/* Creates the empty list of omitted writes, and never replaces a file. Without --out, its name is the first unused one of
 * STEM.jsonl, STEM.2.jsonl and so on. Returns false, with an empty path, after reporting an error. */
bool ctl_restore_create_list(const struct ctl_options *options, const char *stem,
                             char ret_path[RESTORE_OMITTED_PATH_BYTES]);

/* `path` names the list of omitted writes. */
void ctl_restore_print_omissions(FILE *out, const struct loss_omissions *omissions,
                                 const char *path);
void ctl_restore_print_next_steps(const struct loss_omissions *omissions, const char *path);

#endif
