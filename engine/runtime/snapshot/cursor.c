#include "runtime/snapshot/cursor.h"

#include <stdlib.h>
#include <string.h>

#include <maroon/error.h>

#include "runtime/state/state.h"

#define LANE_ENTRIES 256
#define VERIFY_LOOKS_MAX 16384 /* pages that one call of verify may skip */
#define NO_PAGE UINT64_MAX

static_assert(SNAPSHOT_PAGE_BYTES == STATE_PAGE_BYTES, "a record holds a page of the state");

/* One file's part in the merge. */
struct lane {
    struct snapshot_page page; /* its next entry; number is NO_PAGE at the end */
    uint64_t next_entry, least_number;
    uint32_t next_record, buffer_at, buffer_count;
    struct snapshot_entry buffer[LANE_ENTRIES];
};

/* The group of siblings that one level of the hash tree is collecting. */
struct tree_level {
    uint64_t node_count, group;
    bool is_used;
    struct wire_hash nodes[STATE_TREE_FANOUT];
};

struct snapshot_cursor {
    struct snapshot_chain *chain;
    uint32_t file_count, level_count;
    uint64_t delta_number; /* the least next page of all deltas */
    uint64_t page_count;   /* returned so far */
    bool is_finished;
    struct tree_level levels[STATE_TREE_LEVELS_MAX];
    enum { STREAM_HEAD, STREAM_PAGES, STREAM_TAIL, STREAM_END } stream;
    const uint8_t *unread;
    size_t unread_bytes;
    uint8_t records[SNAPSHOT_BATCH_PAGES * SNAPSHOT_RECORD_BYTES];
    struct lane lanes[];
};

static const struct snapshot_file *tip(const struct snapshot_cursor *cursor) {
    return &cursor->chain->files[cursor->file_count - 1];
}

/* ---- the state hash of ascending leaves, as in runtime/state/state.c ---- */

static void tree_shape(struct snapshot_cursor *cursor) {
    uint64_t count = tip(cursor)->head.region_bytes / SNAPSHOT_PAGE_BYTES;
    cursor->levels[cursor->level_count++].node_count = count;
    do {
        count = (count + STATE_TREE_FANOUT - 1) / STATE_TREE_FANOUT;
        cursor->levels[cursor->level_count++].node_count = count;
    } while (count > 1);
}

static struct wire_hash tree_fold(struct tree_level *level) {
    const uint64_t left = level->node_count - level->group * STATE_TREE_FANOUT;
    const struct wire_hash hash = wire_hash_blake2b(
        level->nodes, (left < STATE_TREE_FANOUT ? left : STATE_TREE_FANOUT) * sizeof hash);
    memset(level->nodes, 0, sizeof level->nodes);
    level->is_used = false;
    return hash;
}

/* A node that starts a new group completes the previous group, whose hash moves up. */
static void tree_put(struct tree_level *level, uint64_t index, struct wire_hash hash) {
    for (bool carries = true; carries; level++) {
        const uint64_t previous_group = level->group;
        carries = level->is_used && previous_group != index / STATE_TREE_FANOUT;
        const struct wire_hash carry = carries ? tree_fold(level) : hash;
        level->nodes[index % STATE_TREE_FANOUT] = hash;
        level->group = index / STATE_TREE_FANOUT;
        level->is_used = true;
        index = previous_group;
        hash = carry;
    }
}

static int finish(struct snapshot_cursor *cursor) {
    struct tree_level *root = &cursor->levels[cursor->level_count - 1];
    for (struct tree_level *level = cursor->levels; level < root; level++)
        if (level->is_used)
            tree_put(level + 1, level->group, tree_fold(level));
    const struct wire_hash hash =
        wire_hash_blake2b_pair(&root->nodes[0], sizeof root->nodes[0],
                               &cursor->levels[0].node_count, sizeof cursor->levels[0].node_count);
    if (cursor->page_count != tip(cursor)->tail.page_count ||
        memcmp(&hash, &tip(cursor)->tail.state_hash, sizeof hash) != 0)
        return snapshot_chain_blame(cursor->chain, cursor->file_count - 1);
    cursor->is_finished = true;
    return 0;
}

/* ---- lanes ---- */

static void describe_records(const uint8_t *records, uint32_t count,
                             struct snapshot_entry *ret_entries) {
    const void *inputs[SNAPSHOT_BATCH_PAGES] = {NULL};
    struct wire_hash hashes[SNAPSHOT_BATCH_PAGES];
    for (uint32_t i = 0; i < count; i++)
        inputs[i] = records + i * SNAPSHOT_RECORD_BYTES + sizeof(uint64_t);
    wire_hash_blake2b_many(inputs, SNAPSHOT_PAGE_BYTES, count, hashes);
    for (uint32_t i = 0; i < count; i++) {
        memcpy(&ret_entries[i].page, records + i * SNAPSHOT_RECORD_BYTES, sizeof(uint64_t));
        ret_entries[i].hash = hashes[i];
    }
}

