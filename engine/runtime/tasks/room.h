/* room: from level 9 on, accepted work waits for room instead of failing (runtime/exec/admission.h).
 *
 *   step does not fit --undo--> parked --room is freed, or it is favored--> the same step runs again
 *
 * Parking changes only the call's turn and keeps the result of its wait, so it needs no room. The turn
 * records the step's growth, rounded up to a power of two, and the call's start. The scheduler resumes
 * the oldest call that now fits, so a large step does not hold up smaller ones.
 *
 * Calls that all need more room before they can finish would wait for each other. Parked calls
 * therefore take turns at being *favored*, oldest first: that call, its children and their external
 * calls may use the second headroom, until it ends or for a minute.
 *
 * An external call reserves room for its response only while a gateway has claimed it.
 *
 * Threads, determinism: as the runtime. */
#ifndef MAROON_RUNTIME_TASKS_ROOM_H
#define MAROON_RUNTIME_TASKS_ROOM_H

#include "runtime/tasks/tasks.h"

/* ---- steps ---- */

/* Stops the running step, or the transaction that starts a call, if it has no room. */
void tasks_check_room(struct runtime *runtime);
/* The same for the result of a call with an idempotency key. */
void tasks_check_key_room(struct runtime *runtime, uint32_t length_bytes);

/* The step has failed and has been undone. Parks its call and returns true if it had no room. */
bool tasks_park(struct runtime *runtime, const struct task_step *step, enum mrn_code code);

/* These two require a parked call. They return the service time at which one can run, and the call that
 * is to run now, or 0. */
uint64_t tasks_parked_due_us(const struct runtime *runtime);
uint64_t tasks_next_parked(const struct runtime *runtime);
/* Before the step of that call: makes it the favored call, unless there is one. */
void tasks_offer_favor(struct runtime *runtime, const struct maroon_task *task);

/* ---- external calls ---- */

/* Returns the room that the call's Task reserves for the response, and that its claim does. */
static inline uint32_t tasks_queued_room(const struct maroon_outside *external) {
    return external_get(external, EXTERNAL_RESERVES_WHEN_CLAIMED)
               ? 0
               : external_get(external, EXTERNAL_ROOM_BYTES);
}
static inline uint32_t tasks_claimed_room(const struct maroon_outside *external) {
    return external_get(external, EXTERNAL_HAS_ROOM) ? external_get(external, EXTERNAL_ROOM_BYTES)
                                                     : 0;
}

/* Whether the state has room for one more claim, and for this one. */
bool tasks_claims_have_room(const struct runtime *runtime);
bool tasks_claim_fits(const struct runtime *runtime, const struct maroon_outside *external);
/* Whether the call's response may take this much beyond what is reserved for it. */
bool tasks_response_fits(const struct runtime *runtime, const struct maroon_outside *external,
                         int64_t more_bytes);

#endif
