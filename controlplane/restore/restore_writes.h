/* restore_writes: observes a replay, and writes the two outputs of restore_omitted.h: the list of external writes, and an
 * array of struct runtime_omitted_call. A write belongs to the client's call that made it, or that started the call that did,
 * directly or in a compensation.
 *
 * Threads: as the runtime. Errors: it is for a child process, which it ends if memory runs out. */
#ifndef MAROON_RESTORE_WRITES_H
#define MAROON_RESTORE_WRITES_H

#include <stdio.h>

#include "runtime/observer.h"

struct restore_writes {
    FILE *list, *calls; /* the caller opens and closes them */
    uint64_t count;     /* of the lines in the list */

    /* Private. */
    struct runtime_observer observer;
    const struct runtime *runtime;
    uint64_t time_us;
    struct runtime_omitted_call keyed; /* the last transaction with a key */
    void *open_writes, *origins;       /* trees of search.h, by id */
};

/* Call it before each epoch that counts. */
void restore_writes_observe(struct restore_writes *writes, struct runtime *runtime,
                            uint64_t time_us);
/* Lists the writes that have no answer, and forgets the cluster's ids. */
void restore_writes_end_cluster(struct restore_writes *writes);

#endif
