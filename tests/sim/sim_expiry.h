/* sim_expiry: row expiry in the simulator. At the step to level 8, the runtime of sim_calls.h gets a
 * second application (leases.proto). Clients write rows that expire and wait for them, and after each
 * epoch the rows are compared with a record of what was written.
 *
 * Determinism: a function of the epochs. One thread. Failures go to sim_calls_wrong. */
#ifndef MAROON_SIM_EXPIRY_H
#define MAROON_SIM_EXPIRY_H

#include "runtime/runtime.h"

/* Runs this application's methods, and passes all others to `others`. */
struct runtime_machine sim_expiry_machine(struct runtime_machine others);

/* `run` executes an epoch with one admin command. */
void sim_expiry_deploy(struct runtime *runtime,
                       void (*run)(void *user, const void *order, uint32_t order_bytes),
                       void *user);

/* Writes a random request, and returns its length. */
size_t sim_expiry_request(uint64_t chance, struct wire_body_header *header, uint8_t *payload);

/* After each epoch. */
void sim_expiry_check(struct runtime *runtime);

#endif
