#include "runtime/tables/row_blobs.h"

#include "common/mutant.h"
#include "runtime/state/growth.h"

enum size { LARGE, SMALL, TAIL_128, TAIL_64 };

static const struct {
    uint32_t room_bytes;
    /* The values of LargeChunk and SmallChunk (tasks/tables.proto) start with the length of `data`. */
    uint32_t data_offset;
    uint32_t cost_bytes; /* an entry and its bucket */
} SIZES[ROW_BLOBS_TABLES] = {[LARGE] = {ROW_BLOBS_LARGE_BYTES, sizeof(uint32_t), 3076},
                             [SMALL] = {ROW_BLOBS_SMALL_BYTES, sizeof(uint32_t), 260},
                             [TAIL_128] = {116, 0, 132},
                             [TAIL_64] = {52, 0, 68}};

static struct table *table_of(const struct row_blobs *blobs, enum size size) {
    return size == LARGE   ? blobs->large
           : size == SMALL ? blobs->small
                           : &blobs->tails[size - TAIL_128];
}

void runtime_row_blobs_open(struct row_blobs *blobs, struct table *tails) {
    *blobs = (struct row_blobs){.tails = tails};
    for (enum size size = TAIL_128; size <= TAIL_64; size++) {
        struct table *table = table_of(blobs, size);
        runtime_table_shape(table, sizeof(uint64_t), SIZES[size].room_bytes, 0);
        runtime_table_place_nowhere(table);
        table->entries_max = RUNTIME_ENTRIES_MAX;
    }
}

void runtime_row_blobs_upgrade(struct state *state) {
    struct row_blobs_head *head = runtime_state_change(state, ROW_BLOBS_HEAD_OFFSET, sizeof *head);
    head->last_number = ROW_BLOBS_DENSE_FIRST - 1;
}

/* ---- the chunks of a blob ---- */

struct shape {
    uint64_t large_count, count;
    enum size last; /* of the last chunk, unless that is large */
};

static struct shape shape_of(struct row_blob blob) {
    const uint64_t large_count = blob.length_bytes / ROW_BLOBS_LARGE_BYTES;
    const uint64_t rest_bytes = blob.length_bytes % ROW_BLOBS_LARGE_BYTES;
    const uint64_t small_count = (rest_bytes + ROW_BLOBS_SMALL_BYTES - 1) / ROW_BLOBS_SMALL_BYTES;
    if (small_count * SIZES[SMALL].cost_bytes >= SIZES[LARGE].cost_bytes)
        return (struct shape){large_count + 1, large_count + 1, SMALL};
    const uint64_t tail_bytes = rest_bytes % ROW_BLOBS_SMALL_BYTES;
    enum size last = SMALL;
    if (blob.id >= ROW_BLOBS_DENSE_FIRST && tail_bytes > 0 &&
        tail_bytes <= SIZES[TAIL_128].room_bytes)
        last = tail_bytes <= SIZES[TAIL_64].room_bytes ? TAIL_64 : TAIL_128;
    return (struct shape){large_count, large_count + small_count, last};
}

static enum size size_at(struct shape shape, uint64_t nth) {
    return nth < shape.large_count ? LARGE : nth + 1 < shape.count ? SMALL : shape.last;
}

uint64_t runtime_row_blob_bytes(struct row_blob blob) {
    const struct shape shape = shape_of(blob);
    return shape.large_count * SIZES[LARGE].cost_bytes +
           (shape.count - shape.large_count) * SIZES[SMALL].cost_bytes -
           (SIZES[SMALL].cost_bytes - SIZES[shape.last].cost_bytes);
}

uint64_t runtime_row_blob_cost_bytes(uint64_t length_bytes) {
    return runtime_row_blob_bytes((struct row_blob){1, length_bytes});
}

/* One chunk of a blob, and the part of the value that it holds. */
struct chunk {
    struct table *table;
    enum size size;
    uint64_t number, offset;
    uint32_t length_bytes;
};

/* Advances to the next chunk, starting from a chunk of zeros. Returns false after the last one. */
static bool next_chunk(const struct row_blobs *blobs, struct row_blob blob, struct chunk *chunk) {
    chunk->offset += chunk->length_bytes;
    if (chunk->offset >= blob.length_bytes)
        return false;
    chunk->number = chunk->table == NULL ? blob.id : chunk->number + 1;
    chunk->size = size_at(shape_of(blob), chunk->number - blob.id);
    uint64_t room_bytes = SIZES[chunk->size].room_bytes;
    uint64_t left_bytes = blob.length_bytes - chunk->offset;
    chunk->table = table_of(blobs, chunk->size);
    chunk->length_bytes = (uint32_t)(left_bytes < room_bytes ? left_bytes : room_bytes);
    return true;
}

