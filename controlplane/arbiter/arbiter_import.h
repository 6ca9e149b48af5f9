/* Moves a single node from the embedded arbiter to etcd (`arbiter-import`).
 *
 *   1. Check the data directory, and that the cluster's prefix in etcd is empty.
 *   2. Rename embedded.json to embedded.importing.json. The node now refuses to start without etcd.
 *   3. Write genesis, config, term_base and ranges/next in one transaction, and then the ranges.
 *   4. Write the file `incarnation`, which records that etcd is complete, and then owner.json.
 *   5. Remove embedded.importing.json.
 *
 * After a crash, the next start repeats steps 1 and 3, or 4 and 5. The node registers only after step 5,
 * and every write requires that no node has registered. Neither a delayed request nor a copy of the
 * directory can therefore overwrite the keys of a running cluster.
 *
 * The dump pointer and the revoked names need no step: a running node copies them to etcd, from the
 * object store and from its data directory.
 *
 * Threads: the loop's, before an arbiter is opened. */
#ifndef MAROON_ARBITER_IMPORT_H
#define MAROON_ARBITER_IMPORT_H

#include "controlplane/arbiter/arbiter.h"

/* Runs at every start, and blocks until it is done; it waits for etcd indefinitely. Returns 0 if the
 * configured arbiter may be opened, MRN_ERR_CLOSED if the process was interrupted, or an error that it
 * has logged. */
int arbiter_import(const struct arbiter_setup *setup);

#endif
