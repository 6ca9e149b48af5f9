#include "tests/sim/storage/inventory.h"

#include <inttypes.h>
#include <stdlib.h>

#include "dataplane/journal/journal_format.h"
#include "dataplane/stages/storage_state.h"

#define SEGMENT_BLOCKS (SIM_SEGMENT_BYTES / JOURNAL_BLOCK_BYTES)

static uint64_t key_of(const struct wire_hash *hash) {
    uint64_t key;
    memcpy(&key, hash->bytes, sizeof key);
    return key;
}

/* NULL: the block cannot be read. */
static const void *block_of(const struct sim_file *file, uint64_t index) {
    size_t at = index * JOURNAL_BLOCK_BYTES;
    return file && at + JOURNAL_BLOCK_BYTES <= file->stable_bytes &&
                   sim_file_is_readable(file, at, JOURNAL_BLOCK_BYTES)
               ? file->stable + at
               : NULL;
}

/* ---- records ---- */

static void note_promise(struct sim_inventory *inventory, const void *bytes, size_t length_bytes) {
    const struct storage_promise *promise = bytes;
    if (length_bytes == sizeof *promise && promise->serial > inventory->promise_serial)
        inventory->promise_serial = promise->serial;
}

static void note_record(struct sim *sim, struct sim_inventory *inventory,
                        const struct journal_record *record) {
    const uint8_t *bytes = (const uint8_t *)(record + 1);
    struct sim_copy copy = {.is_epoch = record->kind == JOURNAL_EPOCH,
                            .file = inventory->last_file,
                            .block = inventory->last_block};
    const uint32_t rest_bytes = record->length_bytes - (uint32_t)sizeof copy.number;
    if (record->kind == JOURNAL_PROMISE) {
        note_promise(inventory, bytes, record->length_bytes);
        inventory->promise = copy;
    }
    if (copy.is_epoch) {
        struct wire_hash hash = wire_hash_blake2b(bytes + sizeof copy.number, rest_bytes);
        copy.key = key_of(&hash);
        copy.number = ((const struct wire_epoch_head *)(bytes + sizeof copy.number))->seq;
    } else if (record->kind == JOURNAL_BODY) {
        memcpy(&copy.number, bytes, sizeof copy.number);
        struct wire_digest digest =
            wire_digest_body(&sim->body_key, copy.number, bytes + sizeof copy.number, rest_bytes);
        copy.key = digest.low ^ digest.high;
    } else {
        return;
    }
    if (inventory->count % 256 == 0 &&
        !(inventory->copies = realloc(inventory->copies, (inventory->count + 256) * sizeof copy)))
        abort();
    inventory->copies[inventory->count++] = copy;
    *sim_map_put(&inventory->keys, copy.key) = 1;
}

/* A block's last record may continue in the next block. `pending` has its beginning. */
struct pending {
    size_t count;
    uint8_t bytes[SIM_SEGMENT_BYTES];
};

static void note_block(struct sim *sim, struct sim_inventory *inventory,
                       const struct journal_block *block, struct pending *pending) {
    size_t from = pending->count && block->first_offset ? 0 : block->first_offset, at = 0;
    pending->count = block->first_offset ? pending->count : 0;
    memcpy(pending->bytes + pending->count, block->payload + from, block->used_bytes - from);
    pending->count += block->used_bytes - from;
    while (at < pending->count) {
        const struct journal_record *record = (const void *)(pending->bytes + at);
        if (at + sizeof *record + record->length_bytes > pending->count)
            break;
        note_record(sim, inventory, record);
        at += sizeof *record + record->length_bytes;
    }
    memmove(pending->bytes, pending->bytes + at, pending->count -= at);
}

/* ---- files ---- */

static bool looks_unwritten(const struct journal_block *block, uint64_t incarnation,
                            uint64_t segment, uint64_t index) {
    static const struct journal_block zeros;
    while (block && segment--)
        if (journal_block_good(block, incarnation, segment, index))
            return true;
    return block && !memcmp(block, &zeros, sizeof zeros);
}

