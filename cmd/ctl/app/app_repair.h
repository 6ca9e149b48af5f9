/* app_repair: finds and repairs the paused calls of a test. Both functions select the paused calls among
 * the call `id` and the children that it waits for, at any depth. The id 0 selects all paused calls.
 *
 * Threads: one. Ownership: keeps no pointer.
 * Errors: an int is 0 or an error of app_epochs.h. A refusal by the cluster is not an error. */
#ifndef MAROON_CTL_APP_REPAIR_H
#define MAROON_CTL_APP_REPAIR_H

#include <stdio.h>

#include "ctl/app/app_outside.h"

/* Prints "call ID of METHOD is paused: ERROR" for the first selected call. Returns false if there is none. */
bool app_repair_describe(struct app_epochs *epochs, uint64_t id, FILE *out);

struct app_repair {
    uint64_t
        id; /* if it selects no paused call: this call itself, or with 0 all in older versions */
    const struct schema_method *at;  /* NULL: the call's last checkpoint */
    const struct app_bytes *request; /* for `at`; NULL: the stored one */
};

/* Repairs the selected calls, as `maroonctl task repair` does. Stops at a call that cannot be repaired,
 * and prints why. Otherwise it prints nothing. */
int app_repair(struct app_epochs *epochs, const struct app_repair *repair, FILE *out);

#endif
