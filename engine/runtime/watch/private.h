/* Shared by the files of runtime/watch. */
#ifndef MAROON_RUNTIME_WATCH_PRIVATE_H
#define MAROON_RUNTIME_WATCH_PRIVATE_H

#include "runtime/internal.h"
#include "runtime/watch/hooks.h"
#include "runtime/watch/watch.h"

#define READ_SET_SLOTS 2048
#define RING_HASHES 65536 /* powers of two */
#define RING_EPOCHS 16384
#define PREFIX_PARTS_MAX 4 /* a scan with more fixed fields depends on this shorter prefix */

static_assert(WATCH_TABLES <= UINT8_MAX, "a list can name every table");

enum table_use { TABLE_UNUSED, TABLE_BY_KEYS, TABLE_WHOLE };

struct read_set {
    bool is_volatile, tried_to_write;
    uint8_t uses[WATCH_TABLES]; /* enum table_use */
    uint32_t count;
    uint32_t hashes[WIRE_WATCH_READ_HASHES_MAX];
    uint8_t tables[WIRE_WATCH_READ_HASHES_MAX]; /* of each hash */
    uint16_t slots[READ_SET_SLOTS]; /* where a hash may be, to drop duplicates; never cleared */
};

/* Counters never wrap, and an item lies at its counter modulo the size of its array. */
struct change_ring {
    uint64_t next_seq;       /* the epoch that is being executed, or will be next */
    uint64_t first_seq;      /* recording began after this epoch */
    uint64_t everything_seq; /* the latest epoch that invalidated everything */
    uint64_t forgotten_seq;  /* the latest epoch that was overwritten in `epochs` */
    uint64_t hash_count, epoch_count;
    uint64_t epoch_start;              /* hash_count when next_seq began */
    uint64_t table_seqs[WATCH_TABLES]; /* the latest epoch that changed each table */
    bool is_system[ROWS_TABLES_MAX];
    uint32_t hashes[RING_HASHES];
    struct ring_epoch { /* only epochs that have hashes */
        uint64_t seq, start;
    } epochs[RING_EPOCHS];
};

struct runtime_watch {
    struct read_set read_set;
    struct change_ring ring;
    uint8_t answer[WIRE_WATCH_ANSWER_MAX_BYTES];
};

/* ---- hashes. Nodes of different releases must agree on them. ---- */

static inline uint64_t watch_mix(uint64_t hash, uint64_t word) {
    __extension__ typedef unsigned __int128 wide;
    wide product = (wide)(hash ^ word) * UINT64_C(0x9e3779b97f4a7c15);
    return (uint64_t)product ^ (uint64_t)(product >> 64);
}

static inline uint64_t watch_seed(uint32_t number) {
    return (number + UINT64_C(1)) * UINT64_C(0xd6e8feb86659fd93);
}

static inline uint32_t watch_fold(uint64_t hash) {
    return (uint32_t)(hash ^ hash >> 32);
}

static inline uint32_t watch_key_hash(uint32_t table, const uint8_t *key, size_t key_bytes) {
    uint64_t hash = watch_seed(table), word;
    for (; key_bytes >= sizeof word; key += sizeof word, key_bytes -= sizeof word) {
        memcpy(&word, key, sizeof word);
        hash = watch_mix(hash, word);
    }
    if (key_bytes == 0)
        return watch_fold(hash);
    for (word = 0; key_bytes > 0; key_bytes--)
        word = word << 8 | key[key_bytes - 1];
    return watch_fold(watch_mix(hash, word));
}

/* Hashes the prefixes of an index key that have 0, 1, ... fields. Returns their number. */
static inline uint32_t watch_prefix_hashes(uint32_t number, const struct schema_index *index,
                                           const uint64_t *key,
                                           uint32_t ret_hashes[PREFIX_PARTS_MAX + 1]) {
    uint32_t parts = index->named_count < PREFIX_PARTS_MAX ? index->named_count : PREFIX_PARTS_MAX;
    uint64_t hash = watch_seed(WATCH_TABLES + number);
    ret_hashes[0] = watch_fold(hash);
    for (uint32_t i = 0, word = 0; i < parts; i++) {
        uint32_t end_bytes = index->parts[i].at_bytes + index->parts[i].bytes;
        for (; word < end_bytes / 8; word++)
            hash = watch_mix(hash, key[word]);
        uint64_t rest = end_bytes % 8 != 0 ? key[word] >> (64 - 8 * (end_bytes % 8)) : 0;
        ret_hashes[i + 1] = watch_fold(watch_mix(hash + i, rest));
    }
    return parts + 1;
}

/* ---- read_set.c ---- */

void read_set_clear(struct read_set *set);
/* Writes a wire_watch_list, and returns its length. */
uint32_t read_set_write(const struct read_set *set, uint8_t *buffer);

/* ---- change_ring.c ---- */

/* Between epochs. */
void change_ring_start(struct change_ring *ring, const struct runtime *runtime);
/* Writes a wire_watch_list, and returns its length. Between epochs. */
uint32_t change_ring_write(const struct change_ring *ring,
                           const struct wire_changes_request *request, uint8_t *buffer);

#endif
