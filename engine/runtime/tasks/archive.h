/* archive: keeps the expired rows of a table with `archive: true` until a sink confirms that it has stored them.
 *
 *   row --expires--> entry --its epoch is confirmed, or the option is removed--> garbage --a later epoch--> freed
 *
 * The entries of one table form a stream of bytes, in the order of their epochs. It is stored in pieces
 * (pieces.c), so it counts against state-bytes and needs no table number. An entry is usually smaller than its row.
 *
 * Threads, determinism: as the runtime. Functions run between transactions. Those that change the state report a
 * lack of memory in state.failed. */
#ifndef MAROON_RUNTIME_TASKS_ARCHIVE_H
#define MAROON_RUNTIME_TASKS_ARCHIVE_H

#include "runtime/stored_rows.h"
#include "runtime/tasks/tasks.h"

/* Whether rows of this table, which has `expires`, must stay for now. Confirming its entries ends that. */
bool tasks_archive_is_stalled(const struct runtime *runtime, const struct row_table *table);
/* Precedes the deletion of an expired row. Returns the length of its encoding, or 0 if the table has no archive. */
size_t tasks_archive_add(struct runtime *runtime, const struct row_table *table, const void *key,
                         struct stored_buffer *buffer);
/* Frees an epoch's share of the garbage. Requires archives_head.has_garbage. */
void tasks_archives_trim(struct runtime *runtime);

/* Sets the facts about archives. */
void tasks_archives_facts(const struct runtime *runtime, struct runtime_calls_facts *facts);
/* Returns the pieces that the archives own. */
uint64_t tasks_archives_pieces(const struct runtime *runtime);

#endif
