/* admission: from level 9 on, a method may exceed state-bytes while it runs, and its room is checked
 * when it commits. New work is refused; accepted work waits (runtime/tasks/room.h).
 *
 *   work                            may fill the state to
 *   new durable calls               90 %
 *   other transactions              100 %
 *   steps                           one headroom more
 *   claims of external calls        one and a half
 *   compensations, the favored call two
 *
 * A transaction without net growth always commits. A limit is expressed as a floor: the lowest value
 * that budget_left_bytes may reach.
 *
 * Threads, determinism: as the runtime. */
#ifndef MAROON_RUNTIME_ADMISSION_H
#define MAROON_RUNTIME_ADMISSION_H

#include "runtime/internal.h"

static inline int64_t runtime_state_headroom(const struct runtime *runtime) {
    return (int64_t)runtime_headroom_bytes(runtime->rules.state_bytes);
}

/* Whether the running transaction stays above the floor, or grows by at most `exempt_bytes`. Frees
 * discarded blobs if that helps. */
bool runtime_fits(struct runtime *runtime, int64_t floor_bytes, int64_t exempt_bytes);

/* A method that is not a step has succeeded. Returns OK, or a refusal. */
enum mrn_code runtime_admit(struct mrn_context *context, int64_t exempt_bytes);

/* Within a method that has stored a durable call: stops it if that is new work, and has no room. */
void runtime_admit_call(struct mrn_context *context);

/* Whether the context's result is one of these refusals, or stems from a full queue. A retry may then get
 * another result. */
bool runtime_is_refusal(const struct mrn_context *context, enum mrn_code code);

/* A method has failed. If it passes the refusal of a full queue on to its client,
 * gives the message that reason, so that gateways know that nothing is stored under its key. */
void runtime_name_refusal(struct mrn_context *context, enum mrn_code code);

#endif
