/* parts: what a program or a module is made of, started in order and ended backwards.
 *
 *   parts_start: a, b, c --all run--> ... --parts_stop--> c, b, a
 *                   '-- b fails, or an end is asked for --> a is stopped, error
 *
 * A table says it all: a part may use those above it, and none below. So whatever a part uses is
 * there for as long as the part itself, however far the start came. Two parts that call each other
 * share one that stands above both.
 *
 * Threads: one.
 * Ownership: table and context stay the caller's.
 * Errors: those of the parts, and MRN_ERR_CLOSED when the start was interrupted.
 * Invariant: a part is stopped once if its start returned 0, and else never. */
#ifndef MAROON_PARTS_H
#define MAROON_PARTS_H

#include <stdbool.h>
#include <stddef.h>

struct part {
    const char *name;
    /* Returns 0 or an error, and then has left nothing behind. NULL: there is nothing to start. */
    int (*start)(void *context);
    void (*stop)(void *context); /* NULL: there is nothing to stop */
};

struct parts {
    const struct part *table;
    size_t count;
    void *context;
    /* Set by a signal handler: no further part is started. One that may take long looks at it, too,
     * and returns MRN_ERR_CLOSED. NULL: never. */
    const volatile bool *interrupted;
    size_t running; /* how many: 0 before the start and after the end */
};

/* Starts all. On an error those that run are stopped first, and the name of the part that failed,
 * or that would have been next, is in *ret_failed (NULL is allowed). */
int parts_start(struct parts *parts, const char **ret_failed);

/* Stops those that run, the last one first. */
void parts_stop(struct parts *parts);

#endif
