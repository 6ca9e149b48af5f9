/* waste: discarded runs of pages. They form a list in the state, are zeroed gradually after each
 * epoch, and are then reused.
 *
 * Since level 9, a run can hold the rows of a removed table. The blobs of those rows are discarded in
 * batches before the run is zeroed, so a removal need not read every row.
 *
 * Requires a catalogue. Threads: as the runtime. Nothing here needs room or is rolled back. */
#ifndef MAROON_RUNTIME_WASTE_H
#define MAROON_RUNTIME_WASTE_H

#include "runtime/tables/generations.h"
#include "runtime/tables/row_blobs.h"

struct runtime;

/* Discards a run of pages, of which only the first `used_pages` need zeroing. */
void runtime_waste(struct runtime *runtime, uint32_t page, uint32_t order, uint64_t used_pages);

/* Discards an array's extra segments. Its elements from `used_count` on must be zero. */
void runtime_waste_segments(struct runtime *runtime, struct segments *segments,
                            uint64_t used_count);

/* Discards a generation's rows with their blobs. Its table must be cleared next. */
void runtime_waste_rows(struct runtime *runtime, const struct generation *generation);

/* After an epoch: does a bounded part of the work. */
void runtime_waste_clean(struct runtime *runtime);
bool runtime_waste_remains(const struct runtime *runtime);

/* ---- the check ---- */

/* Validates the list of an untrusted state. The next two require it. */
bool runtime_waste_holds(const struct runtime *runtime);
void runtime_waste_runs(const struct runtime *runtime,
                        void (*take)(void *user, uint32_t page, uint32_t order), void *user);
/* Calls `visit` for each slot that may still own a blob. */
void runtime_waste_slots(const struct runtime *runtime,
                         void (*visit)(void *user, struct schema_slot slot), void *user);

#endif
