/* scan_moves: the rows that a durable call has moved from behind one of its scans to ahead of it.
 *
 * The node skips such rows only within a transaction, so the call keeps their keys in its own memory. This
 * file is for scans.h and the TypeScript engine, not for authors. sdk/rust/moves.rs follows the same rules
 * (docs/internals/abi.md). A row may also get there by way of a position outside the scan's range, so a ring
 * has the keys of the last rows that left the range from behind the scan.
 *
 * Threads: that of the call.
 * Ownership: the including file defines mrn_moves_alloc and mrn_moves_free.
 * Errors: a key that does not fit is *lost*. That matters only if the scan later meets a row that may be it. */
#ifndef MAROON_SCAN_MOVES_H
#define MAROON_SCAN_MOVES_H

#include <stdbool.h>

#include <maroon/scan_positions.h>

#ifdef MRN_ABI_1 /* from the generated header; such a call may keep only 16 KiB */
#    define MRN_MOVES_MAX_BYTES 4000
#    define MRN_MOVES_RELEASE NULL
#else
#    define MRN_MOVES_MAX_BYTES 160000
#    define MRN_MOVES_RELEASE MRN_RELEASE_SPANS
#endif

#define MRN_MOVES_RING_MAX_BYTES (MRN_MOVES_MAX_BYTES / 10)

/* Follows the scan's name. */
#define MRN_MOVES_TOO_MANY                                                                      \
    ": the call has moved too many rows ahead of this scan to skip them all; scan by the key, " \
    "or by fields that the call does not change"

struct mrn_index_layout {
    uint32_t part_count, words;
    uint32_t row_bytes, key_bytes, change_offset;
    bool has_spans;
};

/* A node of a digital search tree, which branches on the bits of the key's hash. The key follows. */
struct mrn_moved_row {
    struct mrn_moved_row *children[2];
};

struct mrn_moves {
    struct mrn_moves *next;
    const void *owner; /* the scan, which is never read through this pointer */
    struct mrn_index_layout layout;
    const uint64_t *end; /* the position at which the scan ends, or NULL */
    bool is_end_excluded;
    bool has_last_key;
    bool is_recreated; /* for scans.h, as is `scan_id` */
    uint32_t row_count, ring_capacity;
    struct mrn_moved_row *rows;
    uint64_t *ring;
    uint64_t *last_key; /* these two follow from the layout, and spare each row the arithmetic */
    uint64_t scan_bytes;
    uint64_t *pending_change; /* the change number that the write in progress sets, or NULL */
    uint64_t scan_id;
    uint64_t left_count; /* all keys that were ever put in the ring */
    /* The change numbers of the first row that left the range and of the first lost row, or 0. */
    uint64_t left_change, lost_change;
    uint64_t moved_change; /* no row with a lower change number is in the set, or lost */
    /* A copy of the scan. Its position follows, then the nearest position of a lost row, and then the key of
     * the row that the scan returned last. */
    struct mrn_scan scan;
};
_Static_assert(sizeof(struct mrn_moves) ==
                   offsetof(struct mrn_moves, scan) + sizeof(struct mrn_scan),
               "no padding may precede the position");

/* NOLINTBEGIN(clang-diagnostic-undefined-internal) */
/* Returns zeroed memory that is aligned to 8 bytes, or NULL. */
static inline void *mrn_moves_alloc(size_t length_bytes);
static inline void mrn_moves_free(void *memory, size_t length_bytes);
/* NOLINTEND(clang-diagnostic-undefined-internal) */

/* ---- keys and positions ---- */

static inline uint32_t mrn_moves_key_words(const struct mrn_index_layout *layout) {
    return (layout->key_bytes + 7) / 8;
}

static inline size_t mrn_moves_scan_bytes(const struct mrn_index_layout *layout) {
    return mrn_scan_bytes(layout->words);
}

static inline size_t mrn_moves_bytes(const struct mrn_index_layout *layout) {
    return sizeof(struct mrn_moves) +
           (2 * layout->words + mrn_moves_key_words(layout)) * sizeof(uint64_t);
}

static inline size_t mrn_moves_node_bytes(const struct mrn_moves *moves) {
    return sizeof(struct mrn_moved_row) + mrn_moves_key_words(&moves->layout) * sizeof(uint64_t);
}

static inline uint64_t *mrn_moves_position(struct mrn_moves *moves) {
    return (uint64_t *)(void *)(moves + 1);
}

