#include "runtime/tasks/archive.h"

#include <stdlib.h>
#include <string.h>

#include "runtime/exec/admission.h"
#include "runtime/exec/module.h"
#include "runtime/observer.h"
#include "runtime/stored_archive.h"

/* Each block of a stream is a byte string of 16 pieces, whose owner is the table's id above the block's number. */
#define BLOCK_BYTES (16 * sizeof(((struct maroon_piece *)0)->data))
#define BLOCK_NUMBER_BITS 40
#define TRANSACTION_BYTES (UINT64_C(256) << 10) /* written or freed at once */

struct entry_head { /* the row follows */
    uint64_t seq;
    uint32_t time_s, length_bytes;
};

/* ---- records: each is the piece of the kind PIECE_ARCHIVE whose owner is its index ---- */

struct change {
    struct runtime *runtime;
    uint32_t index;
    struct stored_archive archive;
    const uint8_t *bytes; /* to append */
    uint64_t length_bytes;
};

static uint32_t archive_count(const struct runtime *runtime) {
    return runtime->deployment != NULL ? runtime_archives_head(runtime)->count : 0;
}

static struct stored_archive archive_at(const struct runtime *runtime, uint32_t index) {
    struct stored_archive archive;
    pieces_read(runtime, index, PIECE_ARCHIVE, 0, &archive, sizeof archive);
    return archive;
}

/* Returns archive_count if the table has never had an archive. */
static uint32_t find(const struct runtime *runtime, uint32_t lasting_id) {
    uint32_t index = 0;
    while (index < archive_count(runtime) && archive_at(runtime, index).lasting_id != lasting_id)
        index++;
    return index;
}

static struct change change_of(struct runtime *runtime, uint32_t index) {
    return (struct change){runtime, index, archive_at(runtime, index), NULL, 0};
}

/* A record without an owner has the length that it had at level 10. */
static void store(void *user) {
    const struct change *change = user;
    const uint32_t length_bytes = change->archive.owner != 0
                                      ? sizeof change->archive
                                      : offsetof(struct stored_archive, owner);
    pieces_write(change->index, PIECE_ARCHIVE, 0, &change->archive, length_bytes);
}

bool stored_archive_of(const struct runtime *runtime, uint32_t lasting_id,
                       struct stored_archive *ret_archive) {
    const uint32_t index = find(runtime, lasting_id);
    if (index == archive_count(runtime))
        return false;
    *ret_archive = archive_at(runtime, index);
    return ret_archive->is_active != 0;
}

static bool has_entries(const struct stored_archive *archive) {
    return archive->last_seq > archive->confirmed_seq;
}

/* ---- streams ---- */

static uint64_t block_owner(const struct stored_archive *archive, uint64_t offset_bytes) {
    return (uint64_t)archive->lasting_id << BLOCK_NUMBER_BITS | offset_bytes / BLOCK_BYTES;
}

/* Returns how much of the range is in its first block. */
static uint32_t in_block(uint64_t offset_bytes, uint64_t length_bytes) {
    const uint64_t left_bytes = BLOCK_BYTES - offset_bytes % BLOCK_BYTES;
    return (uint32_t)(length_bytes < left_bytes ? length_bytes : left_bytes);
}

static void stream_read(const struct runtime *runtime, const struct stored_archive *archive,
                        uint64_t offset_bytes, void *ret_bytes, uint64_t length_bytes) {
    for (uint64_t done_bytes = 0, part_bytes; done_bytes < length_bytes; done_bytes += part_bytes) {
        const uint64_t at_bytes = offset_bytes + done_bytes;
        part_bytes = in_block(at_bytes, length_bytes - done_bytes);
        pieces_read(runtime, block_owner(archive, at_bytes), PIECE_ARCHIVE_BLOCK,
                    (uint32_t)(at_bytes % BLOCK_BYTES), (uint8_t *)ret_bytes + done_bytes,
                    (uint32_t)part_bytes);
    }
}

