/* Kept results: per range a chain of 1 KiB chunks of one shared pool, written at the tail, dropped
 * from the head. Appending is sequential; a lookup walks the range's chain from the nearest
 * bookmark. */
#include <assert.h>
#include <string.h>

#include "common/cache.h"
#include "common/copy.h"
#include "runtime/internal.h"

struct __attribute__((packed, may_alias)) kept_record { /* at any place of a chunk */
    struct result_record record;
};

static uint64_t chunk_offset(const struct runtime *runtime, uint32_t chunk) {
    return runtime->layout.chunks + (uint64_t)(chunk - 1) * RESULT_CHUNK_BYTES;
}
static uint32_t chunk_next(const struct runtime *runtime, uint32_t chunk) {
    return *(const uint32_t *)runtime_state_at(&runtime->state, chunk_offset(runtime, chunk));
}
static void chunk_link(struct runtime *runtime, uint32_t chunk, uint32_t next) {
    *(uint32_t *)runtime_state_change(&runtime->state, chunk_offset(runtime, chunk), sizeof next) =
        next;
}

static void chunk_fetch(const struct runtime *runtime, uint32_t chunk) {
    if (chunk != 0)
        cache_fetch(runtime_state_at(&runtime->state, chunk_offset(runtime, chunk)),
                    RESULT_CHUNK_BYTES);
}

static uint32_t chunk_take(struct runtime *runtime) {
    struct region_header *header = region_change(runtime);
    uint32_t chunk = header->chunk_free;
    if (chunk != 0)
        header->chunk_free = chunk_next(runtime, chunk);
    else
        chunk = ++header->chunk_high;
    assert(chunk <= runtime->layout.chunk_count);
    header->chunk_used_count++;
    chunk_link(runtime, chunk, 0);
    chunk_fetch(runtime, header->chunk_free);
    return chunk;
}

static void chunk_give_back(struct runtime *runtime, uint32_t chunk) {
    struct region_header *header = region_change(runtime);
    chunk_link(runtime, chunk, header->chunk_free);
    header->chunk_free = chunk;
    header->chunk_used_count--;
}

/* Where the bytes from a place of a chunk on lie, or 0: some of them are in the next chunk. */
static inline uint64_t chunk_piece(const struct runtime *runtime, uint32_t chunk, uint32_t at,
                                   uint64_t length_bytes) {
    bool fits = chunk != 0 && at + length_bytes <= RESULT_CHUNK_ROOM;
    return fits ? chunk_offset(runtime, chunk) + sizeof(uint32_t) + at : 0;
}

/* ---- reading along a chain ---- */

struct chain_cursor {
    uint32_t chunk;
    uint32_t at;
};

/* Copies (or skips: buffer NULL) and steps on. */
static void chain_read(const struct runtime *runtime, struct chain_cursor *cursor, void *buffer,
                       uint32_t length_bytes) {
    uint8_t *to = buffer;
    while (length_bytes > 0) {
        if (cursor->at == RESULT_CHUNK_ROOM) {
            cursor->chunk = chunk_next(runtime, cursor->chunk);
            cursor->at = 0;
        }
        uint32_t piece = (uint32_t)RESULT_CHUNK_ROOM - cursor->at;
        if (piece > length_bytes)
            piece = length_bytes;
        if (to != NULL) {
            uint64_t from = chunk_offset(runtime, cursor->chunk) + sizeof(uint32_t) + cursor->at;
            memcpy(to, runtime_state_at(&runtime->state, from), piece);
            to += piece;
        }
        cursor->at += piece;
        length_bytes -= piece;
    }
}

/* ---- dropping ---- */

void runtime_results_drop_all(struct runtime *runtime, uint64_t range_offset) {
    struct range_record *range = runtime_state_change(&runtime->state, range_offset, sizeof *range);
    uint32_t chunk = range->head_chunk;
    while (chunk != 0) {
        uint32_t next = chunk_next(runtime, chunk);
        chunk_give_back(runtime, chunk);
        chunk = next;
    }
    region_change(runtime)->results_kept -= range->kept_count;
    range->head_chunk = range->tail_chunk = range->kept_count = 0;
    range->chunk_count = 0;
    range->head_at = range->tail_at = 0;
    range->results_from = range->executed;
}