static inline uint64_t *mrn_moves_nearest_lost(struct mrn_moves *moves) {
    return mrn_moves_position(moves) + moves->layout.words;
}

static inline uint64_t mrn_word_at(const void *bytes, size_t offset) {
    uint64_t word;
    __builtin_memcpy(&word, (const char *)bytes + offset, sizeof word);
    return word;
}

/* `row`, here and below: a stored key, or a row that the node has written, and whose key is padded with zeros. */
static inline uint64_t mrn_moves_key_word(const struct mrn_moves *moves, const void *row,
                                          uint32_t offset) {
    const uint32_t left_bytes = moves->layout.key_bytes - offset;
    const uint64_t word = mrn_word_at(row, offset);
    return left_bytes >= 8 ? word : word & ~(UINT64_MAX << 8 * left_bytes);
}

static inline bool mrn_moves_has_key(const struct mrn_moves *moves, const void *row,
                                     const void *key) {
    for (uint32_t offset = 0; offset < moves->layout.key_bytes; offset += 8)
        if (mrn_moves_key_word(moves, row, offset) != mrn_word_at(key, offset))
            return false;
    return true;
}

/* NOLINTBEGIN(clang-analyzer-core.UndefinedBinaryOperatorResult): the node has written the positions */
/* Returns a negative number if the scan reaches `a` before `b`, and 0 if they are equal. */
static inline int mrn_moves_compare(const struct mrn_moves *moves, const uint64_t *a,
                                    const uint64_t *b) {
    return mrn_scan_compare(&moves->scan, moves->layout.words, a, b);
}

/* Whether a position has the values that the scan fixes. Its words are big-endian. */
static inline bool mrn_moves_has_prefix(struct mrn_moves *moves, const uint64_t *position) {
    for (uint32_t offset = 0; offset < moves->scan.fixed_bytes; offset += 8) {
        const uint32_t left_bytes = moves->scan.fixed_bytes - offset;
        const uint64_t difference = position[offset / 8] ^ mrn_moves_position(moves)[offset / 8];
        if ((left_bytes >= 8 ? difference : difference >> (64 - 8 * left_bytes)) != 0)
            return false;
    }
    return true;
}

/* NOLINTEND(clang-analyzer-core.UndefinedBinaryOperatorResult) */

enum mrn_moves_place { MRN_MOVES_NOWHERE, MRN_MOVES_BEHIND, MRN_MOVES_AHEAD, MRN_MOVES_OUTSIDE };

/* `position` is NULL for a row that does not exist. */
MRN_OUT_OF_LINE enum mrn_moves_place mrn_moves_place(struct mrn_moves *moves,
                                                     const uint64_t *position) {
    if (position == NULL)
        return MRN_MOVES_NOWHERE;
    if (!mrn_moves_has_prefix(moves, position))
        return MRN_MOVES_OUTSIDE;
    if (mrn_moves_compare(moves, position, mrn_moves_position(moves)) <= 0)
        return MRN_MOVES_BEHIND;

    const bool is_within = moves->end == NULL || mrn_moves_compare(moves, position, moves->end) <
                                                     (moves->is_end_excluded ? 0 : 1);
    return is_within ? MRN_MOVES_AHEAD : MRN_MOVES_OUTSIDE;
}

/* Whether the row was written by the change `first` or a later one. No row was if `first` is 0. */
static inline bool mrn_moves_is_since(const struct mrn_moves *moves, const void *row,
                                      uint64_t first) {
    return first != 0 && mrn_word_at(row, moves->layout.change_offset) >= first;
}

static inline bool mrn_moves_may_be_lost(struct mrn_moves *moves, const void *row,
                                         const uint64_t *position) {
    return mrn_moves_is_since(moves, row, moves->lost_change) &&
           mrn_moves_compare(moves, position, mrn_moves_nearest_lost(moves)) >= 0;
}

/* Has the node compute a row's position in the index. `room` is for a scan. */
static inline const uint64_t *mrn_moves_locate(const struct mrn_moves *moves, const void *row,
                                               void *room) {
    mrn_scan_begin(moves->scan.table, moves->scan.index, moves->layout.part_count, 0, 0, row, room);
    return mrn_scan_position(room);
}

/* ---- the set of keys ---- */

