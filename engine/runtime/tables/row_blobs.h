/* row_blobs: values that are too long for the slot of their row (schema/slots.h).
 *
 * A blob is a run of chunks with consecutive numbers: large chunks first, then small ones for the rest.
 * Its id is the number of its first chunk, and its length determines the others. Chunks are entries of
 * two system tables, so they are hashed, undone and counted against state-bytes like rows.
 *
 * Blobs that are numbered from ROW_BLOBS_DENSE_FIRST, as all new ones are from level 9 on, put a short
 * last chunk into one of two tail tables, whose entries take 64 and 128 bytes. These tables have fixed
 * numbers after those of the applications, so they need neither a schema nor a free table number.
 *
 * A blob never changes, and belongs to one slot. A discarded blob joins the garbage list, whose links
 * overwrite the start of each blob, so discarding needs no room.
 *
 * Threads and undo: as runtime/state/table.h. */
#ifndef MAROON_RUNTIME_ROW_BLOBS_H
#define MAROON_RUNTIME_ROW_BLOBS_H

#include "runtime/state/table.h"
#include "schema/slots.h"

#define ROW_BLOBS_HEAD_OFFSET 3584 /* in page 0 */
#define ROW_BLOBS_LARGE_BYTES 3040
#define ROW_BLOBS_SMALL_BYTES 224
#define ROW_BLOBS_TAIL_TABLES 2
#define ROW_BLOBS_TABLES (2 + ROW_BLOBS_TAIL_TABLES)
#define ROW_BLOBS_DENSE_FIRST (UINT64_C(1) << 62)

struct row_blob {
    uint64_t id; /* 0: none */
    uint64_t length_bytes;
};

struct row_blobs_head { /* in the state; zeros until the first blob */
    uint64_t last_number;
    uint64_t written_chunks; /* in this epoch */
    struct row_blob garbage; /* the first of the list */
};

struct row_blobs {
    struct table *large, *small; /* NULL: the cluster has no such tables yet */
    struct table *tails;         /* ROW_BLOBS_TAIL_TABLES; empty below level 9 */
};

/* Shapes the tail tables, which the caller has numbered. */
void runtime_row_blobs_open(struct row_blobs *blobs, struct table *tails);
/* At the step to level 9: later blobs use the tail tables. */
void runtime_row_blobs_upgrade(struct state *state);

static inline const struct row_blobs_head *runtime_row_blobs_head(const struct state *state) {
    return runtime_state_at(state, ROW_BLOBS_HEAD_OFFSET);
}

static inline bool runtime_row_blobs_have_garbage(const struct state *state) {
    return runtime_row_blobs_head(state)->garbage.id != 0;
}

static inline struct row_blob runtime_row_blob_of(struct schema_slot slot) {
    return (struct row_blob){slot.reference, slot.length_bytes};
}

/* What a blob counts against state-bytes. */
uint64_t runtime_row_blob_bytes(struct row_blob blob);
/* The same for a blob of this length without a tail: exact up to level 8, and an upper bound after. */
uint64_t runtime_row_blob_cost_bytes(uint64_t length_bytes);

/* Returns the new blob's id. Frees garbage first if the state is short of room. Returns 0, and leaves
 * no chunk behind, if the state is full. */
uint64_t runtime_row_blob_write(const struct row_blobs *blobs, const uint8_t *bytes,
                                uint32_t length_bytes);
void runtime_row_blob_read(const struct row_blobs *blobs, struct row_blob blob, uint8_t *ret_bytes);
/* An index_blob_reader (schema/index_extended.h) for a struct row_blobs. */
void runtime_row_blob_read_start(const void *blobs, struct schema_slot slot, uint32_t length_bytes,
                                 uint8_t *ret_bytes);
bool runtime_row_blob_equals(const struct row_blobs *blobs, struct row_blob blob,
                             const uint8_t *bytes);
void runtime_row_blob_discard(const struct row_blobs *blobs, struct row_blob blob);

/* Frees garbage until the state's budget_left_bytes is at least `wanted_bytes`. Returns whether it is. */
bool runtime_row_blobs_free_garbage(const struct row_blobs *blobs, const struct state *state,
                                    int64_t wanted_bytes);

/* After an epoch: frees as many chunks of garbage as the epoch wrote, and `extra_chunks` more. It
 * always finishes the last blob. */
void runtime_row_blobs_collect(const struct row_blobs *blobs, uint64_t extra_chunks);

/* What the chunks count against state-bytes, garbage included. */
uint64_t runtime_row_blobs_bytes(const struct row_blobs *blobs);

/* ---- the check ---- */

/* Sums over a set of chunks. Equal sums mean equal sets, but for one case in 2^64. */
struct row_blobs_tally {
    uint64_t counts[ROW_BLOBS_TABLES], hashes[ROW_BLOBS_TABLES];
};
void runtime_row_blobs_tally(struct row_blobs_tally *tally, struct row_blob blob);

/* Returns NULL if the chunks are exactly those of `owned` and of the garbage, or else what is wrong.
 * Safe on any bytes, once the tables have passed their own check. O(chunks). */
const char *runtime_row_blobs_check(const struct state *state, const struct row_blobs *blobs,
                                    struct row_blobs_tally owned);

#endif
