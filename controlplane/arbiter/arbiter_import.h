/* Moves a single node from the embedded arbiter to etcd (`arbiter-import`).
 *
 * Threads: the loop's, before an arbiter is opened. */
#ifndef MAROON_ARBITER_IMPORT_H
#define MAROON_ARBITER_IMPORT_H

#include "controlplane/arbiter/arbiter.h"

/* Runs at every start, and blocks until it is done. Returns 0 if the configured arbiter may be
 * opened, or an error that it has logged. */
int arbiter_import(const struct arbiter_setup *setup);

#endif
