/* snapshots_load: finds the newest intact snapshot in a node's directory, and keeps the damaged ones
 * under the names FILE.damaged until they are of no more use. Every start tries those again, because a
 * read error may pass.
 *
 * Threads: any, while no snapshot is being named. Blocks on the disk. */
#ifndef MAROON_SNAPSHOTS_LOAD_H
#define MAROON_SNAPSHOTS_LOAD_H

#include "runtime/snapshot/chain.h"

#define SNAPSHOTS_DAMAGED_SUFFIX ".damaged"

struct snapshots_loaded {
    uint64_t seq;                      /* 0: there is no intact snapshot */
    char damaged[SNAPSHOT_PATH_BYTES]; /* the newest file that is damaged; "": none */
    char path[SNAPSHOT_PATH_BYTES];    /* after an error: its cause */
};

/* Calls `load` for each chain, the newest first, until it returns something other than CORRUPT. Returns
 * 0, that error, or one of chain.h; errno stays as the error left it. */
int snapshots_load(const char *directory, int (*load)(void *context, struct snapshot_chain *chain),
                   void *context, struct snapshots_loaded *ret_loaded);

/* Sets aside all files that are newer than `seq`. Returns 0 or IO. */
int snapshots_set_aside(const char *directory, uint64_t seq);

/* Whether a directory entry is a file that was set aside. */
static inline bool snapshots_is_set_aside(const char *name) {
    const char *dot = strrchr(name, '.');
    return dot && !strcmp(dot, SNAPSHOTS_DAMAGED_SUFFIX);
}

#endif
