/* scan_visits: the rows that a scan must skip because of writes in its own transaction.
 *
 * A scan returns only rows that were ahead of it when it began, and none that it has passed since. It
 * learns of writes from the undo log of the indexes. Until a transaction adds an index entry to a table,
 * there is nothing to skip, and the table's scans are not tracked. After that, a scan carries a tag that
 * names its record. A scan that continues after a wait starts a new record.
 *
 * Tags are saved with waiting calls, so they never depend on staged indexes, which differ among nodes.
 *
 * Threads: within a call. Ownership: scratch memory, until runtime_index_keep. Errors: the call ends if
 * its scans need too much work or memory. */
#ifndef MAROON_RUNTIME_SCAN_VISITS_H
#define MAROON_RUNTIME_SCAN_VISITS_H

#include "runtime/exec/module.h"

#define SCAN_TAG_BITS 20

/* The remainder of a scan, in keys of the stored index. */
struct scan_range {
    const struct row_table *table;
    uint32_t index; /* its position in the stored table */
    const uint64_t *position;
    uint32_t fixed_bytes;
    bool down, inclusive;
};

/* Returns the tag, which is never 0, for a scan that begins now. */
uint32_t scan_visits_begin(void);

/* Returns the index key of the next row that the scan may return, or NULL. Updates the scan's tag, which may be 0 or belong
 * to an earlier transaction. */
const uint64_t *scan_visits_next(const struct scan_range *range, uint32_t *tag);

/* After scan_visits_next: whether the scan may return every entry that is ahead of it. */
bool scan_visits_undisturbed(uint32_t tag);

#endif
