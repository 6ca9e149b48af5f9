/* journal_promise: the second copy of the newest promise record, in the file `promise`. Private to the
 * journal.
 *
 * From level 9, a promise record is stable only once one slot of that file has it too. The two writes
 * run in parallel. The other slot follows, so one slot is always intact.
 *
 * Threads: the producer's. Only journal_promise_open blocks. */
#ifndef MAROON_JOURNAL_PROMISE_H
#define MAROON_JOURNAL_PROMISE_H

#include "dataplane/journal/journal_format.h"
#include "dataplane/journal/journal_writer.h"

#define JOURNAL_PROMISE_WRITE (JOURNAL_WRITES_MAX - 1) /* the writer's slot */

struct journal_promise_file {
    int fd;
    struct journal_store_slot *slot; /* aligned; unchanged while it is being written */
    struct journal_promise newest;
    /* The oldest promise record without a copy, and the oldest that the current write lacks.
     * UINT64_MAX: none. */
    uint64_t uncopied, unwritten;
    uint32_t index; /* of the slot to write next */
    bool is_writing;
    bool is_due; /* that slot is out of date */
};

/* Opens the file, and creates it again unless both slots are intact. */
int journal_promise_open(struct journal *journal, char text[JOURNAL_TEXT_BYTES]);
void journal_promise_close(struct journal *journal);

/* A promise record is being appended at journal->next. */
void journal_promise_append(struct journal *journal, const struct journal_piece *record);
/* Starts a write. Requires is_due, and that none is in flight. */
void journal_promise_write(struct journal *journal);
void journal_promise_written(struct journal *journal);

#endif