static struct entry_head head_at(const struct runtime *runtime,
                                 const struct stored_archive *archive, uint64_t offset_bytes) {
    struct entry_head head;
    stream_read(runtime, archive, offset_bytes, &head, sizeof head);
    return head;
}

static void append_part(void *user) {
    struct change *change = user;
    struct stored_archive *archive = &change->archive;
    const uint64_t limit_bytes = archive->end_bytes + TRANSACTION_BYTES;
    while (change->length_bytes > 0 && archive->end_bytes < limit_bytes) {
        const uint32_t part_bytes = in_block(archive->end_bytes, change->length_bytes);
        pieces_write(block_owner(archive, archive->end_bytes), PIECE_ARCHIVE_BLOCK,
                     (uint32_t)(archive->end_bytes % BLOCK_BYTES), change->bytes, part_bytes);
        change->bytes += part_bytes;
        change->length_bytes -= part_bytes;
        archive->end_bytes += part_bytes;
    }
    store(change);
}

/* A row can be larger than what one transaction may write. */
static void append(struct change *change, const void *bytes, uint64_t length_bytes) {
    change->bytes = bytes;
    change->length_bytes = length_bytes;
    while (change->length_bytes > 0 && !change->runtime->state.failed)
        tasks_transact(change->runtime, append_part, change);
}

bool stored_archive_visit(const struct runtime *runtime, const struct stored_archive *archive,
                          stored_archive_callback *callback, void *user) {
    for (uint64_t at_bytes = archive->first_bytes; at_bytes < archive->end_bytes;) {
        const struct entry_head head = head_at(runtime, archive, at_bytes);
        at_bytes += sizeof head + head.length_bytes;
        if (head.seq <= archive->confirmed_seq)
            continue;
        uint8_t *row = malloc(head.length_bytes + 1);
        if (row == NULL)
            return false;
        stream_read(runtime, archive, at_bytes - head.length_bytes, row, head.length_bytes);
        callback(user, head.seq, row, head.length_bytes);
        free(row);
    }
    return true;
}

/* ---- expiry ---- */

/* A prune could give an entry's field numbers another meaning. */
static bool has_fields_to_prune(const struct row_table *table) {
    return table->to_code != NULL;
}

/* A full state still takes some entries, or expiry could never make room. */
bool tasks_archive_is_stalled(const struct runtime *runtime, const struct row_table *table) {
    struct stored_archive archive;
    if (!table->code->archives || !stored_archive_of(runtime, table->lasting, &archive))
        return false;
    if (runtime_versions_head(runtime)->pruning != 0 && has_fields_to_prune(table))
        return true;
    return runtime->state.budget_left_bytes < 0 &&
           archive.end_bytes - archive.first_bytes > (uint64_t)runtime_state_headroom(runtime) / 4;
}

size_t tasks_archive_add(struct runtime *runtime, const struct row_table *table, const void *key,
                         struct stored_buffer *buffer) {
    const uint32_t index = table->code->archives ? find(runtime, table->lasting) : UINT32_MAX;
    if (index >= archive_count(runtime)) /* as below level 10, and in `maroonctl app test` */
        return 0;

    const struct stored_table stored = {.runtime = runtime, .stored = table->schema, .rows = table};
    uint64_t row[STORED_ROW_WORDS];
    size_t length_bytes;
    const uint8_t *bytes =
        stored_encode(&stored, stored_find(&stored, key, row), buffer, &length_bytes);
    if (bytes == NULL) {
        runtime->state.failed = true;
        return 0;
    }

    struct change change = change_of(runtime, index);
    const struct entry_head head = {region(runtime)->exec_seq + 1,
                                    (uint32_t)(region(runtime)->logical_time_us / 1000000),
                                    (uint32_t)length_bytes};
    change.archive.last_seq = head.seq;
    append(&change, &head, sizeof head);
    append(&change, bytes, length_bytes);
    if (runtime->observer != NULL && runtime->observer->archived != NULL)
        runtime->observer->archived(runtime->observer->user, table->lasting, bytes, length_bytes);
    return length_bytes;
}