static void read_oldest(const struct runtime *runtime, const struct range_record *range,
                        struct result_record *ret_record) {
    struct chain_cursor cursor = {range->head_chunk, range->head_at};
    uint64_t at = chunk_piece(runtime, cursor.chunk, cursor.at, sizeof *ret_record);
    if (at != 0)
        memcpy(ret_record, runtime_state_at(&runtime->state, at), sizeof *ret_record);
    else
        chain_read(runtime, &cursor, ret_record, sizeof *ret_record);
}

/* Drops the range's oldest result, which this is; the range record is touched already. */
static void drop_oldest(struct runtime *runtime, uint64_t range_offset, struct range_record *range,
                        const struct result_record *record) {
    uint64_t length_bytes = sizeof *record + record->length_bytes;
    if (range->kept_count == 1) {
        runtime_results_drop_all(runtime, range_offset);
        if (range->is_exact) /* the offsets after it are known to be deferred */
            range->results_from = record->offset + 1;
        return;
    }
    range->results_from = record->offset + 1;
    range->kept_count--;
    region_change(runtime)->results_kept--;
    if (range->head_at + length_bytes <= RESULT_CHUNK_ROOM) {
        range->head_at = (uint16_t)(range->head_at + length_bytes);
        return;
    }
    struct chain_cursor cursor = {range->head_chunk, range->head_at};
    uint32_t chunk = range->head_chunk;
    chain_read(runtime, &cursor, NULL, (uint32_t)length_bytes);
    while (chunk != cursor.chunk) {
        uint32_t next = chunk_next(runtime, chunk);
        chunk_give_back(runtime, chunk);
        range->chunk_count--;
        chunk = next;
    }
    range->head_chunk = cursor.chunk;
    range->head_at = (uint16_t)cursor.at;
    chunk_fetch(runtime, chunk_next(runtime, cursor.chunk));
}

/* As drop_oldest, of all below the mark that lie whole in the first chunk, but for the range's last. */
static void drop_within_chunk(struct runtime *runtime, struct range_record *range,
                              uint32_t low_water) {
    const uint8_t *room = runtime_state_at(
        &runtime->state, chunk_offset(runtime, range->head_chunk) + sizeof(uint32_t));
    uint32_t at = range->head_at, kept = range->kept_count, from = range->results_from;
    for (; kept > 1 && at + sizeof(struct kept_record) <= RESULT_CHUNK_ROOM; kept--) {
        const struct kept_record *next = (const void *)(room + at);
        uint64_t end = at + sizeof *next + next->record.length_bytes;
        if (next->record.offset >= low_water || end > RESULT_CHUNK_ROOM)
            break;
        at = (uint32_t)end;
        from = next->record.offset + 1;
    }
    region_change(runtime)->results_kept -= range->kept_count - kept;
    range->head_at = (uint16_t)at;
    range->kept_count = kept;
    range->results_from = from;
}

void runtime_results_low_water(struct runtime *runtime, uint64_t range_offset, uint32_t low_water) {
    struct range_record *range = runtime_state_change(&runtime->state, range_offset, sizeof *range);
    if (low_water <= range->low_water)
        return;
    range->low_water = low_water;
    if (range->is_exact)
        low_water = low_water > WIRE_RESULTS_LAG ? low_water - WIRE_RESULTS_LAG : 0;
    while (range->kept_count > 0) {
        struct result_record record;
        drop_within_chunk(runtime, range, low_water);
        read_oldest(runtime, range, &record);
        if (record.offset >= low_water)
            break;
        drop_oldest(runtime, range_offset, range, &record);
    }
    if (range->results_from < low_water)
        range->results_from = low_water;
}

static bool may_drop_oldest(const struct runtime *runtime, const struct range_record *range) {
    if (range->kept_count == 0 || !range->is_exact)
        return range->kept_count > 0;
    struct result_record record;
    read_oldest(runtime, range, &record);
    return record.offset < range->low_water;
}

