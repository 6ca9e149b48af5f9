/* leases: the external calls that the last epoch has leased to gateways without a Claim
 * (runtime/tasks/external/offers.h). The node that sends the epoch's results also sends these. They are not
 * part of the state, and a gateway recovers those that are lost.
 *
 * Threads: as the runtime; only after runtime_execute_epoch has returned 0, and before any other call
 * that changes the state. No errors. */
#ifndef MAROON_RUNTIME_LEASES_H
#define MAROON_RUNTIME_LEASES_H

#include "runtime/runtime.h"

uint32_t runtime_lease_count(const struct runtime *runtime);

/* Returns a lease as the RESULT with WIRE_RESULT_LEASE that announces it. Its bytes are in `buffer`. */
struct runtime_result runtime_lease(struct runtime *runtime, uint32_t index,
                                    uint8_t buffer[WIRE_LEASE_MAX_BYTES]);

#endif
