/* salvage_read: what a journal, damaged or not, can add to another log (protocol.md §16).
 *
 * It reads the whole journal twice, past all holes: first for the journal's newest chain of epochs
 * that continues that log, then for their bodies. The output is a struct wire_salvage, the bodies
 * that no epoch of the journal names, and records (proto/wire_record.h).
 *
 * An *offer* is such an output from another journal. It may bridge a hole in this one, so the chain is
 * then formed from both, and counts unless it ends below the offer.
 *
 * Threads: any. Blocks on the disk. Memory: at most about `bytes_max`.
 * Errors: NOT_FOUND (it can add nothing), NO_MEMORY, those of journal_follow, and what `write`
 * returns. */
#ifndef MAROON_SALVAGE_READ_H
#define MAROON_SALVAGE_READ_H

#include <stddef.h>

#include "proto/wire_digest.h"

struct salvage_request {
    const char *directory; /* of the journal */
    uint64_t after_seq;
    struct wire_hash after_hash;
    struct wire_digest_key digest_key;
    const uint8_t *offer; /* untrusted; may be NULL */
    size_t offer_bytes;
    uint64_t bytes_max;       /* beyond this, the requester must ask again */
    const _Atomic bool *stop; /* ends the reading with CLOSED; may be NULL */
    int (*write)(void *context, const void *bytes, size_t count);
    void *context;
};

int salvage_read(const struct salvage_request *request);

#endif