/* Offset of the record of the range that holds most chunks and may drop a result; equal: the first in the table. 0: none. */
static uint64_t greatest_holder(const struct runtime *runtime) {
    uint64_t best = 0;
    uint32_t best_count = 0;
    for (uint32_t i = 0; i < runtime_table_count(&runtime->ranges); i++) {
        uint64_t at = runtime_segments_at(&runtime->ranges.entries, i) + runtime->ranges.value_at;
        const struct range_record *range = runtime_state_at(&runtime->state, at);
        if (range->chunk_count > best_count && may_drop_oldest(runtime, range)) {
            best = at;
            best_count = range->chunk_count;
        }
    }
    return best;
}

static uint32_t chunks_free(const struct runtime *runtime) {
    return runtime->layout.chunk_count - region(runtime)->chunk_used_count;
}

/* Drops a result for a range that needs `count` more chunks: its own oldest if it would hold more than an
 * equal share, else that of the greatest holder. Returns false if none may be dropped. */
static bool evict_one(struct runtime *runtime, uint64_t range_offset, uint32_t count) {
    const uint32_t share = runtime->layout.chunk_count / runtime_table_count(&runtime->ranges);
    const struct range_record *own = runtime_state_at(&runtime->state, range_offset);
    const uint64_t victim = own->chunk_count + count > share && may_drop_oldest(runtime, own)
                                ? range_offset
                                : greatest_holder(runtime);
    if (victim == 0)
        return false;
    struct range_record *range = runtime_state_change(&runtime->state, victim, sizeof *range);
    struct result_record record;
    read_oldest(runtime, range, &record);
    runtime->counters.results_evicted++;
    drop_oldest(runtime, victim, range, &record);
    return true;
}

bool runtime_results_make_room(struct runtime *runtime, uint64_t range_offset) {
    const struct range_record *range = runtime_state_at(&runtime->state, range_offset);
    while (!runtime_results_have_room(runtime, range))
        if (!evict_one(runtime, range_offset, 0))
            return false;
    return true;
}

/* ---- keeping ---- */

static void chain_append(struct runtime *runtime, struct range_record *range, const void *bytes,
                         uint32_t length_bytes) {
    const uint8_t *from = bytes;
    while (length_bytes > 0) {
        if (range->tail_chunk == 0 || range->tail_at == RESULT_CHUNK_ROOM) {
            uint32_t chunk = chunk_take(runtime);
            if (range->tail_chunk == 0) {
                range->head_chunk = chunk;
                range->head_at = 0;
            } else {
                chunk_link(runtime, range->tail_chunk, chunk);
            }
            range->tail_chunk = chunk;
            range->tail_at = 0;
            range->chunk_count++;
        }
        uint32_t piece = (uint32_t)RESULT_CHUNK_ROOM - range->tail_at;
        if (piece > length_bytes)
            piece = length_bytes;
        uint64_t to = chunk_offset(runtime, range->tail_chunk) + sizeof(uint32_t) + range->tail_at;
        memcpy(runtime_state_change(&runtime->state, to, piece), from, piece);
        range->tail_at = (uint16_t)(range->tail_at + piece);
        from += piece;
        length_bytes -= piece;
    }
}

/* Wherever it goes, and whatever has to go for it. `caller_hash` may be NULL. */
__attribute__((noinline)) static void keep_any(struct runtime *runtime, uint64_t range_offset,
                                               struct range_record *range,
                                               const struct result_record *record,
                                               const uint64_t *caller_hash, const void *bytes) {
    /* one is too many, or most are when fewer are kept since: they go by and by */
    for (int i = 0; i < 4 && range->kept_count >= runtime->rules.results_kept; i++) {
        struct result_record oldest;
        read_oldest(runtime, range, &oldest);
        runtime->counters.results_evicted++;
        drop_oldest(runtime, range_offset, range, &oldest);
    }
    uint64_t length_bytes = sizeof *record + record->length_bytes;
    uint32_t count = (uint32_t)((length_bytes + RESULT_CHUNK_ROOM - 1) / RESULT_CHUNK_ROOM) + 1;
    while (chunks_free(runtime) < count) {
        if (evict_one(runtime, range_offset, count))
            continue;
        /* Exact ranges hold the pool. They make room before they execute, so this is an older client's. */
        assert(!range->is_exact && range->kept_count == 0);
        range->results_from = record->offset + 1;
        return;
    }
    range->kept_count++;
    region_change(runtime)->results_kept++;
    chain_append(runtime, range, record, sizeof *record);
    uint32_t hash_bytes = caller_hash != NULL ? sizeof *caller_hash : 0;
    if (caller_hash != NULL)
        chain_append(runtime, range, caller_hash, hash_bytes);
    chain_append(runtime, range, bytes, record->length_bytes - hash_bytes);
}