/* Returns the link that has the row's key, or the empty link at which it belongs. */
MRN_OUT_OF_LINE struct mrn_moved_row **mrn_moves_find(struct mrn_moves *moves, const void *row) {
    uint64_t hash = 0;
    for (uint32_t offset = 0; offset < moves->layout.key_bytes; offset += 8)
        hash = (hash ^ hash >> 32 ^ mrn_moves_key_word(moves, row, offset)) *
               UINT64_C(0x9e3779b97f4a7c15);

    struct mrn_moved_row **link = &moves->rows;
    for (; *link != NULL && !mrn_moves_has_key(moves, row, *link + 1); hash <<= 1)
        link = &(*link)->children[hash >> 63];
    return link;
}

/* Returns false if there is no room. The limit is the same in a native build, whose pointers are larger. */
static inline bool mrn_moves_add(struct mrn_moves *moves, struct mrn_moved_row **link,
                                 const void *row) {
    if (moves->row_count >= MRN_MOVES_MAX_BYTES / (8 + 8 * mrn_moves_key_words(&moves->layout)))
        return false;
    *link = (struct mrn_moved_row *)mrn_moves_alloc(mrn_moves_node_bytes(moves));
    if (*link == NULL)
        return false;

    __builtin_memcpy(*link + 1, row, moves->layout.key_bytes);
    moves->row_count++;
    return true;
}

/* Any leaf below a node can take its place, because their hashes start alike. */
MRN_OUT_OF_LINE void mrn_moves_remove(struct mrn_moves *moves, struct mrn_moved_row **link) {
    struct mrn_moved_row *node = *link;
    while ((*link)->children[0] != NULL || (*link)->children[1] != NULL)
        link = &(*link)->children[(*link)->children[0] == NULL];

    __builtin_memmove(node + 1, *link + 1, moves->layout.key_bytes);
    mrn_moves_free(*link, mrn_moves_node_bytes(moves));
    *link = NULL;
    if (--moves->row_count == 0 && moves->lost_change == 0)
        moves->moved_change = UINT64_MAX;
}

/* ---- the ring of keys ---- */

static inline size_t mrn_moves_ring_bytes(const struct mrn_moves *moves, uint32_t key_count) {
    return (size_t)key_count * mrn_moves_key_words(&moves->layout) * sizeof(uint64_t);
}

static inline uint64_t *mrn_moves_ring_key(const struct mrn_moves *moves, uint64_t number) {
    return moves->ring + number % moves->ring_capacity * mrn_moves_key_words(&moves->layout);
}

/* Gives `moves` a new ring with the keys of `from`, which may be itself, unless there is no memory. */
MRN_OUT_OF_LINE void mrn_moves_ring_copy(struct mrn_moves *moves, const struct mrn_moves *from,
                                         uint32_t capacity) {
    uint64_t *ring = (uint64_t *)mrn_moves_alloc(mrn_moves_ring_bytes(moves, capacity));
    if (ring == NULL)
        return;

    if (from->ring != NULL)
        __builtin_memcpy(ring, from->ring, mrn_moves_ring_bytes(from, from->ring_capacity));
    if (moves->ring != NULL)
        mrn_moves_free(moves->ring, mrn_moves_ring_bytes(moves, moves->ring_capacity));
    moves->ring = ring;
    moves->ring_capacity = capacity;
}

/* The ring grows up to its limit, and then overwrites its oldest key. */
static inline void mrn_moves_ring_add(struct mrn_moves *moves, const void *row) {
    if (moves->left_count == moves->ring_capacity) {
        const uint32_t limit =
            (uint32_t)(MRN_MOVES_RING_MAX_BYTES / mrn_moves_ring_bytes(moves, 1));
        const uint32_t wanted = 4 * moves->ring_capacity + 1;
        if (moves->ring_capacity < limit)
            mrn_moves_ring_copy(moves, moves, wanted < limit ? wanted : limit);
    }

    if (moves->ring != NULL)
        __builtin_memcpy(mrn_moves_ring_key(moves, moves->left_count), row,
                         moves->layout.key_bytes);
    if (moves->left_count++ == 0)
        moves->pending_change = &moves->left_change;
}

static inline bool mrn_moves_ring_has(const struct mrn_moves *moves, const void *row) {
    for (uint32_t age = 1; age <= moves->ring_capacity && age <= moves->left_count; age++)
        if (mrn_moves_has_key(moves, row, mrn_moves_ring_key(moves, moves->left_count - age)))
            return true;
    return false;
}

/* ---- scans ---- */

