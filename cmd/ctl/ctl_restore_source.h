/* ctl_restore_source: the node whose state `restore --from-node` or `--from-dir` takes.
 *
 * Threads: one. Errors: MRN_ERR_ codes, with a message in `text` (DUMP_TEXT_BYTES). */
#ifndef MAROON_CTL_RESTORE_SOURCE_H
#define MAROON_CTL_RESTORE_SOURCE_H

#include "controlplane/restore/restore_directory.h"
#include "ctl/ctl.h"
#include "security/revocations.h"

struct ctl_restore_source {
    const struct ctl_options *options;
    struct restore_directory directory; /* with --from-node, only `origin` is used */
    char name[256];                     /* for messages */
    bool has_leader;                    /* the node still follows a leader, or is one */
};

/* Identifies the source's cluster, in directory.origin, and adds its revoked names. */
int ctl_restore_source_open(const struct ctl_options *options,
                            struct ctl_restore_source *ret_source, struct revocations *revoked,
                            char *text);

/* Warns that the old cluster is not stopped, and asks unless --yes was given. */
bool ctl_restore_source_confirm(const struct ctl_restore_source *source);

/* Loads the state. `scratch` names a file that may be created and deleted. `source` and `hooks` must
 * outlive the state, which the caller closes in any case. */
int ctl_restore_source_load(struct ctl_restore_source *source, struct restore_state *state,
                            const char *scratch, const struct restore_hooks *hooks, char *text);

#endif