void runtime_results_keep(struct runtime *runtime, uint64_t range_offset,
                          struct range_record *range, struct result_record record,
                          const void *bytes) {
    uint64_t length_bytes = sizeof record + record.length_bytes;
    if (range->kept_count < runtime->rules.results_kept && chunks_free(runtime) >= 2 &&
        range->tail_chunk != 0 && range->tail_at + length_bytes <= RESULT_CHUNK_ROOM) {
        uint64_t at = chunk_offset(runtime, range->tail_chunk) + sizeof(uint32_t) + range->tail_at;
        struct kept_record *to = runtime_state_change(&runtime->state, at, length_bytes);
        range->tail_at = (uint16_t)(range->tail_at + length_bytes);
        to->record = record;
        copy_bytes(to + 1, bytes, record.length_bytes);
        range->kept_count++;
        region_change(runtime)->results_kept++;
    } else {
        const struct result_record whole = record; /* only here does it need a place in memory */
        keep_any(runtime, range_offset, range, &whole, NULL, bytes);
    }
}

void runtime_results_keep_as(struct runtime *runtime, uint64_t range_offset,
                             struct range_record *range, struct result_record record,
                             uint64_t caller_hash, const void *bytes) {
    record.code |= RESULT_HAS_CALLER;
    record.length_bytes += (uint32_t)sizeof caller_hash;
    keep_any(runtime, range_offset, range, &record, &caller_hash, bytes);
}

/* ---- finding ---- */

/* The last record at or before the id that is known without a walk. A kept record never moves. */
static struct chain_cursor nearest_record(const struct runtime *runtime,
                                          const struct range_record *range, uint64_t id) {
    struct chain_cursor cursor = {range->head_chunk, range->head_at};
    uint32_t from = range->results_from;
    for (uint32_t i = 0; i < RESULT_BOOKMARKS; i++) {
        const struct result_bookmark *mark = &runtime->bookmarks.all[i];
        if (mark->chunk == 0 || mark->range != wire_tx_range(id) || mark->offset < from ||
            mark->offset > wire_tx_offset(id))
            continue;
        cursor = (struct chain_cursor){mark->chunk, mark->at};
        from = mark->offset;
    }
    return cursor;
}

static void add_bookmark(const struct runtime *runtime, struct result_bookmark mark) {
    struct result_bookmarks *bookmarks = (void *)(uintptr_t)&runtime->bookmarks; /* a cache */
    bookmarks->all[bookmarks->next] = mark;
    bookmarks->next = (bookmarks->next + 1) % RESULT_BOOKMARKS;
}

/* Leaves the cursor at the bytes of the id's record. Returns false if it has none. */
static bool seek_record(const struct runtime *runtime, const struct range_record *range,
                        uint64_t id, struct chain_cursor *cursor,
                        struct result_record *ret_record) {
    struct result_bookmark last = {0};
    uint32_t passed_count = 0;
    bool is_found = false;
    *cursor = nearest_record(runtime, range, id);
    while (!is_found && (cursor->chunk != range->tail_chunk || cursor->at != range->tail_at)) {
        const struct chain_cursor start = *cursor;
        chain_read(runtime, cursor, ret_record, sizeof *ret_record);
        if (ret_record->offset > wire_tx_offset(id))
            break;
        last =
            (struct result_bookmark){wire_tx_range(id), ret_record->offset, start.chunk, start.at};
        passed_count++;
        is_found = ret_record->offset == wire_tx_offset(id);
        if (!is_found)
            chain_read(runtime, cursor, NULL, ret_record->length_bytes);
    }

    if (passed_count > 1)
        add_bookmark(runtime, last);
    return is_found;
}

