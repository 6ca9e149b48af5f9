/* identity: identifies a node and its cluster. The control plane determines it before the
 * dataplane starts, and it is constant for the life of the process. */
#ifndef MAROON_IDENTITY_H
#define MAROON_IDENTITY_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/wire.h"

#define CONTROL_ADDRESS_MAX 96

struct control_member {
    uint64_t incarnation;              /* newest registered; 0: not registered yet */
    uint64_t genesis;                  /* listed in genesis; 0: not listed */
    char address[CONTROL_ADDRESS_MAX]; /* "" while not registered */
    char admin[CONTROL_ADDRESS_MAX];
};

/* What the dataplane needs to know before it starts. */
struct control_identity {
    uint64_t cluster_id;
    uint64_t configuration_id;
    struct wire_digest_key digest_key;
    struct wire_hash genesis_hash; /* previous hash of the first epoch */
    struct wire_hash origin_hash;  /* runtime_config.origin_hash */
    uint64_t restored_seq;         /* the epoch from which it was restored; 0: none */
    uint64_t first_own_range;      /* lower key ranges may have been used before the restore */
    uint64_t incarnation;          /* of our data directory */
    uint64_t process_token;        /* random, for this process */
    bool in_genesis;               /* our incarnation is listed: nothing to forget */
    bool grown; /* etcd has a `members` key, or the registration of another node */
    uint8_t node_index;
    uint8_t node_count, quorum;   /* of genesis; the log has the current membership */
    uint8_t ring[WIRE_NODES_MAX]; /* node index at each place of the ring */
    struct control_member members[WIRE_NODES_MAX];
};

#endif
