/* scans: connects the generated C functions of a table to scan_moves.h. Authors need not look here.
 *
 * A scan is a plain struct that may be copied or abandoned at any time. So its record belongs to its address,
 * and lasts until another scan advances there, or until MRN_SCANS_MAX other records are more recent. If a
 * scan continues without its record, every row that the call may have moved counts as lost.
 *
 * Threads: that of the call.
 * Ownership: a module keeps the records in an arena, where mrn_release cannot free them. Natively, durable
 * methods run only in tests, which never free a call's last records.
 * Errors: a scan that may have met a lost row stops the call. */
#ifndef MAROON_SCANS_H
#define MAROON_SCANS_H

#include <maroon/code.h>
#include <maroon/scan_moves.h>

#define MRN_SCANS_MAX 64
#define MRN_SCANS_TABLE_SLOTS 64
#define MRN_SCANS_RECENT 4 /* the scans that may take turns at little cost */

/* A scan gets the next serial number with its first row, and its copies share it. Its ID has that number in
 * the high half, and counts the rows that it has passed in the low half. So a record with the same ID has the
 * scan's position. */
#define MRN_SCANS_SERIAL_SHIFT 32

/* Follows the scan's name. */
#define MRN_SCANS_UNTRACKED                                                                     \
    ": cannot tell whether this scan has already returned a row that was changed; use at most " \
    "64 scans at a time and do not continue an old copy of one, or scan by the key"

struct mrn_index {
    struct mrn_index_layout layout;
    /* The error messages; NULL if rows cannot move in this index. */
    const char *too_many, *untracked;
};

struct mrn_scans {
    struct mrn_moves *list; /* the most recently advanced first */
    bool is_durable;
    uint64_t last_serial;
    /* The call's saves and inserts since its first scan. Tables that share a slot count as one. */
    struct mrn_scans_writes {
        uint64_t first_change;
        uint64_t last_serial; /* at the latest write */
    } writes[MRN_SCANS_TABLE_SLOTS];
};

/* ---- the call's memory: the variables are weak, so that all source files share them ---- */

#ifdef __wasm__

#    define MRN_SCANS_BLOCK_MAX_WORDS 2048
#    define MRN_SCANS_RECORD_MAX_WORDS 256

__attribute__((weak)) struct mrn_scans mrn_scans_of_call;
__attribute__((weak)) struct mrn_scans_arena {
    void *free_blocks[MRN_SCANS_BLOCK_MAX_WORDS]; /* a list for each size */
    size_t used_words;
    uint64_t words[65536];
} mrn_scans_arena;

static inline struct mrn_scans *mrn_scans(void) {
    return &mrn_scans_of_call;
}

/* Runs before a durable method. */
static inline void mrn_scans_enable(void) {
    mrn_scans_of_call.is_durable = true;
}

static inline void *mrn_moves_alloc(size_t length_bytes) {
    struct mrn_scans_arena *arena = &mrn_scans_arena;
    const size_t words = length_bytes / 8;
    void *block = arena->free_blocks[words];
    if (block != NULL) {
        __builtin_memcpy(&arena->free_blocks[words], block, sizeof block);
        return __builtin_memset(block, 0, sizeof block);
    }

    /* Only rings are larger than a record. They leave half of the arena to the other blocks. */
    const size_t limit_words =
        sizeof arena->words / 8 / (words > MRN_SCANS_RECORD_MAX_WORDS ? 2 : 1);
    if (arena->used_words + words > limit_words)
        return NULL;
    arena->used_words += words;
    return &arena->words[arena->used_words - words];
}

static inline void mrn_moves_free(void *memory, size_t length_bytes) {
    void **list = &mrn_scans_arena.free_blocks[length_bytes / 8];
    __builtin_memset(memory, 0, length_bytes);
    *list = __builtin_memcpy(memory, list, sizeof *list);
}

#else

/* Native calls share their global variables. */
__attribute__((weak)) struct mrn_native_scans {
    struct mrn_native_scans *next;
    uint64_t call;
    struct mrn_scans scans;
} *mrn_native_scans;

static inline struct mrn_scans *mrn_scans(void) {
    static struct mrn_scans none;
    for (struct mrn_native_scans *entry = mrn_native_scans; entry != NULL; entry = entry->next)
        if (entry->call == mrn_call_id())
            return &entry->scans;
    return &none;
}

static inline void *mrn_moves_alloc(size_t length_bytes) {
    return __builtin_calloc(1, length_bytes);
}

static inline void mrn_moves_free(void *memory, size_t length_bytes) {
    (void)length_bytes;
    __builtin_free(memory);
}