int runtime_results_find(const struct runtime *runtime, const struct range_record *range,
                         uint64_t id, uint32_t offset_bytes, void *buffer, uint32_t room_bytes,
                         struct result_record *ret_record, uint64_t *ret_caller_hash,
                         uint32_t *ret_copied) {
    struct chain_cursor cursor;
    struct result_record record;
    if (!seek_record(runtime, range, id, &cursor, &record))
        return 0;

    if (record.code & RESULT_HAS_CALLER) {
        chain_read(runtime, &cursor, ret_caller_hash, sizeof *ret_caller_hash);
        record.length_bytes -= (uint32_t)sizeof *ret_caller_hash;
    }
    uint32_t skip = offset_bytes < record.length_bytes ? offset_bytes : record.length_bytes;
    uint32_t left = record.length_bytes - skip;
    uint32_t copied = left < room_bytes ? left : room_bytes;
    chain_read(runtime, &cursor, NULL, skip);
    chain_read(runtime, &cursor, buffer, copied);
    *ret_record = record;
    *ret_copied = copied;
    return 1;
}

/* ---- check: safe on any bytes ---- */

/* Walks a chain; adds its chunks to *total. */
static const char *chain_check(const struct runtime *runtime, const struct range_record *range,
                               uint64_t *total) {
    uint32_t count = 0, last = 0;
    uint64_t bytes = 0;
    for (uint32_t chunk = range->head_chunk; chunk != 0; chunk = chunk_next(runtime, chunk)) {
        if (chunk > region(runtime)->chunk_high || count == range->chunk_count)
            return "results: chain leaves the pool or its length";
        bytes += RESULT_CHUNK_ROOM;
        last = chunk;
        count++;
    }
    *total += count;
    if (count != range->chunk_count || last != range->tail_chunk ||
        range->head_at > RESULT_CHUNK_ROOM || range->tail_at > RESULT_CHUNK_ROOM ||
        (range->kept_count == 0) != (count == 0))
        return "results: chain and its range differ";
    if (count == 0)
        return NULL;
    uint64_t unused = range->head_at + (RESULT_CHUNK_ROOM - range->tail_at);
    if (bytes < unused)
        return "results: chain ends before it begins";
    bytes -= unused;
    struct chain_cursor cursor = {range->head_chunk, range->head_at};
    uint64_t previous = range->results_from;
    for (uint32_t i = 0; i < range->kept_count; i++) {
        struct result_record record;
        if (bytes < sizeof record)
            return "results: record beyond its chain";
        chain_read(runtime, &cursor, &record, sizeof record);
        bytes -= sizeof record;
        if (record.length_bytes > bytes || record.offset < previous ||
            record.offset >= range->executed ||
            (record.code & ~RESULT_HAS_CALLER) >= WIRE_CODE_COUNT ||
            ((record.code & RESULT_HAS_CALLER) && record.length_bytes < sizeof(uint64_t)))
            return "results: record out of order or of bounds";
        chain_read(runtime, &cursor, NULL, record.length_bytes);
        bytes -= record.length_bytes;
        previous = (uint64_t)record.offset + 1;
    }
    return bytes == 0 ? NULL : "results: bytes of no record";
}

const char *runtime_results_check(const struct runtime *runtime) {
    const struct region_header *header = region(runtime);
    if (header->chunk_high > runtime->layout.chunk_count ||
        header->chunk_used_count > header->chunk_high)
        return "results: pool counts";
    uint64_t used = 0, kept = 0, free_count = 0;
    for (uint32_t i = 0; i < runtime_table_count(&runtime->ranges); i++) {
        const struct range_record *range =
            (const void *)(runtime_table_at(&runtime->ranges, i) + runtime->ranges.value_at);
        if (range->executed > WIRE_RANGE_OFFSETS || range->low_water > range->executed ||
            range->results_from > range->executed ||
            (range->results_from < range->low_water && !range->is_exact))
            return "ranges: positions";
        const char *broken = chain_check(runtime, range, &used);
        if (broken != NULL)
            return broken;
        kept += range->kept_count;
    }
    if (kept != header->results_kept)
        return "results: their number";
    for (uint32_t chunk = header->chunk_free; chunk != 0; chunk = chunk_next(runtime, chunk))
        if (chunk > header->chunk_high || ++free_count > header->chunk_high)
            return "results: free list leaves the pool";
    if (used != header->chunk_used_count || used + free_count != header->chunk_high)
        return "results: a chunk is lost or held twice";
    return NULL;
}
