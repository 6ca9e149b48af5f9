/* journal_size: how far a journal may grow beyond `snapshot-bytes` before a snapshot truncates it.
 *
 * The journal grows by twice the size of the last such snapshot, so snapshots add at most half to
 * what a node writes. It never takes the disk space that the next snapshot needs.
 *
 * Purity: no state and no I/O. */
#ifndef MAROON_JOURNAL_SIZE_H
#define MAROON_JOURNAL_SIZE_H

#include <stdint.h>

struct journal_size_inputs {
    uint64_t snapshot_bytes, retain_bytes; /* the settings */
    uint64_t last_file_bytes;              /* of the last snapshot that truncated the journal */
    uint64_t full_file_bytes;              /* of the last full snapshot */
    uint64_t room_bytes;                   /* that the journal has, plus the disk's free space */
    uint64_t least_bytes;                  /* the result, unless the disk is short of space */
};

/* The journal may grow to twice the result while a snapshot is slow, and that takes at most half of
 * the spare room. */
static inline uint64_t journal_size_extra_bytes(const struct journal_size_inputs *in) {
    const uint64_t needed_bytes = in->snapshot_bytes + in->retain_bytes + 2 * in->full_file_bytes;
    const uint64_t most_bytes =
        in->room_bytes > needed_bytes ? (in->room_bytes - needed_bytes) / 4 : 0;
    const uint64_t wanted_bytes = 2 * in->last_file_bytes > in->snapshot_bytes + in->least_bytes
                                      ? 2 * in->last_file_bytes - in->snapshot_bytes
                                      : in->least_bytes;
    return wanted_bytes < most_bytes ? wanted_bytes : most_bytes;
}

#endif
