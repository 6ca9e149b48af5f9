#include "gateway/core/watch_index.h"

#include "common/mutant.h"

#define BUCKETS_MIN 4096
#define RECENT_SLOTS 16384

struct watch_entry {
    LIST_ENTRY(watch_entry) link;
    struct watch_set *set;
    uint32_t hash;
};

/* The latest change whose hash belongs in this slot. */
struct watch_recent {
    uint64_t seq;
    uint64_t displaced_seq; /* the latest change with another hash */
    uint32_t hash;
};

/* These hashes differ from each other, also in their low bits. A key with the same hash only causes an
 * unnecessary read. */
#define EVERYTHING_HASH 0
/* Matches every change to the table. */
static uint32_t whole_table_hash(uint16_t table) {
    return 2 * (uint32_t)(table & ~WIRE_WATCH_WHOLE_TABLE) + 1;
}
/* Matches only changes that come without their keys. */
static uint32_t some_rows_hash(uint16_t table) {
    return whole_table_hash(table) + 1;
}

void watch_index_reset(struct watch_index *index) {
    assert(index->entry_count == 0);
    index->allocator.free(index->buckets);
    index->allocator.free(index->recent);
    *index = (struct watch_index){.allocator = index->allocator};
}

static struct watch_bucket *bucket_of(const struct watch_index *index, uint32_t hash) {
    return &index->buckets[hash & (index->bucket_count - 1)];
}

/* Without memory for more buckets, the chains get longer. */
static void grow(struct watch_index *index, uint32_t entry_count) {
    struct watch_bucket *old = index->buckets;
    uint32_t old_count = index->bucket_count, count = old_count ? old_count : BUCKETS_MIN;
    while (count < entry_count)
        count *= 2;
    struct watch_bucket *fresh =
        count > old_count ? index->allocator.calloc(count, sizeof *fresh) : NULL;
    if (!fresh)
        return;
    index->buckets = fresh;
    index->bucket_count = count;
    for (uint32_t i = 0; i < old_count; i++)
        for (struct watch_entry *entry; (entry = LIST_FIRST(&old[i])) != NULL;) {
            LIST_REMOVE(entry, link);
            LIST_INSERT_HEAD(bucket_of(index, entry->hash), entry, link);
        }
    index->allocator.free(old);
}

/* ---- read sets ---- */

static bool changed_after(const struct watch_index *index, uint32_t hash, uint64_t seq) {
    const struct watch_recent *recent = &index->recent[hash % RECENT_SLOTS];
    return (recent->hash == hash ? recent->seq : recent->displaced_seq) > seq;
}

static bool is_outdated(const struct watch_index *index, const struct watch_entry *entries,
                        uint32_t count, uint64_t seq) {
    bool outdated = seq < index->unknown_seq;
    for (uint32_t i = 0; i < count && !outdated; i++)
        outdated = changed_after(index, entries[i].hash, seq);
    return outdated && !MUTANT(watch_history_unchecked);
}

enum watch_index_outcome watch_index_add(struct watch_index *index, struct watch_set *set,
                                         const struct wire_watch_list *read_set) {
    const bool by_keys = index->entry_count + read_set->hash_count <= WATCH_INDEX_ENTRIES_MAX;
    const uint32_t key_count = by_keys ? read_set->hash_count : 0;
    const uint32_t count = key_count + read_set->table_count + 1;
    assert(!set->entries);
    grow(index, index->entry_count + count);
    if (!index->recent)
        index->recent = index->allocator.calloc(RECENT_SLOTS, sizeof *index->recent);
    struct watch_entry *entries =
        index->buckets && index->recent ? index->allocator.calloc(count, sizeof *entries) : NULL;
    if (!entries)
        return WATCH_INDEX_NO_MEMORY;
    for (uint32_t i = 0; i < key_count; i++)
        entries[i].hash = wire_watch_hash_at(read_set, i);
    for (uint32_t i = 0; i < read_set->table_count; i++) {
        uint16_t table = wire_watch_table_at(read_set, i);
        bool whole = !by_keys || (table & WIRE_WATCH_WHOLE_TABLE);
        entries[key_count + i].hash = whole ? whole_table_hash(table) : some_rows_hash(table);
    }
    entries[count - 1].hash = EVERYTHING_HASH;
    if (is_outdated(index, entries, count, set->epoch_seq)) {
        index->allocator.free(entries);
        return WATCH_INDEX_OUTDATED;
    }
    for (uint32_t i = 0; i < count; i++) {
        entries[i].set = set;
        LIST_INSERT_HEAD(bucket_of(index, entries[i].hash), &entries[i], link);
    }
    set->entries = entries;
    set->count = count;
    index->entry_count += count;
    return WATCH_INDEX_ADDED;
}

void watch_index_remove(struct watch_index *index, struct watch_set *set) {
    for (uint32_t i = 0; i < set->count; i++)
        LIST_REMOVE(&set->entries[i], link);
    index->entry_count -= set->count;
    index->allocator.free(set->entries);
    set->entries = NULL;
    set->count = 0;
    set->matched = false;
}

/* ---- changes ---- */

static void match_hash(struct watch_index *index, uint64_t seq, uint32_t hash,
                       struct watch_set **matches) {
    struct watch_recent *recent = &index->recent[hash % RECENT_SLOTS];
    if (recent->hash != hash)
        recent->displaced_seq = recent->seq;
    recent->hash = hash;
    recent->seq = seq;
    struct watch_entry *entry;
    LIST_FOREACH(entry, bucket_of(index, hash), link) {
        struct watch_set *set = entry->set;
        if (entry->hash != hash || set->matched || set->epoch_seq >= seq)
            continue;
        set->matched = true;
        set->next_match = *matches;
        *matches = set;
    }
}

struct watch_set *watch_index_match(struct watch_index *index, uint64_t epoch_seq,
                                    const struct wire_watch_list *changes) {
    struct watch_set *matches = NULL;
    if (!index->buckets || !index->recent) { /* no set was ever added */
        index->unknown_seq = epoch_seq;
        return NULL;
    }
    if (changes->flags & WIRE_WATCH_EVERYTHING)
        match_hash(index, epoch_seq, EVERYTHING_HASH, &matches);
    for (uint32_t i = 0; i < changes->table_count; i++) {
        uint16_t table = wire_watch_table_at(changes, i);
        match_hash(index, epoch_seq, whole_table_hash(table), &matches);
        if ((changes->flags & WIRE_WATCH_TABLES_ONLY) && !MUTANT(watch_tables_ignored))
            match_hash(index, epoch_seq, some_rows_hash(table), &matches);
    }
    for (uint32_t i = 0; i < changes->hash_count; i++)
        match_hash(index, epoch_seq, wire_watch_hash_at(changes, i), &matches);
    for (struct watch_set *set = matches; set; set = set->next_match)
        watch_index_remove(index, set);
    return matches;
}