/* The entries of a plain file are computed from its records. */
static int lane_fill(struct snapshot_cursor *cursor, uint32_t file) {
    struct snapshot_chain *chain = cursor->chain;
    struct lane *lane = &cursor->lanes[file];
    const struct snapshot_footer *footer = &chain->files[file].footer;
    const uint64_t left = footer->entry_count - lane->next_entry;
    const uint32_t most = chain->is_indexed ? LANE_ENTRIES : SNAPSHOT_BATCH_PAGES;
    lane->buffer_at = 0;
    lane->buffer_count = left < most ? (uint32_t)left : most;
    if (chain->is_indexed)
        return snapshot_chain_read(chain, file,
                                   snapshot_stream_bytes(footer->record_count) +
                                       lane->next_entry * sizeof lane->buffer[0],
                                   lane->buffer, lane->buffer_count * sizeof lane->buffer[0]);
    const int error =
        snapshot_chain_read(chain, file, snapshot_record_at(lane->next_entry), cursor->records,
                            lane->buffer_count * SNAPSHOT_RECORD_BYTES);
    if (!error)
        describe_records(cursor->records, lane->buffer_count, lane->buffer);
    return error;
}

static int lane_advance(struct snapshot_cursor *cursor, uint32_t file) {
    struct lane *lane = &cursor->lanes[file];
    const struct snapshot_footer *footer = &cursor->chain->files[file].footer;
    if (lane->next_entry == footer->entry_count) {
        lane->page.number = NO_PAGE;
        return lane->next_record == footer->record_count
                   ? 0
                   : snapshot_chain_blame(cursor->chain, file);
    }
    const int error = lane->buffer_at == lane->buffer_count ? lane_fill(cursor, file) : 0;
    if (error)
        return error;
    const struct snapshot_entry *entry = &lane->buffer[lane->buffer_at++];
    lane->page = (struct snapshot_page){entry->page, entry->hash, file, lane->next_record};
    lane->next_entry++;
    lane->next_record += !snapshot_hash_is_zero(&entry->hash);
    if (entry->page < lane->least_number || entry->page >= cursor->levels[0].node_count ||
        lane->next_record > footer->record_count)
        return snapshot_chain_blame(cursor->chain, file);
    lane->least_number = entry->page + 1;
    return 0;
}

static void find_delta_number(struct snapshot_cursor *cursor) {
    cursor->delta_number = NO_PAGE;
    for (uint32_t file = 1; file < cursor->file_count; file++)
        if (cursor->lanes[file].page.number < cursor->delta_number)
            cursor->delta_number = cursor->lanes[file].page.number;
}

int snapshot_cursor_open(struct snapshot_chain *chain, uint32_t file_count,
                         struct snapshot_cursor **ret_cursor) {
    assert(file_count >= 1 && file_count <= chain->file_count);
    if (!chain->is_indexed && !snapshot_file_is_framed(&chain->files[0], false))
        return snapshot_chain_blame(chain, 0);
    struct snapshot_cursor *cursor = calloc(1, sizeof *cursor + file_count * sizeof(struct lane));
    if (!cursor)
        return MRN_ERR_NO_MEMORY;
    cursor->chain = snapshot_chain_retain(chain);
    cursor->file_count = file_count;
    tree_shape(cursor);
    int error = 0;
    for (uint32_t file = 0; !error && file < file_count; file++)
        error = lane_advance(cursor, file);
    find_delta_number(cursor);
    if (error)
        snapshot_cursor_close(cursor);
    else
        *ret_cursor = cursor;
    return error;
}

void snapshot_cursor_close(struct snapshot_cursor *cursor) {
    if (cursor)
        snapshot_chain_release(cursor->chain);
    free(cursor);
}

int snapshot_cursor_next(struct snapshot_cursor *cursor, struct snapshot_page *ret_page) {
    do {
        const bool in_delta = cursor->delta_number <= cursor->lanes[0].page.number;
        const uint64_t number = in_delta ? cursor->delta_number : cursor->lanes[0].page.number;
        if (number == NO_PAGE)
            return cursor->is_finished ? 0 : finish(cursor);
        for (uint32_t file = 0; file < (in_delta ? cursor->file_count : 1); file++) {
            if (cursor->lanes[file].page.number != number)
                continue;
            *ret_page = cursor->lanes[file].page;
            const int error = lane_advance(cursor, file);
            if (error)
                return error;
        }
        if (in_delta)
            find_delta_number(cursor);
    } while (snapshot_hash_is_zero(&ret_page->hash));
    tree_put(cursor->levels, ret_page->number, ret_page->hash);
    cursor->page_count++;
    return 1;
}

