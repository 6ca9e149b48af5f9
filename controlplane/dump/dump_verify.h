/* dump_verify: checks every byte that a restore of one dump would read. It executes nothing.
 *
 * Threads: one that may wait.
 * Errors, with a message in `text` (DUMP_TEXT_BYTES): those of dump_read.h and dump_history.h. */
#ifndef MAROON_DUMP_VERIFY_H
#define MAROON_DUMP_VERIFY_H

#include "controlplane/dump/dump_read.h"

struct dump_verify {
    struct dump_store *store;
    const struct dump_key *key;
    void (*tell)(void *context, const struct dump_progress *progress); /* as for dump_read */
    void *context;

    /* What the last call has checked. The next one does not check it again. */
    uint64_t cluster_id, base_seq, base_pages, first_seq, seq; /* first_seq > seq: no epoch */
    struct wire_hash state_hash;                               /* of the base */
    struct wire_hash epoch_hash;                               /* of `seq` */
    uint64_t
        damaged_seq; /* of the first dump in this generation that cannot be restored; 0: none */
};

int dump_verify(struct dump_verify *verify, const struct dump_manifest *manifest, char *text);

#endif
