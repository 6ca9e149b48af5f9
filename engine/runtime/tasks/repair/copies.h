/* copies: compares a row with the copy that a durable call has read, which its history has.
 *
 * Every write gives a row a new change number, which outdates all copies. A write that changes only fields that an
 * older version lacks, such as a backfill, is *invisible* to that version: it ends no wait, and the copy can
 * still be saved. For a call without a history, every write is visible.
 *
 * A delete takes a key. If it required a copy, code that has kept only a value would read the row again, and pass.
 *
 * Each comparison takes O(history). Threads, determinism: as the runtime. */
#ifndef MAROON_RUNTIME_TASKS_REPAIR_COPIES_H
#define MAROON_RUNTIME_TASKS_REPAIR_COPIES_H

#include "runtime/tasks/repair/history.h"

/* ---- within a method that uses the recording host ---- */

/* Returns the change number of `row`, or the stored one if all writes since this copy are invisible. */
uint64_t copies_change_of(const struct row_table *table, const void *row);

/* Precedes a delete. Warns if the call has read the row, and the row has changed or vanished during a later wait.
 * Only (maroon.strict) stops the call, because a method may check the result of the delete, or may not care.
 * The reads of its ancestors and before its checkpoints count too (seen_rows.h). If another method may have read the
 * row, and that read is unknown, it only warns: stopping would pause every unconditional expiry and cleanup. */
void copies_check_delete(struct task_step *step, const struct row_table *table, const void *key);

/* ---- anywhere ---- */

/* Whether the row that the call watches at this place has changed, but only invisibly. */
bool copies_change_is_invisible(struct runtime *runtime, const struct maroon_task *task,
                                uint32_t place);

#endif
