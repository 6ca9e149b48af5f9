/* stretches: log ranges (committed epochs with their bodies), for a peer that lacks what we no
 * longer keep in memory: out of our journal, or, without one, out of the trail that begins with
 * each snapshot for a peer (dataplane/stages/trail.h) or the log kept for readers (reader_log.h).
 *
 *   want --queue--> a thread reads either into data_dir/tmp/stretch-N --> ready, once
 *
 * Threads: the loop's, and one of its own that reads. An answer holds STRETCHES_BYTES_MAX at most:
 * the asker comes again.
 * Errors of `ready`: NOT_FOUND (what is kept begins later), CLOSED, IO, NO_SPACE, NO_MEMORY, FULL
 * (too many wait). */
#ifndef MAROON_STRETCHES_H
#define MAROON_STRETCHES_H

#include "common/loop.h"
#include "proto/wire.h"

#define STRETCHES_BYTES_MAX (UINT64_C(256) << 20)

struct stretches;

/* `path` stays valid for this call only: open it. Up to `seq`. */
typedef void (*stretches_ready)(void *context, int error, const char *path, uint64_t seq);

struct stretches_setup {
    struct loop *loop;
    const char *data_dir; /* with tmp/ */
    bool journal;         /* there is one, in data_dir/journal; else trails */
    struct wire_digest_key digest_key;
    void (*met_hole)(void *context); /* a reading has met damage; may be NULL */
    void *context;
    uint64_t bytes_max; /* of an answer, about; 0: STRETCHES_BYTES_MAX */
};

/* NULL without memory or thread. */
struct stretches *stretches_create(const struct stretches_setup *setup);
/* Who waits is told CLOSED. NULL is allowed. */
void stretches_destroy(struct stretches *stretches);

/* Epochs above `after_seq` up to `to_seq`, which is executed here under `to_hash`. `ready` comes
 * later, never from within the call, unless it is FULL or NO_MEMORY. */
void stretches_want(struct stretches *stretches, uint64_t after_seq, uint64_t to_seq,
                    const struct wire_hash *to_hash, stretches_ready ready, void *context);

/* The same for salvage_read. `offer_path` names a file, or is "". `seq` is 0. */
void stretches_salvage(struct stretches *stretches, uint64_t after_seq,
                       const struct wire_hash *after_hash, const char *offer_path,
                       stretches_ready ready, void *context);

/* A trail ended while a peer may have needed it: says so. */
void stretches_lost(int error);

struct stretches_counters {
    uint64_t served, failed, bytes;
};
void stretches_counters(const struct stretches *stretches, struct stretches_counters *ret_counters);

#endif
