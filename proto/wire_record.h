/* wire_record: the format of committed epochs with their bodies, in dumps, in log ranges for
 * peers, and in the catch-up log.
 *
 * record   head, the epoch's canonical bytes, then each body in execution order: id, length, bytes
 *
 * Records are untrusted. Each epoch must contain its predecessor's hash, and its bodies must
 * match its intervals and its digest (protocol.md §4). A chain that connects two trusted hashes
 * is therefore the cluster's log.
 *
 * Pure; any thread.
 * Errors: CORRUPT and MISMATCH, with a message in `ret_text`. */
#ifndef MAROON_WIRE_RECORD_H
#define MAROON_WIRE_RECORD_H

#include <stddef.h>

#include "proto/wire.h"

#define WIRE_RECORD_TEXT_BYTES 128

#pragma pack(push, 1)
struct wire_record_head {
    uint32_t record_bytes; /* with this head */
    uint16_t epoch_bytes;
    uint16_t body_count;
};
struct wire_record_body {
    uint64_t id;
    uint16_t length_bytes;
};
/* Precedes salvaged records (protocol.md §16), in which a missing body has the length 0. */
struct wire_salvage {
    uint64_t commit_seq;
    uint64_t last_term, last_seq; /* of the chain, which may go on beyond the records */
    uint64_t
        loose_bytes; /* between this and the records: bodies that no epoch of the source names */
};
#pragma pack(pop)

struct wire_record {
    uint64_t seq;
    struct wire_hash hash; /* of the epoch's bytes */
    const uint8_t *epoch;  /* canonical; wire_epoch_check was passed */
    uint32_t epoch_bytes, body_count;
    const uint8_t *bodies; /* iterate with wire_record_body_next */
};

/* Parses the first record, and returns its length or CORRUPT. Checks only the structure;
 * wire_record_check verifies the contents. */
int64_t wire_record_next(const void *bytes, size_t count, struct wire_record *ret_record);

/* Returns the body at *at, and advances *at. The record must come from wire_record_next. */
const uint8_t *wire_record_body_next(const uint8_t **at, struct wire_record_body *ret_head);

/* Verifies that the record is epoch `seq`, follows `previous_hash`, and has the right bodies. */
int wire_record_check(const struct wire_record *record, uint64_t seq,
                      const struct wire_hash *previous_hash,
                      const struct wire_digest_key *digest_key,
                      char ret_text[WIRE_RECORD_TEXT_BYTES]);

#endif