static inline void mrn_scans_enable(void) {
    struct mrn_native_scans *entry = (struct mrn_native_scans *)mrn_moves_alloc(sizeof *entry);
    if (entry == NULL)
        mrn_call_stop(MRN_CODE_INTERNAL, "the test is out of memory");

    entry->next = mrn_native_scans;
    entry->call = mrn_call_id();
    entry->scans.is_durable = true;
    mrn_native_scans = entry;
}

#endif

/* ---- records ---- */

static inline uint64_t mrn_scans_serial(uint64_t id) {
    return id >> MRN_SCANS_SERIAL_SHIFT;
}

static inline uint64_t mrn_scans_new_id(void) {
    return ++mrn_scans()->last_serial << MRN_SCANS_SERIAL_SHIFT;
}

/* If one of the recent records is at this address, makes it the first and returns it. Otherwise it returns a
 * record of no scan. */
MRN_OUT_OF_LINE struct mrn_moves *mrn_scans_recall(const struct mrn_scan *scan) {
    static struct mrn_moves mrn_none = {.scan_id = UINT64_MAX};
    struct mrn_moves **list = &mrn_scans()->list, **link = list;
    MRN_KEEP_LOOP
    for (uint32_t left = MRN_SCANS_RECENT; left > 0 && *link != NULL; left--) {
        struct mrn_moves *moves = *link;
        if (moves->owner == scan) {
            *link = moves->next;
            moves->next = *list;
            return *list = moves;
        }
        link = &moves->next;
    }
    return &mrn_none;
}

/* Returns the scan's own record, or else that of the scan of which it is a copy, or NULL. */
static inline struct mrn_moves *mrn_scans_find(const struct mrn_scan *scan, uint64_t id) {
    struct mrn_moves *original = NULL;
    for (struct mrn_moves *moves = mrn_scans()->list; moves != NULL; moves = moves->next) {
        if (mrn_scans_serial(moves->scan_id) != mrn_scans_serial(id) ||
            mrn_moves_compare(moves, mrn_moves_position(moves), mrn_scan_position(scan)) != 0)
            continue;
        if (moves->owner == scan)
            return moves;
        original = original != NULL ? original : moves;
    }
    return original;
}

/* NOLINTNEXTLINE(misc-no-recursion): as deep as the tree */
MRN_OUT_OF_LINE bool mrn_scans_copy_rows(struct mrn_moves *moves, struct mrn_moved_row **link,
                                         const struct mrn_moved_row *from) {
    return from == NULL || (mrn_moves_add(moves, link, from + 1) &&
                            mrn_scans_copy_rows(moves, &(*link)->children[0], from->children[0]) &&
                            mrn_scans_copy_rows(moves, &(*link)->children[1], from->children[1]));
}

/* Returns the scan's own record, which is now the first of the list. `found` is from mrn_scans_find. */
MRN_OUT_OF_LINE struct mrn_moves *mrn_scans_claim(const struct mrn_scan *scan, uint64_t id,
                                                  const struct mrn_index *index,
                                                  struct mrn_moves *found) {
    struct mrn_moves **list = &mrn_scans()->list, **link = list;
    for (uint32_t count = 1; *link != NULL && (*link)->owner != scan && count < MRN_SCANS_MAX;
         count++)
        link = &(*link)->next;

    /* The record at this address, or the oldest one of a full list. */
    struct mrn_moves *replaced = *link;
    if (replaced != NULL && replaced == found) {
        *link = found->next;
        found->next = *list;
        found->owner = scan;
        return *list = found;
    }
    if (replaced != NULL)
        mrn_moves_close(link, replaced);

    struct mrn_moves *moves = mrn_moves_open(list, scan, &index->layout);
    if (moves == NULL || (found != NULL && !mrn_scans_copy_rows(moves, &moves->rows, found->rows)))
        mrn_call_stop(MRN_CODE_INTERNAL, index->too_many);
    moves->scan_id = id;
    if (found == NULL)
        return moves;

    if (found->ring != NULL)
        mrn_moves_ring_copy(moves, found, found->ring_capacity);
    moves->has_last_key = found->has_last_key;
    moves->is_recreated = found->is_recreated;
    moves->left_count = found->left_count;
    moves->left_change = found->left_change;
    moves->lost_change = found->lost_change;
    moves->moved_change = found->moved_change;
    moves->scan = found->scan;
    __builtin_memcpy(moves + 1, found + 1, mrn_moves_bytes(&index->layout) - sizeof *moves);
    return moves;
}

