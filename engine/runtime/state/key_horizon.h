/* key_horizon: the time since which the cluster remembers every idempotency key for its whole span.
 *
 * An unknown key proves that a request has not run only if its first attempt came after that time. A restore
 * loses keys, and a longer span does not bring back those that have expired, so both move the horizon forward.
 *
 * Threads, determinism: as the runtime. Below level 10, nothing is recorded. */
#ifndef MAROON_RUNTIME_KEY_HORIZON_H
#define MAROON_RUNTIME_KEY_HORIZON_H

#include <stdbool.h>
#include <stdint.h>

/* A restore does not know the time, so the horizon stays here until the leader reports its clock. */
#define KEY_HORIZON_RESTORED UINT64_MAX

struct runtime;
struct schema;
struct schema_method;

/* Records that keys from before this Unix time may be missing. */
void runtime_key_horizon_raise(struct runtime *runtime, uint64_t time_us);
/* Takes the horizon out of the future. `wall_us` is the leader's clock, behind which logical time can lag. */
void runtime_key_horizon_settle(struct runtime *runtime, uint64_t wall_us);
/* Call when a version replaces another. */
void runtime_key_horizon_activate(struct runtime *runtime, const struct schema *before,
                                  const struct schema *after);

/* Whether the key of a request with this first attempt would still be stored. `method` may be NULL. */
bool runtime_key_horizon_covers(const struct runtime *runtime, const struct schema_method *method,
                                uint64_t first_attempt_us);

#endif