/* ---- pages ---- */

int snapshot_cursor_load(struct snapshot_cursor *cursor, const struct snapshot_page *pages,
                         uint32_t count, const uint8_t **ret_records) {
    struct snapshot_entry found[SNAPSHOT_BATCH_PAGES];
    assert(count <= SNAPSHOT_BATCH_PAGES);
    for (uint32_t first = 0, end = 0; first < count; first = end) {
        while (end < count && pages[end].file == pages[first].file &&
               pages[end].record == pages[first].record + (end - first))
            end++;
        const int error = snapshot_chain_read(
            cursor->chain, pages[first].file, snapshot_record_at(pages[first].record),
            cursor->records + first * SNAPSHOT_RECORD_BYTES, (end - first) * SNAPSHOT_RECORD_BYTES);
        if (error)
            return error;
    }
    *ret_records = cursor->records;
    if (!cursor->chain->is_indexed) /* its hashes were just computed from these records */
        return 0;
    describe_records(cursor->records, count, found);
    for (uint32_t i = 0; i < count; i++)
        if (found[i].page != pages[i].number ||
            memcmp(&found[i].hash, &pages[i].hash, sizeof found[i].hash) != 0)
            return snapshot_chain_blame(cursor->chain, pages[i].file);
    return 0;
}

/* Leaves the batch in `unread`, for the stream. */
int snapshot_cursor_verify(struct snapshot_cursor *cursor, uint32_t first_file) {
    struct snapshot_page pages[SNAPSHOT_BATCH_PAGES] = {0};
    uint32_t count = 0;
    int more = 1;
    for (uint32_t looks = 0; more > 0 && count < SNAPSHOT_BATCH_PAGES && looks < VERIFY_LOOKS_MAX;
         looks++) {
        more = snapshot_cursor_next(cursor, &pages[count]);
        count += more > 0 && pages[count].file >= first_file;
    }
    const int error = more < 0 ? more : snapshot_cursor_load(cursor, pages, count, &cursor->unread);
    cursor->unread_bytes = error ? 0 : count * SNAPSHOT_RECORD_BYTES;
    return error ? error : more;
}

static int stream_fill(struct snapshot_cursor *cursor) {
    const uint64_t end_mark = SNAPSHOT_PAGE_END;
    int more = 0;
    switch (cursor->stream) {
    case STREAM_HEAD:
        cursor->unread = (const uint8_t *)&tip(cursor)->head;
        cursor->unread_bytes = sizeof(struct snapshot_head);
        cursor->stream = STREAM_PAGES;
        break;
    case STREAM_PAGES:
        more = snapshot_cursor_verify(cursor, 0);
        cursor->stream = more ? STREAM_PAGES : STREAM_TAIL;
        break;
    case STREAM_TAIL:
        memcpy(cursor->records, &end_mark, sizeof end_mark);
        memcpy(cursor->records + sizeof end_mark, &tip(cursor)->tail, sizeof(struct snapshot_tail));
        cursor->unread = cursor->records;
        cursor->unread_bytes = sizeof end_mark + sizeof(struct snapshot_tail);
        cursor->stream = STREAM_END;
        break;
    case STREAM_END: break;
    }
    return more < 0 ? more : 0;
}

int64_t snapshot_cursor_read(struct snapshot_cursor *cursor, void *bytes, size_t room_bytes) {
    while (!cursor->unread_bytes && cursor->stream != STREAM_END) {
        const int error = stream_fill(cursor);
        if (error)
            return error;
    }
    const size_t count = cursor->unread_bytes < room_bytes ? cursor->unread_bytes : room_bytes;
    memcpy(bytes, cursor->unread, count);
    cursor->unread += count;
    cursor->unread_bytes -= count;
    return (int64_t)count;
}

int snapshot_path_verify(const char *path) {
    char culprit[SNAPSHOT_PATH_BYTES];
    struct snapshot_chain *chain = NULL;
    struct snapshot_cursor *cursor = NULL;
    int result = snapshot_chain_open(path, &chain, culprit);
    if (!result)
        result = snapshot_cursor_open(chain, chain->file_count, &cursor);
    for (bool has_more = cursor != NULL; has_more; has_more = result > 0)
        result = snapshot_cursor_verify(cursor, 0);
    snapshot_cursor_close(cursor);
    snapshot_chain_release(chain);
    return result;
}