/* mrn_scans_find for a scan that continues. Returns NULL only if the call has moved no row ahead of it. */
static inline struct mrn_moves *mrn_scans_resume(const struct mrn_scan *scan, uint64_t id,
                                                 const struct mrn_index *index) {
    if (id == 0)
        return NULL;
    const struct mrn_scans_writes *writes =
        &mrn_scans()->writes[scan->table % MRN_SCANS_TABLE_SLOTS];
    struct mrn_moves *moves = mrn_scans_find(scan, id);
    if (moves != NULL || writes->last_serial < mrn_scans_serial(id))
        return moves;

    moves = mrn_scans_claim(scan, id, index, NULL);
    mrn_moves_advance(moves, scan, NULL);
    moves->is_recreated = true;
    moves->lost_change = moves->moved_change = writes->first_change;
    __builtin_memcpy(mrn_moves_nearest_lost(moves), mrn_scan_position(scan),
                     index->layout.words * sizeof(uint64_t));
    return moves;
}

/* ---- writes ---- */

MRN_OUT_OF_LINE void mrn_scans_write_noted(uint32_t table, void *row, enum mrn_write kind,
                                           uint32_t change_offset) {
    struct mrn_scans *scans = mrn_scans();
    (void)mrn_moves_write_noted(scans->list, table, row, kind);

    struct mrn_scans_writes *writes = &scans->writes[table % MRN_SCANS_TABLE_SLOTS];
    if (writes->first_change == 0)
        writes->first_change = mrn_word_at(row, change_offset);
    writes->last_serial = scans->last_serial;
}

/* mrn_row_write for a save or an insert. */
static inline void mrn_scans_write(uint32_t table, void *row, enum mrn_write kind,
                                   uint32_t change_offset) {
    if (mrn_scans()->list == NULL)
        (void)mrn_row_write(table, row, kind);
    else
        mrn_scans_write_noted(table, row, kind, change_offset);
}

/* ---- scans: `id` is 0 in a new scan, and `end` is NULL in a scan without a prefix ---- */

static inline bool mrn_scans_fetch(struct mrn_scan *scan, const struct mrn_scan_end *end,
                                   const struct mrn_index *index, void *ret_row) {
    if (end == NULL)
        return mrn_scan_next(scan, ret_row) != 0;
    return mrn_scan_next_within(scan, end, index->layout.words, ret_row, index->layout.row_bytes);
}

/* Whether the scan may return the row that it has just read. */
static inline bool mrn_scans_admit(const struct mrn_scan *scan, const struct mrn_index *index,
                                   struct mrn_moves *moves, const void *row) {
    const enum mrn_moves_verdict verdict = mrn_moves_judge(moves, scan, row);
    if (verdict == MRN_MOVES_STOP)
        mrn_call_stop(MRN_CODE_INTERNAL, moves->is_recreated ? index->untracked : index->too_many);
    return verdict == MRN_MOVES_RETURN;
}

/* Reads the next row that the scan may return. */
MRN_OUT_OF_LINE bool mrn_scans_read(struct mrn_scan *scan, const struct mrn_scan_end *end,
                                    const struct mrn_index *index, struct mrn_moves *moves,
                                    void *ret_row, bool keeps_spans) {
    void (*const release)(const void *) = MRN_MOVES_RELEASE;
    const void *mark = release != NULL && index->layout.has_spans ? mrn_call_alloc(0) : NULL;
    while (mrn_scans_fetch(scan, end, index, ret_row)) {
        const bool is_admitted = mrn_scans_admit(scan, index, moves, ret_row);
        if (mark != NULL && (!is_admitted || !keeps_spans))
            release(mark);
        if (is_admitted)
            return true;
    }
    return false;
}

/* The record outlasts the end of the scan, because a loop over mrn_list changes its last rows after that. */
MRN_OUT_OF_LINE bool mrn_scans_next_tracked(struct mrn_scan *scan, const struct mrn_scan_end *end,
                                            uint64_t *id, const struct mrn_index *index,
                                            void *ret_row) {
    struct mrn_moves *moves = mrn_scans()->list;
    const bool is_latest = moves != NULL && moves->owner == scan &&
                           mrn_scans_serial(moves->scan_id) == mrn_scans_serial(*id);
    if (!is_latest || mrn_moves_any(moves)) /* otherwise even an old copy misses nothing */
        moves = mrn_scans_resume(scan, *id, index);
    if (moves != NULL && (moves->owner != scan || moves != mrn_scans()->list))
        moves = mrn_scans_claim(scan, *id, index, moves);

    const bool found = mrn_moves_any(moves) ? mrn_scans_read(scan, end, index, moves, ret_row, true)
                                            : mrn_scans_fetch(scan, end, index, ret_row);
    if (moves == NULL && found) {
        *id = *id != 0 ? *id : mrn_scans_new_id();
        moves = mrn_scans_claim(scan, *id, index, NULL);
    }
    if (moves != NULL) {
        mrn_moves_advance(moves, scan, found ? ret_row : NULL);
        moves->scan_id = ++*id;
    }
    return found;
}

/* Each usual case below has a small function of its own, because ABI 1 also charges for branches that are not
 * taken. */

