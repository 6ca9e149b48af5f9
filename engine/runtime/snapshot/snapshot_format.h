/* Bytes of a snapshot (described in docs/internals/snapshot-format.md): head, pages in ascending order, an end
 * mark, tail. Little-endian. Every byte is covered: the head and the tail by their checksums, pages
 * and their numbers by the state hash. */
#ifndef MAROON_RUNTIME_SNAPSHOT_FORMAT_H
#define MAROON_RUNTIME_SNAPSHOT_FORMAT_H

#include <assert.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "proto/wire.h"

/* A snapshot's format version is the level of its state: from the first on, each that this program
 * knows is read. */
#define SNAPSHOT_FORMAT_VERSION WIRE_LEVEL_FIRST
static inline bool snapshot_format_known(uint32_t version) {
    return version >= SNAPSHOT_FORMAT_VERSION && version <= wire_level_newest;
}
#define SNAPSHOT_PAGE_END UINT64_MAX
#define SNAPSHOT_PAGE_BYTES 4096
#define SNAPSHOT_RECORD_BYTES (sizeof(uint64_t) + SNAPSHOT_PAGE_BYTES) /* a page after its number */

static const uint8_t SNAPSHOT_MAGIC[8] = {'m', 'r', 'n', 's', 'n', 'a', 'p', '\n'};
static const uint8_t SNAPSHOT_TAIL_MAGIC[8] = {'m', 'r', 'n', 's', 'e', 'n', 'd', '\n'};
static const uint8_t SNAPSHOT_FOOTER_MAGIC[8] = {'m', 'r', 'n', 's', 'i', 'd', 'x', '\n'};

/* What a runtime that takes the snapshot must be made of: fields of struct runtime_config. */
struct snapshot_sizes {
    uint64_t state_bytes, result_bytes, idempotency_bytes, idempotency_span_us;
    uint32_t ranges_max, retired_max, results_kept, idempotency_slots;
    uint32_t max_transaction_bytes, max_result_bytes, undo_bytes;
    uint32_t reserved; /* 0 */
};
static_assert(sizeof(struct snapshot_sizes) == 64, "no padding");

struct snapshot_head {
    uint8_t magic[8];
    uint32_t format_version;
    uint32_t head_bytes;
    uint64_t configuration_id;
    uint64_t seq, term;
    uint64_t logical_time_us;
    struct wire_hash epoch_hash, result_hash, identity, origin;
    struct snapshot_sizes sizes;
    uint64_t region_bytes;
    uint32_t page_bytes;
    uint32_t reserved;         /* 0 */
    struct wire_hash checksum; /* BLAKE2b-256 of all above */
};
static_assert(sizeof(struct snapshot_head) == 288, "no padding");

/* Before each page's 4,096 bytes: its number, or SNAPSHOT_PAGE_END. */

struct snapshot_tail {
    uint8_t magic[8];
    uint64_t page_count;
    struct wire_hash state_hash;
    struct wire_hash checksum; /* BLAKE2b-256 of the head and all above */
};
static_assert(sizeof(struct snapshot_tail) == 80, "no padding");

static inline uint64_t snapshot_record_at(uint64_t record) {
    return sizeof(struct snapshot_head) + record * SNAPSHOT_RECORD_BYTES;
}

/* The size of a file up to the end of its tail. */
static inline uint64_t snapshot_stream_bytes(uint64_t record_count) {
    return snapshot_record_at(record_count) + sizeof(uint64_t) + sizeof(struct snapshot_tail);
}

/* With FEATURE_DELTA_SNAPSHOTS, a node's own files continue with an index and a footer. The state
 * hash covers the entries. */

struct snapshot_entry {
    uint64_t page;
    struct wire_hash hash; /* all zero: the page became zero, and has no record */
};
static_assert(sizeof(struct snapshot_entry) == 40, "no padding");

struct snapshot_footer {
    uint8_t magic[8];
    uint64_t entry_count, record_count;
    uint64_t parent_seq;          /* 0: this is a full file */
    struct wire_hash parent_hash; /* the parent's state hash */
    struct wire_hash checksum;
};
static_assert(sizeof(struct snapshot_footer) == 96, "no padding");

static inline struct wire_hash snapshot_footer_checksum(const struct snapshot_footer *footer,
                                                        const struct wire_hash *state_hash) {
    return wire_hash_blake2b_pair(state_hash, sizeof *state_hash, footer,
                                  offsetof(struct snapshot_footer, checksum));
}

static inline bool snapshot_hash_is_zero(const struct wire_hash *hash) {
    static const struct wire_hash zero;
    return memcmp(hash, &zero, sizeof zero) == 0;
}

#endif
