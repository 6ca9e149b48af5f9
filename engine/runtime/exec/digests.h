/* digests: sums the digests of an epoch's results. Short results are hashed in batches, which
 * halves the cost; the order does not affect the sum.
 *
 * Threads: the runtime's. Ownership: bytes are copied. Errors: none. */
#ifndef MAROON_DIGESTS_H
#define MAROON_DIGESTS_H

#include "proto/wire_hash.h"

#define DIGESTS_MAX 8
#define DIGESTS_SHORT_BYTES 48

struct digests { /* all zeros: an empty batch */
    uint32_t count;
    struct wire_body_bytes results[DIGESTS_MAX];
    uint8_t bytes[DIGESTS_MAX][DIGESTS_SHORT_BYTES];
};

/* Adds a result to *sum, or to the batch. At least DIGESTS_SHORT_BYTES must be readable at
 * `bytes`. */
void runtime_digests_add(struct digests *digests, const struct wire_digest_key *key, uint64_t id,
                         const void *bytes, uint32_t length_bytes, struct wire_digest *sum);

/* Adds the batch to *sum. Call this before reading the sum. */
void runtime_digests_finish(struct digests *digests, const struct wire_digest_key *key,
                            struct wire_digest *sum);

#endif
