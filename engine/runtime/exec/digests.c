#include "runtime/exec/digests.h"

#include <string.h>

void runtime_digests_add(struct digests *digests, const struct wire_digest_key *key, uint64_t id,
                         const void *bytes, uint32_t length_bytes, struct wire_digest *sum) {
    if (length_bytes > DIGESTS_SHORT_BYTES) {
        *sum = wire_digest_add(*sum, wire_hash_body(key, id, bytes, length_bytes));
        return;
    }
    uint8_t *copy = digests->bytes[digests->count];
    memcpy(copy, bytes, DIGESTS_SHORT_BYTES); /* needs no call */
    digests->results[digests->count++] = (struct wire_body_bytes){id, copy, length_bytes};
    if (digests->count == DIGESTS_MAX)
        runtime_digests_finish(digests, key, sum);
}

void runtime_digests_finish(struct digests *digests, const struct wire_digest_key *key,
                            struct wire_digest *sum) {
    struct wire_digest each[DIGESTS_MAX];
    wire_hash_bodies(key, digests->results, digests->count, each);
    for (uint32_t i = 0; i < digests->count; i++)
        *sum = wire_digest_add(*sum, each[i]);
    digests->count = 0;
}
