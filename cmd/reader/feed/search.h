/* search: finds the events of a call, log lines, or the calls with a term in the store, a page at a time.
 *
 * Threads: one for each search.
 * Errors: as store_segment_find, and CORRUPT. Segments that are deleted meanwhile are skipped. */
#ifndef MAROON_READER_FEED_SEARCH_H
#define MAROON_READER_FEED_SEARCH_H

#include "reader/feed/store.h"
#include "transcode/json_write.h"

/* The first frame that a search has not seen yet. It is the same at all readers. */
struct search_cursor {
    uint64_t epoch;
    uint32_t sequence;
};

struct search {
    struct store *store;
    struct store_view view; /* later epochs are ignored */
    uint64_t call;          /* 0: all calls, for `logs_only` and search_calls */
    bool logs_only;
    const char *application, *method; /* of log lines; NULL: any */
    uint8_t level;                    /* the lowest */
    uint32_t limit;

    struct search_cursor cursor;
    uint32_t count; /* of the events in `out` */
    bool more;
    struct buffer out; /* the events, with commas between them; the caller frees the text */
};

/* Appends the matches from the cursor on, and advances the cursor. */
int search_run(struct search *search);

/* Moves the cursor to the oldest of the newest `limit` matches. */
int search_seek_newest(struct search *search);

struct search_hit {
    uint64_t call, epoch;
    size_t at_bytes, length_bytes; /* of its `step` event in `out` */
};

/* Finds up to `limit` different calls that have a note with the term (capture/note.h), newest first.
 * It starts before the cursor, and moves that back. Its work is bounded, so it may set `more` with fewer
 * hits. If older frames have no notes, it raises the view's oldest epoch and time. */
int search_calls(struct search *search, uint64_t term, struct search_hit *ret_hits);

/* Appends the `end` or `joined` event of `call`, if it finds one from the cursor's epoch on, within a
 * bounded amount of work. `count` is then 1. */
int search_end(struct search *search);

#endif
