/* store: the frames of consecutive epochs on disk, within a limit, and indexed by call and by the
 * terms of their notes (capture/note.h).
 *
 * The store is a chain of segments. N.log has the epochs after N, up to the next segment's number. It
 * starts with a CAPTURE_SEGMENT frame and the schema at N, and each of its epochs ends with a CAPTURE_COMMIT.
 * Epochs without frames are left out. Once a segment is full it gets N.idx, the sorted offsets of its
 * frames by key. Only the newest segment's index is in memory, so memory does not grow with the store.
 *
 * Nothing is synced before store_sync. After a crash, store_start cuts off all that follows the position
 * of the reader's checkpoint, and with it any torn frame.
 *
 * Threads: one writer, and any number of threads that read. These share a mutex with the writer, but
 * never hold it during I/O.
 * Errors: negative maroon/error.h codes; errno gives the cause of the writer's MRN_ERR_IO. After an error
 * the writer must call store_start again. */
#ifndef MAROON_READER_FEED_STORE_H
#define MAROON_READER_FEED_STORE_H

#include "reader/feed/frame_file.h"
#include "reader/reader.h"

/* In place of a call's id: all log lines, and all schema frames. */
#define STORE_KEY_LOGS UINT64_MAX
#define STORE_KEY_SCHEMAS (UINT64_MAX - 1)

/* In the `state` of a CAPTURE_SEGMENT: the whole segment has notes. */
#define STORE_SEGMENT_NOTES 1

/* Users choose the keys of rows, so a term must not be able to equal one of the keys above. */
static inline uint64_t store_term_key(uint64_t term) {
    return term >> 1;
}

struct store;

/* ---- writing ---- */

/* Creates the directory if necessary. The store is empty until store_start. */
int store_open(const char *directory, uint64_t limit_bytes, struct store **ret_store);
void store_close(struct store *store); /* accepts NULL */

/* Continues after `position`, at which `schema` holds. If the files have that position, they are cut back
 * to it. Otherwise they are deleted. */
int store_start(struct store *store, const struct reader_position *position,
                const struct capture_frame *schema);

/* An error is reported by store_commit. */
void store_append(struct store *store, const struct capture_frame *frame);
/* Ends an epoch, with or without frames. `schema` is the one after it. */
int store_commit(struct store *store, uint64_t epoch, uint64_t time_us,
                 const struct capture_frame *schema);
/* Makes all committed epochs visible. */
int store_publish(struct store *store);
/* Makes all committed epochs durable. */
int store_sync(struct store *store);

/* ---- reading ---- */

struct store_view {
    uint64_t generation; /* changes with each store_start */
    uint64_t cluster_id;
    uint64_t oldest_cursor, oldest_time_us; /* all epochs after this one are kept */
    uint64_t epoch, time_us;                /* the newest that is visible */
    uint64_t used_bytes, full_disk_count;
};

void store_view(struct store *store, struct store_view *ret_view);
/* Waits until the generation or the epoch differs from the view's, or for the timeout. Updates the view. */
void store_wait(struct store *store, struct store_view *view, uint32_t timeout_ms);

/* One segment, opened for reading. It may have frames of epochs that are not visible yet. */
struct store_segment {
    uint64_t generation;
    uint64_t after_epoch;
    uint64_t last_epoch; /* UINT64_MAX in the newest segment */
    struct frame_reader frames;
};

/* Opens the segment that has the epoch after `cursor`. NOT_FOUND: that is no longer kept. CLOSED: the
 * generation is over. IO. The segment must be closed in any case. */
int store_segment_open(struct store *store, uint64_t generation, uint64_t cursor,
                       size_t ahead_bytes, struct store_segment *ret_segment);
/* Updates last_epoch and frames.end_bytes. Errors as above. */
int store_segment_refresh(struct store *store, struct store_segment *segment);
void store_segment_close(struct store_segment *segment); /* may be repeated */

struct store_offsets {
    uint64_t *items; /* ascending; the caller frees them */
    size_t count;
};

/* Finds the frames of a key. For a call, it finds only the first of consecutive frames in an epoch.
 * Errors as above, and NO_MEMORY. */
int store_segment_find(struct store *store, const struct store_segment *segment, uint64_t key,
                       struct store_offsets *ret_offsets);

#endif