static const uint8_t *data_of(const struct chunk *chunk) {
    uint64_t place = runtime_table_find(chunk->table, &chunk->number);
    assert(place != 0);
    return runtime_state_at(chunk->table->state, place + SIZES[chunk->size].data_offset);
}

static struct row_blobs_head *head_write(const struct row_blobs *blobs) {
    return runtime_state_write(blobs->large->state, ROW_BLOBS_HEAD_OFFSET,
                               sizeof(struct row_blobs_head));
}

/* ---- garbage ---- */

/* Returns the offset of the link in a blob's first chunk, or 0 if there is no such chunk. */
static uint64_t link_offset(const struct row_blobs *blobs, struct row_blob blob) {
    struct chunk first = {0};
    uint64_t place =
        next_chunk(blobs, blob, &first) ? runtime_table_find(first.table, &blob.id) : 0;
    return place != 0 ? place + SIZES[first.size].data_offset : 0;
}

void runtime_row_blob_discard(const struct row_blobs *blobs, struct row_blob blob) {
    struct state *state = blobs->large->state;
    uint64_t offset = link_offset(blobs, blob);
    struct row_blobs_head *head =
        MUTANT(blob_garbage_not_undone)
            ? runtime_state_change(state, ROW_BLOBS_HEAD_OFFSET, sizeof *head)
            : head_write(blobs);
    assert(offset != 0);
    memcpy(runtime_state_write(state, offset, sizeof head->garbage), &head->garbage,
           sizeof head->garbage);
    head->garbage = blob;
}

/* Erases the chunks that exist, and returns their number. */
static uint64_t erase_chunks(const struct row_blobs *blobs, struct row_blob blob) {
    uint64_t count = 0;
    for (struct chunk chunk = {0}; next_chunk(blobs, blob, &chunk);)
        count += (uint64_t)runtime_table_erase(chunk.table, &chunk.number);
    return count;
}

/* Frees the first blob of the garbage list, and returns the number of its chunks. */
static uint64_t free_first(const struct row_blobs *blobs) {
    struct row_blobs_head *head = head_write(blobs);
    const struct row_blob blob = head->garbage;
    uint64_t offset = link_offset(blobs, blob);
    assert(offset != 0);
    memcpy(&head->garbage, runtime_state_at(blobs->large->state, offset), sizeof head->garbage);
    return erase_chunks(blobs, blob);
}

void runtime_row_blobs_collect(const struct row_blobs *blobs, uint64_t extra_chunks) {
    struct row_blobs_head *head = head_write(blobs);
    for (uint64_t freed = 0; head->garbage.id != 0 && freed < head->written_chunks + extra_chunks;)
        freed += free_first(blobs);
    head->written_chunks = 0;
}

bool runtime_row_blobs_free_garbage(const struct row_blobs *blobs, const struct state *state,
                                    int64_t wanted_bytes) {
    while (state->budget_left_bytes < wanted_bytes && runtime_row_blobs_have_garbage(state))
        (void)free_first(blobs);
    return state->budget_left_bytes >= wanted_bytes;
}

/* Frees at most about as much as is needed, which bounds the undo log. Returns whether the blob may be
 * written: it has room, or takes no more than was freed for it. */
static bool make_room(const struct row_blobs *blobs, int64_t cost_bytes) {
    const struct state *state = blobs->large->state;
    const int64_t before_bytes = state->budget_left_bytes;
    return runtime_row_blobs_free_garbage(
        blobs, state, before_bytes < 0 ? before_bytes + cost_bytes : cost_bytes);
}

/* ---- values ---- */

/* Adding the entry has logged its bytes, so they need not be logged again. */
static bool write_chunk(const struct chunk *chunk, const uint8_t *bytes) {
    uint64_t place = runtime_table_add_moved(chunk->table, &chunk->number, true);
    if (place == 0)
        return false;
    assert(chunk->table->entry_bytes + sizeof(uint32_t) == SIZES[chunk->size].cost_bytes);
    const uint32_t data_offset = SIZES[chunk->size].data_offset;
    uint8_t *value =
        runtime_state_change(chunk->table->state, place, data_offset + chunk->length_bytes);
    if (data_offset > 0)
        memcpy(value, &chunk->length_bytes, sizeof chunk->length_bytes);
    memcpy(value + data_offset, bytes + chunk->offset, chunk->length_bytes);
    return true;
}

uint64_t runtime_row_blob_write(const struct row_blobs *blobs, const uint8_t *bytes,
                                uint32_t length_bytes) {
    const struct state *state = blobs->large->state;
    const struct row_blob blob = {runtime_row_blobs_head(state)->last_number + 1, length_bytes};
    const struct shape shape = shape_of(blob);
    const uint64_t entries_bytes = /* freeing a chunk does not return its bucket */
        runtime_row_blob_bytes(blob) - shape.count * sizeof(uint32_t);
    if (!state->overdraws && !make_room(blobs, (int64_t)entries_bytes))
        return 0;
    for (struct chunk chunk = {0}; next_chunk(blobs, blob, &chunk);)
        if (!write_chunk(&chunk, bytes)) {
            (void)erase_chunks(blobs, blob);
            return 0;
        }
    struct row_blobs_head *head = head_write(blobs);
    head->last_number += shape.count;
    head->written_chunks += shape.count;
    return blob.id;
}