/* ---- confirming and freeing ---- */

static void confirm(struct change *change, uint64_t seq) {
    if (seq > change->archive.confirmed_seq)
        change->archive.confirmed_seq = seq;
    tasks_transact(change->runtime, store, change);
    runtime_archives_head_change(change->runtime)->has_garbage = 1;
}

void tasks_archive_confirm(struct runtime *runtime, const struct wire_order_owned_archive *order) {
    for (uint32_t i = 0; i < archive_count(runtime); i++) {
        struct change change = change_of(runtime, i);
        if (change.archive.id != order->archive.id ||
            order->archive.seq > region(runtime)->exec_seq)
            continue;
        if (change.archive.owner == 0 || order->takes_over)
            change.archive.owner = order->owner;
        if (change.archive.owner == order->owner)
            confirm(&change, order->archive.seq);
    }
}

struct block_range {
    const struct stored_archive *archive;
    uint64_t from_bytes, end_bytes; /* the first is the start of a block */
};

static void free_part(void *user) {
    struct block_range *range = user;
    const uint64_t limit_bytes = range->from_bytes + TRANSACTION_BYTES;
    while (range->from_bytes < range->end_bytes && range->from_bytes < limit_bytes) {
        const uint32_t part_bytes =
            in_block(range->from_bytes, range->end_bytes - range->from_bytes);
        pieces_cut(block_owner(range->archive, range->from_bytes), PIECE_ARCHIVE_BLOCK, part_bytes,
                   0);
        range->from_bytes += part_bytes;
    }
}

static uint64_t block_start(uint64_t offset_bytes) {
    return offset_bytes / BLOCK_BYTES * BLOCK_BYTES;
}

/* Returns whether garbage remains. An empty stream starts again at 0, so it frees its last block too. */
static bool trim(struct change *change) {
    struct runtime *runtime = change->runtime;
    struct stored_archive *archive = &change->archive;
    struct block_range range = {archive, block_start(archive->first_bytes), 0};
    const uint64_t limit_bytes = archive->first_bytes + TRANSACTION_BYTES;
    while (archive->first_bytes < archive->end_bytes && archive->first_bytes < limit_bytes) {
        const struct entry_head head = head_at(runtime, archive, archive->first_bytes);
        if (head.seq > archive->confirmed_seq)
            break;
        archive->first_bytes += sizeof head + head.length_bytes;
    }

    const bool is_empty = archive->first_bytes == archive->end_bytes;
    range.end_bytes = is_empty ? archive->end_bytes : block_start(archive->first_bytes);
    while (range.from_bytes < range.end_bytes && !runtime->state.failed)
        tasks_transact(runtime, free_part, &range);
    if (is_empty)
        archive->first_bytes = archive->end_bytes = 0;
    tasks_transact(runtime, store, change);
    return archive->first_bytes >= limit_bytes;
}

void tasks_archives_trim(struct runtime *runtime) {
    bool has_garbage = false;
    for (uint32_t i = 0; i < archive_count(runtime); i++) {
        struct change change = change_of(runtime, i);
        has_garbage |= trim(&change);
    }
    runtime_archives_head_change(runtime)->has_garbage = has_garbage;
}

/* ---- deploying ---- */

static bool is_declared(const struct deployment *deployment, uint32_t lasting_id) {
    for (uint32_t a = 0; a < CATALOGUE_SYSTEM; a++) {
        const struct row_application *rows = &deployment->applications[a].rows;
        for (const struct row_table *t = rows->tables; t < rows->tables + rows->table_count; t++)
            if (t->lasting == lasting_id && t->code != NULL && t->code->archives)
                return true;
    }
    return false;
}

