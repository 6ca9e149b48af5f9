/* snapshot: all rows of one epoch, as frames, for a client of the feed.
 *
 * A forked child writes them to a temporary file as fast as it can, and exits. The client reads the file
 * at its own pace, so it holds neither the state lock nor an old copy of the state. The frames are a
 * CAPTURE_SCHEMA, a CAPTURE_PUT for each row, the frames of archives, and a CAPTURE_COMMIT.
 *
 * Threads: one for each snapshot, which must outlive it: the child dies with that thread. */
#ifndef MAROON_READER_FEED_SNAPSHOT_H
#define MAROON_READER_FEED_SNAPSHOT_H

#include "reader/feed/feed.h"

#define FEED_SNAPSHOTS_MAX 4

struct feed_snapshot;

/* `filter` is as for decoder_open. Returns 0, or an HTTP status and a message. */
unsigned feed_snapshot_open(struct reader *reader, const char *filter,
                            struct feed_snapshot **ret_snapshot,
                            struct reader_position *ret_position,
                            char ret_error[READER_ERROR_BYTES]);
void feed_snapshot_close(struct feed_snapshot *snapshot); /* accepts NULL */

/* The frame lives until the next call. AGAIN: it has waited a moment, and the child has not written the
 * frame yet. Any other error comes with a message. */
int feed_snapshot_next(struct feed_snapshot *snapshot, struct capture_frame *ret_frame,
                       char ret_error[READER_ERROR_BYTES]);

#endif
