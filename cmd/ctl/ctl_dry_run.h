/* ctl_dry_run: groups durable calls by what a repair would do with them.
 *
 * `groups` is a JSON object, in the order of their first calls. Each value has "calls", "outcome" (move, restart or
 * skip), "method", "version", "first" (an id) and "reason", which is empty for a move.
 *
 * Threads: one. Errors: the process exits if memory runs out (ctl_must). */
#ifndef MAROON_CTL_DRY_RUN_H
#define MAROON_CTL_DRY_RUN_H

#include <jansson.h>
#include <stdint.h>
#include <stdio.h>

struct runtime;

struct ctl_dry_run_call {
    uint64_t id, version;
    const char *method;
    const char *verdict, *note; /* proto/repairs.h */
    const char *difference;     /* or "" */
};

/* Ignores a call that already runs in the active version. */
void ctl_dry_run_add(json_t *groups, const struct ctl_dry_run_call *call);

/* Returns the values as an array, which the caller owns. */
json_t *ctl_dry_run_list(json_t *groups);

/* Returns such an array for a runtime in this process, for the calls that `selector` names, or for all if it is "". */
json_t *ctl_dry_run_local(struct runtime *runtime, const char *selector);

/* Prints a line for each group of such an array. */
void ctl_dry_run_print(const json_t *list, FILE *out);

#endif
