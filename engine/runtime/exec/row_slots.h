/* row_slots: what reading and writing a row does for its values without a bound, and for its oneofs.
 *
 * Saving has two phases. module_slots_take builds the new row, in which values that need a blob are
 * pending. Once the save is known to be valid, module_slots_commit writes them and discards the blobs
 * that the row has lost.
 *
 * Threads: within a call. Errors: the functions end the call. */
#ifndef MAROON_RUNTIME_ROW_SLOTS_H
#define MAROON_RUNTIME_ROW_SLOTS_H

#include "runtime/exec/module.h"

/* Converts a stored row for the running version. Returns NULL, or a field that is too narrow. */
const struct schema_field *module_slots_give(const struct row_table *table, const void *stored,
                                             void *ret_row);

/* Converts the version's row into `row`, which starts as a copy of `before`. Pending values are in
 * scratch memory, which the caller releases after the commit. */
void module_slots_take(const struct row_table *table, const void *from, const void *before,
                       void *row);

/* Returns false if the state is full. */
bool module_slots_commit(const struct row_table *table, const void *before, void *row);

/* Discards the blobs of a deleted row. It needs no memory of a method, and no room. */
void module_slots_discard(const struct row_table *table, const void *before);

#endif
