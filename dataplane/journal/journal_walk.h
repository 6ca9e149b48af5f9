/* journal_walk: a cursor over the blocks of a journal that may be in use. Private to the journal.
 *
 * It takes no lock. At a block that does not continue the log, it searches for a later one if there is
 * evidence of later records, and reports the records in between as a hole.
 *
 * Threads: one at a time. May block. */
#ifndef MAROON_JOURNAL_WALK_H
#define MAROON_JOURNAL_WALK_H

#include "dataplane/journal/journal_dir.h"
#include "dataplane/journal/journal_follow.h"
#include "dataplane/journal/journal_scan.h"

#define JOURNAL_WALK_BLOCKS 256u /* read in one step */

struct journal_walk {
    struct journal_dir dir;
    struct journal_scan scan;
    uint64_t stable;         /* the log is known to reach this position; UINT64_MAX: read all */
    uint64_t segment, block; /* the next to read */
    uint64_t place;          /* of the current write */
    bool has_position;       /* scan.next is known */
    bool is_searching;
    int fd;
    uint64_t fd_segment;
    struct journal_block *buffer;
    journal_follow_fn *each;
    void *context;
};

/* `directory` is borrowed. Errors as for journal_follow. */
int journal_walk_open(const char *directory, uint64_t from, journal_follow_fn *each, void *context,
                      struct journal_walk **ret_walk, char text[JOURNAL_TEXT_BYTES]);
void journal_walk_close(struct journal_walk *walk); /* accepts NULL */

/* Returns 0, and sets *ret_ended at the end of the log. Errors as for journal_follow. */
int journal_walk_step(struct journal_walk *walk, bool *ret_ended, char text[JOURNAL_TEXT_BYTES]);

#endif
