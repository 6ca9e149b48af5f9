/* sim_calls: durable calls in the simulator. The nodes' own runtime executes each epoch beside the bank of
 * sim_runtime.c: what a client's work means there follows from its number. Outside calls are claimed and
 * answered by transactions, some of them twice. Now and then another version becomes the active one, which
 * has other indexes. The runtime starts at level 7 and steps to level 8, where an operator retries and
 * resolves held calls (sim_calls_outside.h).
 *
 * Determinism: a function of the epochs. The runtime's first epochs, which deploy the methods, come before
 * those of the log. One thread. */
#ifndef MAROON_SIM_CALLS_H
#define MAROON_SIM_CALLS_H

#include <stddef.h>
#include <stdint.h>

#include "proto/wire.h"

struct sim_body;
struct sim_calls;

struct sim_calls *sim_calls_open(void);
void sim_calls_close(struct sim_calls *calls); /* NULL is allowed */
/* A process begins, without any state. */
void sim_calls_begin(struct sim_calls *calls);

/* Returns the runtime's result hash. What does not hold is in sim_calls_wrong (sim_calls_app.h). */
struct wire_hash sim_calls_execute(struct sim_calls *calls, const uint8_t *epoch,
                                   const struct sim_body *bodies, uint32_t count);

/* UINT64_MAX: it has nothing to do. */
uint64_t sim_calls_due_us(const struct sim_calls *calls);
/* Calls that have not ended. Once there are none: says so in sim_calls_wrong if one was not undone. */
uint64_t sim_calls_living(struct sim_calls *calls);

struct sim_calls_counts {
    uint64_t ended, undone, answers, activations, held, resolved;
    uint64_t expired, chunks_freed, refused;
};
/* Since it was opened. */
struct sim_calls_counts sim_calls_counts(const struct sim_calls *calls);

/* The state as malloc'ed bytes, and back. */
uint8_t *sim_calls_write(struct sim_calls *calls, size_t *ret_bytes);
void sim_calls_read(struct sim_calls *calls, const uint8_t *bytes, size_t count);

#endif
