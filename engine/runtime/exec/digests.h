/* digests: the sum of the digests of an epoch's results. Those of short results are computed some at a time,
 * which takes half as long; their order does not matter to a sum.
 *
 * Threads: the runtime's. Ownership: bytes are copied. Errors: none. */
#ifndef MAROON_DIGESTS_H
#define MAROON_DIGESTS_H

#include "proto/wire_hash.h"

#define DIGESTS_MAX 8
#define DIGESTS_SHORT_BYTES 48

struct digests { /* all zeros: none wait */
    uint32_t count;
    struct wire_body_bytes results[DIGESTS_MAX];
    uint8_t bytes[DIGESTS_MAX][DIGESTS_SHORT_BYTES];
};

/* It is in *sum now, or waits. At least DIGESTS_SHORT_BYTES can be read at `bytes`. */
void runtime_digests_add(struct digests *digests, const struct wire_digest_key *key, uint64_t id,
                         const void *bytes, uint32_t length_bytes, struct wire_digest *sum);

/* Those that wait are in *sum, too: before anybody reads it. */
void runtime_digests_finish(struct digests *digests, const struct wire_digest_key *key,
                            struct wire_digest *sum);

#endif
