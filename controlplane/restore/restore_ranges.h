/* restore_ranges: chooses the first key range of a restored cluster, so that clients' ids do not repeat
 * those of the lost history.
 *
 * The range is above all that the state, etcd or the object store knows, with a margin for those that
 * only the lost history knew. The margin grows with the wall clock, because logical time goes back with
 * the data.
 *
 * Threads: one that may block. */
#ifndef MAROON_RESTORE_RANGES_H
#define MAROON_RESTORE_RANGES_H

#include "controlplane/restore/restore_cluster.h"

/* Sets the plan's first range, and records it in the store if one is configured. If the store fails, the range is still
 * set, and it returns false with a warning in `text` (DUMP_TEXT_BYTES). */
bool restore_ranges_reserve(const struct restore_look *look, struct runtime *runtime,
                            const struct object_store_config *store, struct restore_plan *plan,
                            char *text);

#endif
