/* sim_blobs: values without a bound in the simulator. At level 8, the runtime of sim_calls.h gets another
 * application (notes.proto). Clients save and delete its rows, and some of their calls fail. An operator
 * alternates between two versions, and prunes. After each epoch, the values are compared with a record
 * of what was written, and every chunk must have one owner or be garbage.
 *
 * Determinism: a function of the epochs. One thread. Failures go to sim_calls_wrong. */
#ifndef MAROON_SIM_BLOBS_H
#define MAROON_SIM_BLOBS_H

#include "runtime/runtime.h"

/* Runs this application's methods, and passes all others to `others`. */
struct runtime_machine sim_blobs_machine(struct runtime_machine others);

/* Before each epoch at level 8: deploys the application, and now and then changes its version or prunes
 * it. `run` executes an epoch with one admin command. */
void sim_blobs_operate(struct runtime *runtime, uint64_t chance,
                       void (*run)(void *user, const void *order, uint32_t order_bytes),
                       void *user);

/* Writes a random request, and returns its length. */
size_t sim_blobs_request(uint64_t chance, struct wire_body_header *header, uint8_t *payload);

/* After each epoch. */
void sim_blobs_check(struct runtime *runtime);

/* The number of chunks that were written and have been freed. */
uint64_t sim_blobs_freed(const struct runtime *runtime);

#endif