static void note_segments(struct sim *sim, struct sim_node *node, uint64_t incarnation,
                          uint64_t listed_end, struct sim_inventory *inventory) {
    const struct sim_disk *disk = &node->storage->disk;
    struct pending pending;
    uint32_t generation = 0;
    uint64_t first = UINT64_MAX, last = 0, segment;
    bool has_ended = false; /* a block that was intact follows the last that is */
    for (uint32_t i = 0; i < disk->cached.count; i++)
        if (sscanf(disk->cached.at[i].path, "journal/segment-%" SCNx64, &segment) == 1) {
            first = segment < first ? segment : first;
            last = segment > last ? segment : last;
        }
    first = first < node->storage->segment_begin ? node->storage->segment_begin : first;
    for (segment = first; segment <= last; segment++) {
        char path[SIM_PATH_BYTES];
        snprintf(path, sizeof path, "journal/segment-%016" PRIx64, segment);
        struct sim_file *file = sim_disk_find(disk, path);
        pending.count = 0;
        for (uint32_t index = 1; index < SEGMENT_BLOCKS; index++) {
            const struct journal_block *block = block_of(file, index);
            bool is_good = block && journal_block_good(block, incarnation, segment, index);
            bool is_stale = is_good && block->generation < generation; /* of a tail that was cut */
            if (is_good && !is_stale) {
                generation = block->generation;
                inventory->last_file = file;
                inventory->last_block = index;
                note_block(sim, inventory, block, &pending);
                inventory->ends_with_mark = !block->used_bytes;
                file->seen_intact |= 1u << index;
                if (segment >= node->storage->segment_end)
                    node->storage->segment_end = segment + 1;
                inventory->hides_loss = inventory->is_cut_short = has_ended = false;
                continue;
            }
            pending.count = 0;
            if (has_ended || (file && !(file->seen_intact >> index & 1)))
                continue;
            if (file && file->failures_left && (index + 1) * sizeof *block <= file->stable_bytes)
                block =
                    (const struct journal_block *)file->stable + index; /* the error will pass */
            has_ended =
                is_stale || !block || !journal_block_good(block, incarnation, segment, index);
            inventory->hides_loss = is_stale || looks_unwritten(block, incarnation, segment, index);
            inventory->is_cut_short = file && index * sizeof *block >= file->stable_bytes;
        }
    }
    inventory->hides_loss |=
        last + 1 < node->storage->segment_end && listed_end < node->storage->segment_end;
}

void sim_inventory_take(struct sim *sim, struct sim_node *node, struct sim_inventory *inventory) {
    static const char *const paths[] = {"journal/store", "journal/promise"};
    uint64_t incarnation = 0, listed_end = 0;
    *inventory = (struct sim_inventory){.snapshot_seq = sim_snapshots_intact_seq(node)};
    sim_map_init(&inventory->keys);
    for (uint32_t i = 0; i < 2 * JOURNAL_STORE_SLOTS; i++) {
        const struct journal_store_slot *slot =
            block_of(sim_disk_find(&node->storage->disk, paths[i / 2]), i % 2);
        if (!slot || !journal_store_intact(slot) || !journal_store_repairs(slot) ||
            slot->is_promise != i / 2)
            continue;
        incarnation = slot->identity.incarnation;
        inventory->slot_count++;
        if (slot->segment_begin > node->storage->segment_begin)
            node->storage->segment_begin = slot->segment_begin;
        listed_end = slot->segment_end > listed_end ? slot->segment_end : listed_end;
        note_promise(inventory, slot->promise.bytes, slot->promise.length_bytes);
    }
    if (incarnation)
        note_segments(sim, node, incarnation, listed_end, inventory);
}

void sim_inventory_free(struct sim_inventory *inventory) {
    sim_map_free(&inventory->keys);
    free(inventory->copies);
}

/* ---- several disks ---- */

static uint64_t newest_snapshot(const struct sim_inventory *disks, uint32_t count) {
    uint64_t seq = 0;
    for (uint32_t i = 0; i < count; i++)
        seq = disks[i].snapshot_seq > seq ? disks[i].snapshot_seq : seq;
    return seq;
}

static bool has_key(const struct sim_inventory *disks, uint32_t count, uint64_t key) {
    for (uint32_t i = 0; i < count; i++)
        if (sim_map_get(&disks[i].keys, key))
            return true;
    return false;
}

bool sim_inventory_covers(struct sim *sim, const struct sim_inventory *disks, uint32_t count,
                          const struct sim_copy *copy) {
    const struct sim_check *c = &sim->checks;
    const uint64_t *fact = copy->is_epoch ? NULL : sim_map_get(&c->facts_by_id, copy->number);
    uint64_t seq = copy->is_epoch ? copy->number
                   : fact         ? c->facts[*fact - 1].result.seq
                                  : UINT64_MAX;
    return seq <= newest_snapshot(disks, count) || has_key(disks, count, copy->key);
}

bool sim_inventory_reaches(struct sim *sim, const struct sim_inventory *disks, uint32_t count,
                           uint64_t seq) {
    const struct sim_check *c = &sim->checks;
    for (uint64_t at = newest_snapshot(disks, count) + 1; at <= seq; at++) {
        const uint8_t *epoch = c->epochs[at].bytes;
        const struct wire_interval *intervals = wire_epoch_intervals(epoch);
        if (!has_key(disks, count, key_of(&c->epochs[at].hash)))
            return false;
        for (uint32_t i = 0; i < ((const struct wire_epoch_head *)epoch)->interval_count; i++)
            for (uint32_t n = 0; n < intervals[i].count; n++)
                if (!has_key(disks, count, *sim_map_get(&c->body_by_id, intervals[i].first_id + n)))
                    return false;
    }
    return true;
}
