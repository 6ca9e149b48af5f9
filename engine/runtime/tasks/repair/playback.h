/* playback: runs the active version of a method against a call's history (history.h), without effects.
 *
 * In each step, the method must repeat the recorded effects and waits in their order. It may read the rows that the
 * step has read or written, in any order, and sees its own writes. It may scan or count only as the step did, between
 * the same writes to that table, and may stop sooner. It gets the step's time and random values. Logs are ignored.
 * If it reaches the call's current wait, its memory is what it would have had, had it run the call from the start.
 *
 * A playback reads only the history, the call's request and its caller, and changes nothing in the state.
 *
 * Threads, determinism: as the runtime. */
#ifndef MAROON_RUNTIME_TASKS_REPAIR_PLAYBACK_H
#define MAROON_RUNTIME_TASKS_REPAIR_PLAYBACK_H

#include "runtime/tasks/repair/history.h"

#define PLAYBACK_WORK_MAX UINT64_C(200000000) /* checked between steps */
#define PLAYBACK_TEXT_BYTES 200

struct playback_result {
    const uint8_t *memory; /* in scratch memory */
    uint32_t memory_bytes;
    uint64_t work; /* in units of fuel */
    /* Names tables, fields and methods, but quotes no value. An error is quoted as in a paused call. */
    char difference[PLAYBACK_TEXT_BYTES];
};

/* Within a method of maroon.v1.Tasks. `own` is the call's method in its own version. Returns false, with the first
 * difference, unless `target` reproduces the history. */
bool playback_run(const struct maroon_task *task, struct history_list history,
                  const struct method_entry *own, const struct method_entry *target,
                  struct playback_result *ret_result);

/* Within a method of maroon.v1.Tasks: lends its context to `function`, which runs methods as the call's caller.
 * Nothing is logged or observed meanwhile. */
void playback_borrow_context(const struct maroon_task *task,
                             void (*function)(struct mrn_context *context, void *user), void *user);

/* Writes the code and the message with which such a method has failed. */
void playback_error_text(const struct mrn_context *context, uint32_t code,
                         char ret_text[PLAYBACK_TEXT_BYTES]);

extern const struct wasm_host PLAYBACK_HOST;

#endif
