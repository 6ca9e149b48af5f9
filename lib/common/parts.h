/* parts: starts a program's components in order, and stops them in reverse.
 *
 *   parts_start: a, b, c --all run--> ... --parts_stop--> c, b, a
 *                   '-- b fails, or the start is interrupted --> a is stopped, error
 *
 * A part may use only those that precede it in the table, so its dependencies outlive it even if
 * the start fails. Two parts that call each other do so through a third that precedes both.
 *
 * Threads: one.
 * Ownership: table and context stay the caller's.
 * Errors: those of the parts, and MRN_ERR_CLOSED when the start was interrupted.
 * Invariant: a part is stopped exactly once if its start returned 0, and otherwise never. */
#ifndef MAROON_PARTS_H
#define MAROON_PARTS_H

#include <stdbool.h>
#include <stddef.h>

struct part {
    const char *name;
    /* Returns 0, or cleans up and returns an error. May be NULL. */
    int (*start)(void *context);
    void (*stop)(void *context); /* NULL: there is nothing to stop */
};

struct parts {
    const struct part *table;
    size_t count;
    void *context;
    /* A signal handler sets this to abort the start. A slow part must check it too, and return
     * MRN_ERR_CLOSED. May be NULL. */
    const volatile bool *interrupted;
    size_t running; /* the number of running parts */
};

/* Starts all parts. On failure, stops the running ones and sets *ret_failed to the name of the
 * part that failed or was next. `ret_failed` may be NULL. */
int parts_start(struct parts *parts, const char **ret_failed);

/* Stops the running parts in reverse order. */
void parts_stop(struct parts *parts);

#endif
