/* compare: finds the recorded calls that a new version of an application would change.
 *
 * Two runtimes start from the same state. The *baseline* repeats history, and the *candidate* has the new
 * version. Neither has a gateway, so nothing is sent. For each epoch:
 *
 *   execute it on the baseline --compare_begin_epoch--> on the candidate --compare_end_epoch
 *
 * An *effect* is a row that a step writes, a result, a failure, a timer, a wait for rows, or the request of an
 * external call, a child or a compensation. A call *differs* if the runtimes do not give it the same effects in the same epoch. It is a
 * *consequence* if it has seen something that already differed, and otherwise a *cause*.
 *
 * Memory: one epoch's effects; the hashes of up to COMPARE_ROWS_MAX rows that differ, beyond which some causes
 * pass for consequences; and up to COMPARE_KEPT_MAX_BYTES for unfinished calls that differ.
 * Threads: one. Errors: the process exits if memory runs out (ctl_must). */
#ifndef MAROON_CTL_COMPARE_H
#define MAROON_CTL_COMPARE_H

#include <jansson.h>

#include "runtime/runtime.h"

#define COMPARE_ROWS_MAX 1500000 /* 32 MiB */
#define COMPARE_KEPT_MAX_BYTES (UINT64_C(64) << 20)

enum compare_side { COMPARE_BASELINE, COMPARE_CANDIDATE };

struct comparison;

/* A comparison may cover only a part of the window. */
struct compare_window {
    uint64_t from_us;
    uint64_t
        first_version; /* the oldest that has been active in it; calls of older ones never move */
};

/* Becomes the observer of both runtimes. Activate the new version after this, and then call compare_start.
 * `ignored` lists the names of --ignore, separated by commas. All arguments must outlive the comparison. */
struct comparison *compare_open(struct runtime *baseline, struct runtime *candidate,
                                const char *application, const char *ignored);
void compare_start(struct comparison *comparison, struct compare_window window);
void compare_close(struct comparison *comparison); /* accepts NULL */

/* Takes each result of runtime_execute_epoch. */
void compare_result(struct comparison *comparison, enum compare_side side,
                    const struct runtime_result *result);

void compare_begin_epoch(struct comparison *comparison);
/* Returns false if so much differs that the comparison must stop. */
bool compare_end_epoch(struct comparison *comparison);

/* Counts the calls that began within the window, and have run a step that could not be compared. */
uint64_t compare_skipped_count(const struct comparison *comparison);

/* Returns the report as `app replay --json` prints it, without the window. The caller owns it. */
json_t *compare_report(const struct comparison *comparison);
/* Adds the report of a later part of the window to that of the earlier parts. */
void compare_merge(json_t *report, const json_t *later);
void compare_print(const json_t *report);

#endif
