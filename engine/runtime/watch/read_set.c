/* The read set of the tracked read in progress. */
#include "common/mutant.h"
#include "runtime/watch/private.h"

void read_set_clear(struct read_set *set) {
    set->is_volatile = set->tried_to_write = false;
    set->count = 0;
    memset(set->uses, TABLE_UNUSED, sizeof set->uses);
}

void read_set_add_table(struct read_set *set, uint32_t table) {
    if (set->uses[table] == TABLE_WHOLE)
        return;
    set->uses[table] = TABLE_WHOLE;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < set->count; i++)
        if (set->tables[i] != table) {
            set->hashes[kept] = set->hashes[i];
            set->tables[kept++] = set->tables[i];
        }
    set->count = kept;
}

static uint32_t most_used_table(const struct read_set *set) {
    uint16_t counts[WATCH_TABLES] = {0};
    uint32_t most = set->tables[0];
    for (uint32_t i = 0; i < set->count; i++)
        if (++counts[set->tables[i]] > counts[most])
            most = set->tables[i];
    return most;
}

static void add_hash(struct read_set *set, uint32_t table, uint32_t hash) {
    uint16_t *slot = &set->slots[hash % READ_SET_SLOTS];
    if (set->uses[table] == TABLE_WHOLE ||
        (*slot < set->count && set->hashes[*slot] == hash && set->tables[*slot] == table))
        return;
    if (set->count == WIRE_WATCH_READ_HASHES_MAX) {
        if (MUTANT(watch_read_set_truncated))
            return;
        read_set_add_table(set, most_used_table(set));
        if (set->uses[table] == TABLE_WHOLE)
            return;
    }
    set->uses[table] = TABLE_BY_KEYS;
    *slot = (uint16_t)set->count;
    set->hashes[set->count] = hash;
    set->tables[set->count++] = (uint8_t)table;
}

void read_set_add_key(struct read_set *set, uint32_t table, const void *key, uint32_t key_bytes) {
    add_hash(set, table, watch_key_hash(table, key, key_bytes));
}

void read_set_add_prefix(struct read_set *set, uint32_t number, const struct schema_index *index,
                         const uint64_t *key, uint32_t fixed_bytes) {
    uint32_t hashes[PREFIX_PARTS_MAX + 1] = {0};
    uint32_t parts = watch_prefix_hashes(number, index, key, hashes) - 1;
    while (parts > 0 && schema_index_bytes(index, parts) > fixed_bytes)
        parts--;
    if (!MUTANT(watch_scan_without_prefix))
        add_hash(set, number / SCHEMA_INDEXES_MAX, hashes[parts]);
}

void read_set_add_volatile(struct read_set *set) {
    set->is_volatile = !MUTANT(watch_time_untracked);
}

void read_set_refuse_write(struct read_set *set) {
    set->tried_to_write = true;
}

uint32_t read_set_write(const struct read_set *set, uint8_t *buffer) {
    struct wire_watch_list list = {.flags = set->is_volatile ? WIRE_WATCH_VOLATILE : 0,
                                   .hash_count = (uint16_t)set->count};
    uint8_t *at = buffer + sizeof list;
    for (uint32_t i = 0; i < WATCH_TABLES; i++) {
        if (set->uses[i] == TABLE_UNUSED)
            continue;
        uint16_t table = (uint16_t)(set->uses[i] == TABLE_WHOLE ? i | WIRE_WATCH_WHOLE_TABLE : i);
        at = mempcpy(at, &table, sizeof table);
        list.table_count++;
    }
    memcpy(at, set->hashes, set->count * sizeof set->hashes[0]);
    memcpy(buffer, &list, sizeof list);
    return wire_watch_list_bytes(&list);
}