/* Adds a record to the front of the call's list. Returns NULL if there is no memory. */
static inline struct mrn_moves *mrn_moves_open(struct mrn_moves **list, const void *scan,
                                               const struct mrn_index_layout *layout) {
    struct mrn_moves *moves = (struct mrn_moves *)mrn_moves_alloc(mrn_moves_bytes(layout));
    if (moves == NULL)
        return NULL;

    moves->next = *list;
    moves->owner = scan;
    moves->layout = *layout;
    moves->last_key = mrn_moves_nearest_lost(moves) + layout->words;
    moves->scan_bytes = mrn_moves_scan_bytes(layout);
    moves->moved_change = UINT64_MAX;
    return *list = moves;
}

MRN_OUT_OF_LINE void mrn_moves_close(struct mrn_moves **list, struct mrn_moves *moves) {
    while (*list != moves)
        list = &(*list)->next;
    *list = moves->next;

    while (moves->rows != NULL)
        mrn_moves_remove(moves, &moves->rows);
    if (moves->ring != NULL)
        mrn_moves_free(moves->ring, mrn_moves_ring_bytes(moves, moves->ring_capacity));
    mrn_moves_free(moves, mrn_moves_bytes(&moves->layout));
}

/* Records the scan's new position, and the key of the row that it returns. */
static inline void mrn_moves_advance_by(struct mrn_moves *moves, const void *scan, const void *key,
                                        uint32_t key_bytes) {
    __builtin_memcpy((char *)moves + offsetof(struct mrn_moves, scan), scan,
                     (size_t)moves->scan_bytes);
    __builtin_memcpy(moves->last_key, key, key_bytes);
    moves->has_last_key = true;
}

/* The same with a row, which is NULL if the scan returns none. */
static inline void mrn_moves_advance(struct mrn_moves *moves, const void *scan, const void *row) {
    if (row != NULL)
        mrn_moves_advance_by(moves, scan, row, moves->layout.key_bytes);
    else
        __builtin_memcpy((char *)moves + offsetof(struct mrn_moves, scan), scan,
                         (size_t)moves->scan_bytes);
}

/* Whether the scan must pass each row to mrn_moves_judge. `moves` may be NULL. */
static inline bool mrn_moves_any(const struct mrn_moves *moves) {
    return moves != NULL && (moves->rows != NULL || moves->lost_change != 0);
}

enum mrn_moves_verdict { MRN_MOVES_RETURN, MRN_MOVES_SKIP, MRN_MOVES_STOP };

/* Decides on the row that `scan` has just read. That may also be a copy of the owner that looks ahead. */
static inline enum mrn_moves_verdict mrn_moves_judge(struct mrn_moves *moves, const void *scan,
                                                     const void *row) {
    if (mrn_word_at(row, moves->layout.change_offset) < moves->moved_change)
        return MRN_MOVES_RETURN;

    struct mrn_moved_row **link = mrn_moves_find(moves, row);
    if (*link != NULL) {
        if (scan == moves->owner)
            mrn_moves_remove(moves, link);
        return MRN_MOVES_SKIP;
    }

    return mrn_moves_may_be_lost(moves, row, mrn_scan_position(scan)) ? MRN_MOVES_STOP
                                                                      : MRN_MOVES_RETURN;
}

/* ---- writes ---- */

enum mrn_write { MRN_WRITE_SAVE, MRN_WRITE_INSERT, MRN_WRITE_DELETE };

/* Returns what mrn_row_delete does, or 0. */
static inline uint32_t mrn_row_write(uint32_t table, void *row, enum mrn_write kind) {
    switch (kind) {
    case MRN_WRITE_SAVE: mrn_row_save(table, row); break;
    case MRN_WRITE_INSERT: mrn_row_insert(table, row); break;
    case MRN_WRITE_DELETE: return mrn_row_delete(table, row);
    }
    return 0;
}

