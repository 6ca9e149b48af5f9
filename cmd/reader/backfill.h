/* backfill: reads epochs that the nodes no longer have from the dumps in the object store.
 *
 * Threads: the follower's; it blocks. */
#ifndef MAROON_READER_BACKFILL_H
#define MAROON_READER_BACKFILL_H

#include "controlplane/dump/dump_history.h"
#include "reader/reader.h"

/* Calls `each` for every epoch that the store has, without a gap, after the reader's last one, whose
 * hash is given. Returns 0 if there was one, NOT_FOUND if there is no store or no such epoch, or an error
 * of the store or of `each`. */
int backfill(struct reader *reader, const struct wire_hash *hash, dump_history_each *each,
             void *context, char ret_error[DUMP_TEXT_BYTES]);

#endif