/* For a scan that the latest record does not describe. A new scan takes over the unused record of an earlier
 * one at its address. */
MRN_OUT_OF_LINE bool mrn_scans_next_other(struct mrn_scan *scan, uint64_t *id,
                                          const struct mrn_index *indexes, void *ret_row) {
    struct mrn_moves *moves = mrn_scans()->list;
    const bool takes_over = *id == 0 && moves != NULL && moves->owner == scan &&
                            moves->scan.table == scan->table && moves->scan.index == scan->index &&
                            moves->moved_change == UINT64_MAX && moves->left_count == 0;
    if (!takes_over)
        return mrn_scans_next_tracked(scan, NULL, id, &indexes[scan->index], ret_row);
    if (mrn_scan_next(scan, ret_row) == 0)
        return false;

    moves->scan_id = *id = mrn_scans_new_id();
    mrn_moves_advance_by(moves, scan, ret_row, moves->layout.key_bytes);
    return true;
}

/* The scan with the latest record has read a row that the call may have moved. */
MRN_OUT_OF_LINE bool mrn_scans_next_changed(struct mrn_scan *scan, const struct mrn_index *indexes,
                                            void *row) {
    struct mrn_moves *moves = mrn_scans()->list;
    const struct mrn_index *index = &indexes[scan->index];
    const bool found = mrn_scans_admit(scan, index, moves, row) ||
                       mrn_scans_read(scan, NULL, index, moves, row, true);
    mrn_moves_advance(moves, scan, found ? row : NULL);
    return found;
}

/* mrn_scan_next in a durable call. Each table has a copy of this function, in which its `indexes` are constants.
 * `fixed_indexes` has a bit for each index in which rows cannot move. */
__attribute__((always_inline)) static inline bool
mrn_scans_next(struct mrn_scan *scan, uint64_t *id, const struct mrn_index *indexes,
               uint32_t fixed_indexes, void *ret_row) {
    const struct mrn_index_layout *table = &indexes[0].layout;
    if (fixed_indexes >> scan->index & 1)
        return mrn_scan_next(scan, ret_row) != 0;

    struct mrn_moves *moves = mrn_scans()->list;
    if (moves == NULL || moves->owner != scan)
        moves = mrn_scans_recall(scan);
    /* Only mrn_scans_read releases the spans of a row that it skips. */
    if (moves->scan_id != *id || (table->has_spans && mrn_moves_any(moves)))
        return mrn_scans_next_other(scan, id, indexes, ret_row);

    const bool found = mrn_scan_next(scan, ret_row) != 0;
    if (found) {
        *id = ++moves->scan_id;
        if (mrn_word_at(ret_row, table->change_offset) >= moves->moved_change)
            return mrn_scans_next_changed(scan, indexes, ret_row);
        mrn_moves_advance_by(moves, scan, ret_row, table->key_bytes);
    }
    return found;
}

/* The same for a scan with a prefix, in any call. */
static inline bool mrn_scans_next_within(struct mrn_scan *scan, const struct mrn_scan_end *end,
                                         uint64_t *id, const struct mrn_index *indexes,
                                         void *ret_row) {
    const struct mrn_index *index = &indexes[scan->index];
    if (mrn_scans()->is_durable && index->too_many != NULL)
        return mrn_scans_next_tracked(scan, end, id, index, ret_row);
    return mrn_scans_fetch(scan, end, index, ret_row);
}

/* mrn_skip_rows. A scan that `is_temporary` uses the record of its original. */
static inline uint64_t mrn_scans_skip(struct mrn_scan *scan, const struct mrn_scan_end *end,
                                      uint64_t *id, const struct mrn_index *indexes, uint64_t count,
                                      void *row, bool is_temporary) {
    const struct mrn_index *index = &indexes[scan->index];
    struct mrn_moves *moves = mrn_scans_resume(scan, *id, index);
    if (moves != NULL && !is_temporary)
        moves = mrn_scans_claim(scan, *id, index, moves);

    uint64_t passed = 0;
    if (mrn_moves_any(moves)) {
        while (passed < count && mrn_scans_read(scan, end, index, moves, row, false))
            passed++;
    } else if (end != NULL) {
        passed = mrn_skip_rows_within(scan, end, index->layout.words, count,
                                      index->layout.row_bytes, MRN_MOVES_RELEASE);
    } else if (index->layout.has_spans) {
        passed = mrn_skip_rows(scan, count, row, MRN_MOVES_RELEASE);
    } else {
        passed = mrn_skip_rows(scan, count, row, NULL);
    }

    if (moves != NULL && !is_temporary) {
        mrn_moves_advance(moves, scan, NULL);
        moves->scan_id = *id += passed;
    }
    return passed;
}

#endif
