/* Read sets and lists of changes, which gateways use to keep watches current (protocol.md §8).
 *
 * Both travel in the answer to a READ or READ_AS that has the flag WIRE_READ_TRACKED, so that nodes of
 * earlier releases receive no frame that they do not know. If READ_RESULT has `tracked` set, its
 * bytes are a list followed by the response:
 *
 *   struct wire_watch_list | uint16_t tables[table_count] | uint32_t hashes[hash_count] | response
 *
 * For a method, the list is its read set. For WIRE_WATCH_CHANGES, it names what changed after the
 * requested epoch, up to the epoch of the answer, and the response is empty. A change can affect a
 * read only if both lists share a hash, or the changes name a table that the read set names as a
 * whole. Gateways do not interpret hashes or table numbers. Both are equal on all nodes, and stay
 * valid until a change with WIRE_WATCH_EVERYTHING.
 *
 * Purity: no state. All integers are little-endian and unaligned. */
#ifndef MAROON_WIRE_WATCH_H
#define MAROON_WIRE_WATCH_H

#include "proto/wire.h"

/* wire_name_id of "maroon.Watch" and of "Changes". No schema has this service. */
#define WIRE_WATCH_SERVICE UINT32_C(0x9f19037c)
#define WIRE_WATCH_CHANGES UINT32_C(0x7ec50eea)

#define WIRE_WATCH_RECORD_US 10000000 /* a node records changes for so long after a tracked read */
#define WIRE_WATCH_READ_HASHES_MAX 1000
#define WIRE_WATCH_CHANGE_HASHES_MAX 16384
#define WIRE_WATCH_LIST_MAX_BYTES 8192 /* of a read set */
/* The greatest max-transaction-bytes and the margin of a result, with a read set. */
#define WIRE_WATCH_ANSWER_MAX_BYTES ((4 << 20) + 4096 + WIRE_WATCH_LIST_MAX_BYTES)

#define WIRE_WATCH_WHOLE_TABLE 0x8000 /* in a table of a read set: any change to it matters */

enum wire_watch_flag {
    WIRE_WATCH_VOLATILE = 1,    /* read set: the method also read the time or random numbers */
    WIRE_WATCH_TABLES_ONLY = 2, /* changes: any row of the listed tables may have changed */
    WIRE_WATCH_EVERYTHING = 4,  /* changes: anything may have changed */
    WIRE_WATCH_UNRECORDED = 8   /* with EVERYTHING: another node may have a precise list */
};

#pragma pack(push, 1)

struct wire_watch_list {
    uint8_t flags; /* enum wire_watch_flag */
    uint8_t table_count;
    uint16_t hash_count;
};

struct wire_changes_request {
    uint64_t after_seq;
    uint32_t hashes_max; /* with more hashes than this, the node lists only tables */
};

#pragma pack(pop)

WIRE_SIZE(wire_watch_list, 4);
WIRE_SIZE(wire_changes_request, 12);

static inline uint32_t wire_watch_list_bytes(const struct wire_watch_list *list) {
    return (uint32_t)(sizeof *list + list->table_count * sizeof(uint16_t) +
                      list->hash_count * sizeof(uint32_t));
}

/* Returns the list at the start of an answer, or NULL if the answer is too short for it. */
static inline const struct wire_watch_list *wire_watch_list_of(const uint8_t *bytes,
                                                               uint32_t length_bytes) {
    const struct wire_watch_list *list = (const struct wire_watch_list *)bytes;
    return length_bytes >= sizeof *list && wire_watch_list_bytes(list) <= length_bytes ? list
                                                                                       : NULL;
}

static inline uint16_t wire_watch_table_at(const struct wire_watch_list *list, size_t i) {
    uint16_t table;
    memcpy(&table, (const uint8_t *)(list + 1) + i * sizeof table, sizeof table);
    return table;
}

static inline uint32_t wire_watch_hash_at(const struct wire_watch_list *list, size_t i) {
    const uint8_t *hashes = (const uint8_t *)(list + 1) + list->table_count * sizeof(uint16_t);
    uint32_t hash;
    memcpy(&hash, hashes + i * sizeof hash, sizeof hash);
    return hash;
}

#endif
