/* cursor: reads the pages of a chain in ascending order, as if it were one file.
 *
 * For each page, the newest file that lists it wins, and zero pages are skipped. At the end, the cursor
 * checks the hashes that it has returned against the state hash, so nothing is certain before it
 * has returned 0. Use only one of next, verify and read on a cursor.
 *
 * Threads: one at a time; a chain may have many cursors. The functions block on the disk.
 * Ownership: a cursor retains its chain.
 * Errors: CORRUPT, which includes unreadable bytes and sets chain->damaged; NO_MEMORY. */
#ifndef MAROON_RUNTIME_SNAPSHOT_CURSOR_H
#define MAROON_RUNTIME_SNAPSHOT_CURSOR_H

#include "runtime/snapshot/chain.h"

#define SNAPSHOT_BATCH_PAGES 32

struct snapshot_page {
    uint64_t number;
    struct wire_hash hash;
    uint32_t file, record; /* where its bytes are */
};

struct snapshot_cursor;

/* Reads the state of the chain's first `file_count` files. */
int snapshot_cursor_open(struct snapshot_chain *chain, uint32_t file_count,
                         struct snapshot_cursor **ret_cursor);
void snapshot_cursor_close(struct snapshot_cursor *cursor); /* accepts NULL */

/* Returns 1 with the next page, or 0 at the end. Of an indexed file it reads only the index. */
int snapshot_cursor_next(struct snapshot_cursor *cursor, struct snapshot_page *ret_page);

/* Reads up to SNAPSHOT_BATCH_PAGES pages that `next` returned, and checks their hashes. *ret_records
 * has SNAPSHOT_RECORD_BYTES for each, and is valid until the next call on this cursor. */
int snapshot_cursor_load(struct snapshot_cursor *cursor, const struct snapshot_page *pages,
                         uint32_t count, const uint8_t **ret_records);

/* Checks one batch of the pages that are stored in the files from `first_file` on. Returns 1, or 0
 * at the end. */
int snapshot_cursor_verify(struct snapshot_cursor *cursor, uint32_t first_file);

/* Checks the whole chain that ends at `path`. Errors also as in chain.h. */
int snapshot_path_verify(const char *path);

/* Returns the next bytes of the equivalent plain file: their count, or 0 at the end. */
int64_t snapshot_cursor_read(struct snapshot_cursor *cursor, void *bytes, size_t room_bytes);

#endif
