/* seen_rows: the rows that a call has read or written, where its stored history does not tell (copies.h).
 *
 * A method may delete a row because of what its parent has read, or what the call has read before a checkpoint.
 * The first is in the parent's history. For the second, a checkpoint of a version with (maroon.strict) keeps a hash
 * and the change number of each row, in pieces of the kind PIECE_SEEN. They count as history, and are dropped if
 * they have no room. A call keeps as many rows as it has seen between two checkpoints, and the oldest make room, so
 * a loop does not grow.
 *
 * A row may be forgotten, but never so that an older read takes the place of a newer one.
 *
 * Threads, determinism: as the runtime. */
#ifndef MAROON_RUNTIME_TASKS_REPAIR_SEEN_ROWS_H
#define MAROON_RUNTIME_TASKS_REPAIR_SEEN_ROWS_H

#include "runtime/tasks/repair/history.h"

#define SEEN_ROWS_KEPT_MAX 1000 /* across a checkpoint */
#define SEEN_ROWS_ANCESTORS_MAX 8

/* ---- within a method; only the key of `row` is read ---- */

void seen_rows_begin(struct seen_rows *seen);
void seen_rows_note(struct seen_rows *seen, const struct row_table *table, const void *row);
/* Whether the row is among the last SEEN_ROWS_MAX that this step has noted. */
bool seen_rows_in_step(const struct seen_rows *seen, const struct row_table *table,
                       const void *row);

/* Finds the change number with which the call saw the row before a checkpoint, or else its nearest ancestor did.
 * `ret_call` is the call that saw it. The first use in a step takes O(their histories), and each O(their rows). */
bool seen_rows_find_earlier(struct task_step *step, const struct row_table *table, const void *row,
                            uint64_t *ret_change, uint64_t *ret_call);

/* ---- within module_system ---- */

/* A step that ends with a checkpoint calls the first before the checkpoint, and the second after it. */
void seen_rows_collect(struct task_step *step, const struct row_application *version);
void seen_rows_store(struct runtime *runtime, const struct task_step *step);
void seen_rows_delete(struct runtime *runtime, const struct maroon_task *task);

/* Anywhere: returns the length of what the call has stored. */
uint32_t seen_rows_bytes(const struct runtime *runtime, const struct maroon_task *task);

#endif
