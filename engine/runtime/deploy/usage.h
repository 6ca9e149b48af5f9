/* usage: how much of the state deployed applications take. A deployment's plan is based on it.
 *
 * It does not change the state. Threads: as the runtime.
 * Ownership: pointers into the state live until the runtime next executes or restores. */
#ifndef MAROON_RUNTIME_USAGE_H
#define MAROON_RUNTIME_USAGE_H

#include "common/census.h"
#include "common/codes.h"
#include "schema/changes/plan.h"

struct runtime;

/* O(tables). All zeros if the cluster's level has no deployments. */
void runtime_usage(const struct runtime *runtime, struct codes_usage *ret_usage);

/* Returns the stored schema (schema/stored.h) of the application whose active version is the code at
 * `place` (runtime_version_at); NULL if that code is not active. */
const void *runtime_stored_schema(const struct runtime *runtime, uint32_t place,
                                  size_t *ret_length_bytes);

/* Fills in the sizes and the level's rules for the application whose active version is the code at
 * `place`; UINT32_MAX if none is active. Pure. Threads: any. */
void runtime_usage_basis(const struct codes_usage *usage, uint32_t place,
                         struct schema_plan_basis *basis);

/* Returns how many calls of the code at `place` have certainly not started, as far as runtime_census_advance has
 * found out (tasks/started.h). */
uint32_t runtime_unstarted_calls(const struct runtime *runtime, uint32_t place);

/* Reads at most `rows_max` rows of each table. Returns true if that ends a pass of `census`. */
bool runtime_census_advance(const struct runtime *runtime, uint32_t rows_max,
                            struct census *census);

/* Lets the plan warn about these compensations. `basis` then points to `census`. Pure. Threads: any. */
void runtime_census_basis(const struct census *census, struct schema_plan_basis *basis);

#endif
