/* The digest of a body, as epochs name it (protocol.md §3): wire_hash_body of its bytes, or, where its
 * header says WIRE_BODY_FOLDED, of 48 bytes that they are folded into first. For 1 KiB that takes a
 * third of the time.
 *
 * The fold is NH (Black, Halevi, Krawczyk, Krovetz and Rogaway, 1999), four times with a shifted key, as
 * UMAC has it: two bodies of one length get the same fold under one key of 2^128.
 *
 * Any thread may call; nothing is kept; no call fails. Bodies have passed wire_body_check. */
#ifndef MAROON_WIRE_DIGEST_H
#define MAROON_WIRE_DIGEST_H

#include "proto/wire.h"
#include "proto/wire_hash.h"

#define WIRE_FOLD_PASSES 4
#define WIRE_FOLD_BLOCK_WORDS 16
#define WIRE_FOLD_BLOCK_BYTES (WIRE_FOLD_BLOCK_WORDS * sizeof(uint32_t))
#define WIRE_FOLD_BLOCKS_MAX \
    ((WIRE_BODY_MAX_BYTES + WIRE_FOLD_BLOCK_BYTES - 1) / WIRE_FOLD_BLOCK_BYTES)

struct wire_body_key {
    struct wire_digest_key key;
    uint32_t words[WIRE_FOLD_BLOCKS_MAX + WIRE_FOLD_PASSES - 1][WIRE_FOLD_BLOCK_WORDS];
};

/* Takes as long as the digests of a hundred short bodies. */
void wire_body_key_make(const struct wire_digest_key *key, struct wire_body_key *ret_key);

bool wire_body_is_folded(const void *bytes, size_t length_bytes);

struct wire_digest wire_digest_body(const struct wire_body_key *key, uint64_t id, const void *bytes,
                                    size_t length_bytes);

/* The same of each of up to WIRE_DIGEST_BODIES_MAX bodies: faster than one by one. */
#define WIRE_DIGEST_BODIES_MAX 32
void wire_digest_bodies(const struct wire_body_key *key, const struct wire_body_bytes *bodies,
                        uint32_t count, struct wire_digest *ret_digests);

/* The four sums as processors without 256-bit vectors make them. For tests, which compare the two. */
void wire_fold_narrow(const struct wire_body_key *key, const void *bytes, size_t length_bytes,
                      uint64_t ret_sums[WIRE_FOLD_PASSES]);

#endif
