/* Read access to the embedded arbiter's file, for the import into etcd.
 *
 * Threads: any; the functions block.
 * Errors: both functions log theirs. */
#ifndef MAROON_ARBITER_EMBEDDED_H
#define MAROON_ARBITER_EMBEDDED_H

#include "controlplane/arbiter/arbiter_values.h"

#define ARBITER_EMBEDDED_FILE "embedded.json"

struct embedded_range {
    uint64_t number;
    struct arbiter_range record;
    bool pinned;
    uint64_t alive_until_ns; /* 0: its owner is gone */
};

struct embedded_state {
    struct arbiter_genesis genesis;
    uint64_t store_token;
    uint64_t revision; /* the highest term so far */
    uint64_t next_range;
    struct embedded_range *ranges; /* the caller frees them */
    uint32_t range_count;
};

/* Reads the file `name` in the data directory. Returns 0, MRN_ERR_CORRUPT, or as files_read does. */
int arbiter_embedded_read(const struct arbiter_setup *setup, const char *name,
                          struct embedded_state *ret_state);

/* Checks that the embedded arbiter would start with this state, journal and configuration, apart from
 * the etcd settings. Returns as arbiter_store_look does. */
int arbiter_embedded_check(const struct arbiter_setup *setup, const struct embedded_state *state);

#endif