/* The id depends on the hash of this epoch, and so on the whole history. An archive that starts again gets
 * another, which tells a sink that rows may have expired without an entry. */
static void start(struct runtime *runtime, uint32_t lasting_id) {
    struct change change = {.runtime = runtime, .index = find(runtime, lasting_id)};
    const bool is_new = change.index == archive_count(runtime);
    if (!is_new)
        change.archive = archive_at(runtime, change.index);
    if (change.archive.is_active)
        return;
    change.archive.id = (runtime->deployment->step->salt + lasting_id) & INT64_MAX;
    change.archive.confirmed_seq = region(runtime)->exec_seq;
    change.archive.lasting_id = lasting_id;
    change.archive.is_active = 1;
    change.archive.owner = 0;
    if (tasks_try(runtime, store, &change) && is_new)
        runtime_archives_head_change(runtime)->count++;
}

void tasks_archives_fit(struct runtime *runtime) {
    const struct deployment *deployment = runtime->deployment;
    if (deployment == NULL || !runtime_has(runtime, FEATURE_ARCHIVES))
        return;
    for (uint32_t i = 0; i < archive_count(runtime); i++) {
        struct change change = change_of(runtime, i);
        if (!change.archive.is_active || is_declared(deployment, change.archive.lasting_id))
            continue;
        change.archive.is_active = 0;
        confirm(&change, change.archive.last_seq);
    }
    for (uint32_t a = 0; a < CATALOGUE_SYSTEM; a++) {
        const struct row_application *rows = &deployment->applications[a].rows;
        for (const struct row_table *t = rows->tables; t < rows->tables + rows->table_count; t++)
            if (t->code != NULL && t->code->archives)
                start(runtime, t->lasting);
    }
}

bool tasks_archives_refuse(const struct runtime *runtime, uint32_t application, bool is_prune,
                           struct runtime_order_outcome *outcome) {
    const struct row_application *rows = &runtime->deployment->applications[application].rows;
    for (const struct row_table *t = rows->tables; t < rows->tables + rows->table_count; t++) {
        struct stored_archive archive;
        if (!stored_archive_of(runtime, t->lasting, &archive) || !has_entries(&archive) ||
            (is_prune && !has_fields_to_prune(t)))
            continue;
        runtime_order_refuse(outcome, MRN_CODE_FAILED_PRECONDITION,
                             "expired rows of %.64s wait for maroon-sink: let it catch up, with "
                             "`maroonctl task pause --all` if rows keep expiring, or discard them "
                             "by deploying without `archive`",
                             schema_table_name(rows->schema, t->code));
        return true;
    }
    return false;
}

/* ---- reporting ---- */

void tasks_archives_facts(const struct runtime *runtime, struct runtime_calls_facts *facts) {
    const uint64_t now_s = region(runtime)->logical_time_us / 1000000;
    for (uint32_t i = 0; i < archive_count(runtime); i++) {
        const struct stored_archive archive = archive_at(runtime, i);
        facts->archive_bytes += archive.end_bytes - archive.first_bytes;
        if (!has_entries(&archive))
            continue;
        const uint64_t time_s = head_at(runtime, &archive, archive.first_bytes).time_s;
        if (now_s > time_s + facts->archive_age_s)
            facts->archive_age_s = now_s - time_s;
    }
}

uint64_t tasks_archives_pieces(const struct runtime *runtime) {
    const uint64_t piece_bytes = sizeof(((struct maroon_piece *)0)->data);
    uint64_t pieces = archive_count(runtime);
    for (uint32_t i = 0; i < archive_count(runtime); i++) {
        const struct stored_archive archive = archive_at(runtime, i);
        const uint64_t length_bytes = archive.end_bytes - block_start(archive.first_bytes);
        pieces += (length_bytes + piece_bytes - 1) / piece_bytes;
    }
    return pieces;
}
