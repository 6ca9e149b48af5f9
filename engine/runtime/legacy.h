/* Rules that only levels below 8 use. They are frozen: nodes of earlier releases compute the same.
 *
 * Threads: as the runtime. */
#ifndef MAROON_RUNTIME_LEGACY_H
#define MAROON_RUNTIME_LEGACY_H

#include "runtime/tables/generations.h"

/* Like runtime_generations_move, but it never exceeds state-bytes or max_rows, and it stops at the
 * first row that does not fit. */
uint32_t runtime_legacy_move(const struct generations *generations, uint32_t rows_max);

/* Returns the stored index that serves an index of an older version, or SCHEMA_NOWHERE. It must
 * have exactly the same layout, so an index over an enum or a widened field is never found. */
uint32_t runtime_legacy_index_place(const struct schema_table *stored,
                                    const struct schema_index *wanted);

#endif
