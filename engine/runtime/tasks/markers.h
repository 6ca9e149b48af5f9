/* markers: keeps the key marker (exec/key_markers.h) of a durable call until the call ends.
 *
 * Such a call has two more rows of Joined. One has the marker's key, and the caller in `hash_low`. The other
 * has the call's id as its key, and the marker's key as its hash.
 *
 * Threads, determinism: as the runtime. */
#ifndef MAROON_RUNTIME_TASKS_MARKERS_H
#define MAROON_RUNTIME_TASKS_MARKERS_H

#include "runtime/exec/key_markers.h"
#include "runtime/tasks/tasks.h"

#define TASKS_MARKER_ROWS 2

/* Within module_system. Adding stops the call if the state is full. */
void tasks_marker_add(const struct runtime *runtime, uint64_t id, const struct key_marker *marker);
void tasks_marker_delete(const struct runtime *runtime, uint64_t id);

/* `is_stored` is false if the call has none. */
struct key_marker tasks_marker_of(const struct runtime *runtime, uint64_t id);

#endif