void runtime_row_blob_read(const struct row_blobs *blobs, struct row_blob blob,
                           uint8_t *ret_bytes) {
    for (struct chunk chunk = {0}; next_chunk(blobs, blob, &chunk);)
        memcpy(ret_bytes + chunk.offset, data_of(&chunk), chunk.length_bytes);
}

void runtime_row_blob_read_start(const void *blobs, struct schema_slot slot, uint32_t length_bytes,
                                 uint8_t *ret_bytes) {
    struct chunk chunk = {0};
    while (next_chunk(blobs, runtime_row_blob_of(slot), &chunk) && chunk.offset < length_bytes) {
        const uint64_t left_bytes = length_bytes - chunk.offset;
        memcpy(ret_bytes + chunk.offset, data_of(&chunk),
               left_bytes < chunk.length_bytes ? left_bytes : chunk.length_bytes);
    }
}

bool runtime_row_blob_equals(const struct row_blobs *blobs, struct row_blob blob,
                             const uint8_t *bytes) {
    for (struct chunk chunk = {0}; next_chunk(blobs, blob, &chunk);) {
        if (memcmp(bytes + chunk.offset, data_of(&chunk), chunk.length_bytes) != 0)
            return false;
        if (MUTANT(blob_compared_in_part))
            break;
    }
    return true;
}

uint64_t runtime_row_blobs_bytes(const struct row_blobs *blobs) {
    uint64_t bytes = 0;
    for (enum size size = LARGE; blobs->large != NULL && size < ROW_BLOBS_TABLES; size++)
        bytes += runtime_table_owned_bytes(table_of(blobs, size));
    return bytes;
}

/* ---- the check ---- */

/* The finalizer of SplitMix64. */
static void tally_chunk(struct row_blobs_tally *tally, enum size size, uint64_t number) {
    number = (number ^ number >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    number = (number ^ number >> 27) * UINT64_C(0x94d049bb133111eb);
    tally->counts[size]++;
    tally->hashes[size] += number ^ number >> 31;
}

void runtime_row_blobs_tally(struct row_blobs_tally *tally, struct row_blob blob) {
    const struct shape shape = shape_of(blob);
    for (uint64_t i = 0; i < shape.count; i++)
        tally_chunk(tally, size_at(shape, i), blob.id + i);
}

static const char *tally_garbage(const struct state *state, const struct row_blobs *blobs,
                                 const struct row_blobs_tally *all, struct row_blobs_tally *tally) {
    for (struct row_blob blob = runtime_row_blobs_head(state)->garbage; blob.id != 0;) {
        bool possible = blobs->large != NULL && blob.length_bytes <= SCHEMA_VALUE_MAX_BYTES;
        uint64_t offset = possible ? link_offset(blobs, blob) : 0;
        if (offset == 0)
            return "blobs: the garbage list refers to a missing chunk";
        runtime_row_blobs_tally(tally, blob);
        for (enum size size = LARGE; size < ROW_BLOBS_TABLES; size++)
            if (tally->counts[size] > all->counts[size])
                return "blobs: a chunk is missing, or is both owned and garbage, or is garbage "
                       "twice";
        memcpy(&blob, runtime_state_at(state, offset), sizeof blob);
    }
    return NULL;
}

const char *runtime_row_blobs_check(const struct state *state, const struct row_blobs *blobs,
                                    struct row_blobs_tally owned) {
    struct row_blobs_tally all = {{0}, {0}};
    for (enum size size = LARGE; size < ROW_BLOBS_TABLES; size++) {
        const struct table *table = table_of(blobs, size);
        for (uint32_t i = 0; table != NULL && i < runtime_table_count(table); i++) {
            uint64_t number;
            memcpy(&number, runtime_table_at(table, i), sizeof number);
            if (number == 0 || number > runtime_row_blobs_head(state)->last_number)
                return "blobs: a chunk has a number that was never assigned";
            tally_chunk(&all, size, number);
        }
    }
    if (blobs->large == NULL && runtime_row_blobs_head(state)->written_chunks != 0)
        return "blobs: chunks were written, but they have no tables";
    const char *broken = tally_garbage(state, blobs, &all, &owned);
    if (broken == NULL && memcmp(&owned, &all, sizeof all) != 0)
        broken = "blobs: a chunk has no owner, or several, or is missing";
    return broken;
}
