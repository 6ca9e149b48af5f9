/* Carries the revoked names into a restored cluster, which the old certificates still fit.
 *
 * Threads: one that may block. Messages have room for DUMP_TEXT_BYTES. */
#ifndef MAROON_RESTORE_REVOCATIONS_H
#define MAROON_RESTORE_REVOCATIONS_H

#include "controlplane/control.h"
#include "security/revocations.h"

/* Adds the names that the configured etcd holds for `cluster`, if there is an etcd. They can be newer than
 * those in the object store. Returns 0, MRN_ERR_UNAVAILABLE, MRN_ERR_FULL or MRN_ERR_NO_MEMORY. */
int restore_revocations_read(const struct control_config *config, const char *cluster,
                             struct revocations *names, char *ret_text);

/* Writes the names to etcd and to the data directory of each node. Call it before the cluster is founded:
 * a node that joins with an empty directory must find them. Also returns MRN_ERR_IO. */
int restore_revocations_write(const struct control_config *config, const char *const *dirs,
                              struct revocations *names, char *ret_text);

#endif
