/* session: applies one reader's feed over one connection to PostgreSQL, until either fails.
 *
 * A session starts from the cursor row, and keeps nothing for the next one. So every failure has the same
 * recovery: the open transaction is rolled back, and a new session begins.
 * Threads: one; the call blocks. */
#ifndef MAROON_SINK_SESSION_H
#define MAROON_SINK_SESSION_H

#include "sink/feed_client.h"

enum session_end {
    SESSION_CAUGHT_UP,  /* only with --once */
    SESSION_STANDSTILL, /* the cursor has not moved for a while; another reader may know more */
    SESSION_CONFLICT,   /* another sink changed the cursor row */
    SESSION_FEED_FAILED,
    SESSION_CURSOR_GONE, /* the reader returned 410 */
    SESSION_POSTGRES_FAILED,
    SESSION_OTHER_TABLES, /* --tables or --keep-expired has changed, and needs --resync */
    SESSION_WRONG_NAMES,  /* an item of --tables or --keep-expired has no effect */
};

struct session_result {
    enum session_end end;
    bool progressed; /* PostgreSQL was brought up to a commit record of this reader */
    char error[FEED_ERROR_BYTES];
};

/* With `resync`, the session starts with a snapshot, which has been committed if it `progressed`. */
void session_run(const struct sink_options *options, const char *reader, bool resync,
                 struct session_result *ret_result);

#endif
