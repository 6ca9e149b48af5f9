/* The ring of recent changes: the hashes that each epoch wrote, and the latest change of each table. */
#include "common/mutant.h"
#include "proto/wire_orders.h"
#include "runtime/watch/private.h"

#define DUPLICATE_SLOTS 512

static void find_system_tables(struct change_ring *ring, const struct runtime *runtime) {
    memset(ring->is_system, 0, sizeof ring->is_system);
    if (runtime->deployment == NULL)
        return;
    const struct row_application *system =
        &runtime->deployment->applications[CATALOGUE_SYSTEM].rows;
    for (uint32_t i = 0; i < system->table_count; i++)
        ring->is_system[watch_table_number(&system->tables[i])] = true;
}

void change_ring_start(struct change_ring *ring, const struct runtime *runtime) {
    memset(ring, 0, offsetof(struct change_ring, hashes));
    ring->first_seq = runtime_exec_seq(runtime);
    ring->next_seq = ring->first_seq + 1;
    find_system_tables(ring, runtime);
}

/* ---- recording ---- */

static inline void add_hash(struct change_ring *ring, uint32_t hash) {
    ring->hashes[ring->hash_count++ % RING_HASHES] = hash;
}

void change_ring_add_durable_call(struct change_ring *ring) {
    ring->table_seqs[WATCH_DURABLE_CALLS] = ring->next_seq;
}

void change_ring_add_key(struct change_ring *ring, uint32_t table, const void *key,
                         uint32_t key_bytes) {
    if (ring->is_system[table]) {
        change_ring_add_durable_call(ring);
        return;
    }
    ring->table_seqs[table] = ring->next_seq;
    add_hash(ring, watch_key_hash(table, key, key_bytes));
}

void change_ring_add_entry(struct change_ring *ring, uint32_t number,
                           const struct schema_index *index, const uint64_t *key) {
    uint32_t hashes[PREFIX_PARTS_MAX + 1];
    if (number >= ROWS_STAGED || ring->is_system[number / SCHEMA_INDEXES_MAX])
        return;
    for (uint32_t i = 0, count = watch_prefix_hashes(number, index, key, hashes); i < count; i++)
        add_hash(ring, hashes[i]);
}

/* A level, a setting or an admin command can change code, access rules, limits and layouts. Uploads
 * change none of them, and commands for durable calls and the configuration record the rows that they write. */
static bool invalidates_everything(const struct runtime_epoch *epoch) {
    struct wire_order_head head;
    bool of_cluster = false;
    for (uint32_t i = 0; i < epoch->control_count; i++)
        of_cluster |= epoch->controls[i].kind >= WIRE_CONTROL_LEVEL;
    if (!of_cluster)
        return false;
    if (epoch->order == NULL || epoch->order_bytes < sizeof head)
        return true;
    memcpy(&head, epoch->order, sizeof head);
    return head.kind != WIRE_ORDER_OFFER && head.kind != WIRE_ORDER_PIECE &&
           head.kind != WIRE_ORDER_CALL && head.kind != WIRE_ORDER_CONFIGURE &&
           head.kind != WIRE_ORDER_SECRET && head.kind != WIRE_ORDER_ARCHIVE &&
           head.kind != WIRE_ORDER_OWNED_ARCHIVE;
}

void change_ring_end_epoch(struct change_ring *ring, const struct runtime *runtime,
                           const struct runtime_epoch *epoch) {
    if (invalidates_everything(epoch) ||
        (runtime->deployment != NULL && runtime->deployment->pruned_seq == epoch->seq)) {
        ring->everything_seq = MUTANT(watch_activation_ignored) ? 0 : epoch->seq;
        find_system_tables(ring, runtime);
    }
    if (ring->hash_count != ring->epoch_start) {
        struct ring_epoch *slot = &ring->epochs[ring->epoch_count % RING_EPOCHS];
        if (ring->epoch_count++ >= RING_EPOCHS)
            ring->forgotten_seq = slot->seq;
        *slot = (struct ring_epoch){epoch->seq, ring->epoch_start};
        ring->epoch_start = ring->hash_count;
    }
    ring->next_seq = epoch->seq + 1;
}

/* ---- listing ---- */

/* The counter of the first hash of the epochs after `after_seq`, which is at least forgotten_seq. */
static uint64_t first_hash_after(const struct change_ring *ring, uint64_t after_seq) {
    uint64_t low = ring->epoch_count > RING_EPOCHS ? ring->epoch_count - RING_EPOCHS : 0;
    uint64_t high = ring->epoch_count;
    while (low < high) {
        uint64_t middle = low + (high - low) / 2;
        if (ring->epochs[middle % RING_EPOCHS].seq > after_seq)
            high = middle;
        else
            low = middle + 1;
    }
    return low < ring->epoch_count ? ring->epochs[low % RING_EPOCHS].start : ring->hash_count;
}

/* Drops most duplicates. Returns false if the ring does not reach back, or the list is too long. */
static bool write_hashes(const struct change_ring *ring, const struct wire_changes_request *request,
                         struct wire_watch_list *list, uint8_t *at) {
    const uint32_t most = request->hashes_max < WIRE_WATCH_CHANGE_HASHES_MAX
                              ? request->hashes_max
                              : WIRE_WATCH_CHANGE_HASHES_MAX;
    if (request->after_seq < ring->forgotten_seq)
        return false;
    uint64_t next = first_hash_after(ring, request->after_seq);
    if (ring->hash_count - next > RING_HASHES && !MUTANT(watch_ring_overflow_ignored))
        return false;
    uint32_t seen[DUPLICATE_SLOTS] = {1}; /* no slot starts with a hash that belongs in it */
    uint32_t count = 0;
    for (; next < ring->hash_count; next++) {
        uint32_t hash = ring->hashes[next % RING_HASHES];
        if (seen[hash % DUPLICATE_SLOTS] == hash)
            continue;
        if (count++ == most)
            return false;
        seen[hash % DUPLICATE_SLOTS] = hash;
        at = mempcpy(at, &hash, sizeof hash);
    }
    list->hash_count = (uint16_t)count;
    return true;
}

uint32_t change_ring_write(const struct change_ring *ring,
                           const struct wire_changes_request *request, uint8_t *buffer) {
    struct wire_watch_list list = {0};
    if (request->after_seq < ring->everything_seq) {
        list.flags = WIRE_WATCH_EVERYTHING;
    } else if (request->after_seq < ring->first_seq && !MUTANT(watch_unrecorded_ignored)) {
        list.flags = WIRE_WATCH_EVERYTHING | WIRE_WATCH_UNRECORDED;
    } else {
        uint8_t *at = buffer + sizeof list;
        for (uint32_t i = 0; i < WATCH_TABLES; i++)
            if (ring->table_seqs[i] > request->after_seq) {
                const uint16_t table = (uint16_t)i;
                at = mempcpy(at, &table, sizeof table);
                list.table_count++;
            }
        if (list.table_count > 0 && !write_hashes(ring, request, &list, at))
            list.flags = WIRE_WATCH_TABLES_ONLY;
    }
    memcpy(buffer, &list, sizeof list);
    return wire_watch_list_bytes(&list);
}
