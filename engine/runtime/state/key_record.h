/* key_record: an idempotency key with its result, as both the logs in the state and key files store it.
 *
 * A record is a header, the caller and the call if it has them, and the result, padded to 8 bytes.
 *
 * Pure. */
#ifndef MAROON_RUNTIME_KEY_RECORD_H
#define MAROON_RUNTIME_KEY_RECORD_H

#include <assert.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include "proto/wire_hash.h"

#define KEY_RESULT_MAX_BYTES ((UINT32_C(1) << 24) - 1)
#define KEY_CODE_SHIFT 24
#define KEY_CODE_MASK UINT32_C(0x3f)
#define KEY_HAS_CALLER (UINT32_C(1) << 30)
#define KEY_HAS_CALL (UINT32_C(1) << 31)
/* Marks the remains of an unreadable record, in a file only. Its key starts with the real key's hash. */
#define KEY_CODE_LOST KEY_CODE_MASK

struct key_record_header {
    uint8_t key[16], request_hash[16];
    uint64_t time_us;
    uint32_t method_key;
    uint32_t packed; /* the result's length, its code, and the two flags */
};
static_assert(sizeof(struct key_record_header) == 48, "no padding");

/* A durable call whose result is stored under its key. */
struct stored_key_call {
    uint64_t id; /* 0: the result is that of a transaction */
    uint64_t begun_us, ended_us;
};

struct stored_key {
    uint8_t key[16], request_hash[16];
    uint64_t time_us; /* service time */
    uint32_t method_key, code, length_bytes;
    uint32_t file;   /* set by lookups: the number of its file; 0: it is in a log */
    uint64_t caller; /* runtime_caller_hash; 0: anonymous */
    struct stored_key_call call;
    uint64_t position; /* of the result; set by lookups */
};

#define KEY_RECORD_HEAD_MAX_BYTES \
    (sizeof(struct key_record_header) + sizeof(uint64_t) + sizeof(struct stored_key_call))

struct key_query {
    const uint8_t *key; /* NULL: it looks for `call` */
    uint64_t call;
    uint64_t hash; /* of either */
};

/* Seeded, so that clients cannot choose keys that collide. */
static inline uint64_t key_record_hash(const struct wire_digest_key *seed, const void *bytes,
                                       uint32_t length_bytes) {
    return wire_hash_body(seed, 0, bytes, length_bytes).low;
}

/* The bytes before the result. */
static inline uint32_t key_record_head_bytes(const struct stored_key *key) {
    return (uint32_t)(sizeof(struct key_record_header) +
                      (key->caller != 0 ? sizeof key->caller : 0) +
                      (key->call.id != 0 ? sizeof key->call : 0));
}

static inline uint32_t key_record_bytes(const struct stored_key *key) {
    return key_record_head_bytes(key) + ((key->length_bytes + 7) & ~UINT32_C(7));
}

/* The caller and the call's id are 1 if the record has them. */
static inline void key_record_unpack(const struct key_record_header *header,
                                     struct stored_key *ret_key) {
    *ret_key = (struct stored_key){.time_us = header->time_us,
                                   .method_key = header->method_key,
                                   .code = header->packed >> KEY_CODE_SHIFT & KEY_CODE_MASK,
                                   .length_bytes = header->packed & KEY_RESULT_MAX_BYTES,
                                   .caller = (header->packed & KEY_HAS_CALLER) != 0,
                                   .call.id = (header->packed & KEY_HAS_CALL) != 0};
    memcpy(ret_key->key, header->key, sizeof ret_key->key);
    memcpy(ret_key->request_hash, header->request_hash, sizeof ret_key->request_hash);
}

static inline bool key_record_matches(const struct stored_key *key, const struct key_query *query) {
    if (query->key == NULL)
        return key->call.id == query->call && query->call != 0;
    return key->code == KEY_CODE_LOST ? memcmp(key->key, &query->hash, sizeof query->hash) == 0
                                      : memcmp(key->key, query->key, sizeof key->key) == 0;
}

#endif