/* The stored row, which is not in the set, is about to move from `from` to `to`, which is ahead of the scan. */
MRN_OUT_OF_LINE void mrn_moves_note_ahead(struct mrn_moves *moves, const void *stored,
                                          const uint64_t *from, const uint64_t *to) {
    const enum mrn_moves_place place = mrn_moves_place(moves, from);
    const bool may_have_left =
        place == MRN_MOVES_OUTSIDE && mrn_moves_is_since(moves, stored, moves->left_change);

    /* The current row counts wherever it is: it may have been deleted, or moved by another call. */
    const bool was_passed =
        place == MRN_MOVES_BEHIND ||
        (moves->has_last_key && mrn_moves_has_key(moves, stored, moves->last_key)) ||
        (may_have_left && mrn_moves_ring_has(moves, stored));

    bool is_lost;
    if (was_passed)
        is_lost = !mrn_moves_add(moves, mrn_moves_find(moves, stored), stored);
    else if (place == MRN_MOVES_OUTSIDE)
        is_lost = (may_have_left && moves->left_count > moves->ring_capacity) ||
                  mrn_moves_is_since(moves, stored, moves->lost_change);
    else
        is_lost = from != NULL && mrn_moves_may_be_lost(moves, stored, from);
    if (!is_lost) {
        if (was_passed && moves->moved_change == UINT64_MAX)
            moves->pending_change = &moves->moved_change;
        return;
    }

    if (moves->moved_change == UINT64_MAX)
        moves->moved_change = 0;
    if (moves->lost_change == 0)
        moves->pending_change = &moves->lost_change;
    if (moves->lost_change == 0 || mrn_moves_compare(moves, to, mrn_moves_nearest_lost(moves)) < 0)
        __builtin_memcpy(mrn_moves_nearest_lost(moves), to, moves->layout.words * sizeof *to);
}

/* The row with this key is about to get the position `to`, which is at `place`. */
MRN_OUT_OF_LINE void mrn_moves_note(struct mrn_moves *moves, const void *key, const uint64_t *to,
                                    enum mrn_moves_place place) {
    void (*const release)(const void *) = MRN_MOVES_RELEASE;
    void *stored = __builtin_alloca(moves->layout.row_bytes);
    const void *mark = release != NULL && moves->layout.has_spans ? mrn_call_alloc(0) : NULL;
    const bool exists = mrn_row_get(moves->scan.table, key, stored) != 0;
    if (mark != NULL)
        release(mark);

    struct mrn_moved_row **link =
        moves->rows != NULL ? mrn_moves_find(moves, stored) : &moves->rows;
    const bool was_moved = *link != NULL;
    if (was_moved && place != MRN_MOVES_AHEAD)
        mrn_moves_remove(moves, link);
    if (place != MRN_MOVES_OUTSIDE && (place != MRN_MOVES_AHEAD || was_moved))
        return;

    void *room = __builtin_alloca(mrn_moves_scan_bytes(&moves->layout));
    const uint64_t *from = exists ? mrn_moves_locate(moves, stored, room) : NULL;
    if (place == MRN_MOVES_AHEAD)
        mrn_moves_note_ahead(moves, stored, from, to);
    else if (was_moved || mrn_moves_place(moves, from) == MRN_MOVES_BEHIND)
        mrn_moves_ring_add(moves, stored);
}

MRN_OUT_OF_LINE uint32_t mrn_moves_write_noted(struct mrn_moves *list, uint32_t table, void *row,
                                               enum mrn_write kind) {
    uint64_t room[2 + MRN_POSITION_MAX_WORDS]; /* for a scan of the widest index */
    uint32_t located_index = UINT32_MAX;
    for (struct mrn_moves *moves = list; moves != NULL; moves = moves->next) {
        if (moves->scan.table != table)
            continue;
        if (kind != MRN_WRITE_DELETE && moves->scan.index != located_index)
            (void)mrn_moves_locate(moves, row, room);
        located_index = moves->scan.index;

        const uint64_t *to = kind != MRN_WRITE_DELETE ? mrn_scan_position(room) : NULL;
        const bool stays =
            to != NULL && mrn_moves_compare(moves, to, mrn_moves_position(moves)) == 0;
        const enum mrn_moves_place place = stays ? MRN_MOVES_BEHIND : mrn_moves_place(moves, to);
        if (place == MRN_MOVES_AHEAD || (place == MRN_MOVES_OUTSIDE && kind == MRN_WRITE_SAVE) ||
            moves->rows != NULL)
            mrn_moves_note(moves, row, to, place);
    }

    const uint32_t result = mrn_row_write(table, row, kind);
    for (struct mrn_moves *moves = list; moves != NULL; moves = moves->next)
        if (moves->pending_change != NULL) {
            *moves->pending_change = mrn_word_at(row, moves->layout.change_offset);
            moves->pending_change = NULL;
        }
    return result;
}

/* mrn_row_write for a call that has this list of records. */
static inline uint32_t mrn_moves_write(struct mrn_moves *list, uint32_t table, void *row,
                                       enum mrn_write kind) {
    return list == NULL ? mrn_row_write(table, row, kind)
                        : mrn_moves_write_noted(list, table, row, kind);
}

#endif
