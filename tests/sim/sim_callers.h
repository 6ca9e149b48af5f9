/* sim_callers: callers in the simulator. At the step to level 8, the runtime of sim_calls.h gets an
 * application with access rules (tests/unit/runtime/vault.proto). A few callers share a few idempotency
 * keys, and start durable calls with children and compensations.
 *
 * Determinism: a function of the epochs. One thread. Failures go to sim_calls_wrong. */
#ifndef MAROON_SIM_CALLERS_H
#define MAROON_SIM_CALLERS_H

#include "runtime/runtime.h"

/* Writes a random transaction behind its header, and returns the length. */
size_t sim_callers_request(uint64_t chance, struct wire_body_header *header, uint8_t *payload);

/* Checks the result of any transaction of the epoch. Returns whether a rule refused it. */
bool sim_callers_executed(const struct runtime_epoch *epoch, const struct runtime_result *result);

/* After each epoch: checks a read, and who can see the epoch's results and durable calls. */
void sim_callers_check(struct runtime *runtime, const struct runtime_epoch *epoch);

#endif
