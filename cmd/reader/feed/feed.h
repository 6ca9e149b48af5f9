/* The recorder (reader/recorder.h) as the feed's handlers see it.
 *
 * Threads: any thread may use `store` and the counters. `capture` needs the state lock. */
#ifndef MAROON_READER_FEED_FEED_H
#define MAROON_READER_FEED_FEED_H

#include <limits.h>
#include <stdatomic.h>

#include "capture/capture.h"
#include "reader/feed/store.h"

struct recorder {
    char directory[PATH_MAX];
    struct store *store;
    struct capture *capture; /* NULL while detached */
    uint64_t epoch, time_us; /* that is being executed */

    _Atomic uint64_t changes_count, sent_bytes, gone_count;
    _Atomic uint32_t client_count, snapshot_count;
};

#endif
