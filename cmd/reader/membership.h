/* membership: the cluster's members, as a node reports them in GET /v1/members.
 *
 * The reader keeps the newest list in its data directory, so that it finds the cluster after a restart
 * even if every node in the key `admin` has been replaced.
 *
 * Threads: any; loading and saving block. All zero is an unknown membership. */
#ifndef MAROON_READER_MEMBERSHIP_H
#define MAROON_READER_MEMBERSHIP_H

#include <jansson.h>

#include "common/identity.h"
#include "config/config.h"
#include "proto/wire_lineage.h"

struct membership {
    uint64_t cluster_id;
    struct wire_lineage lineage;
    struct wire_hash genesis_hash; /* all zero: unknown */
    uint64_t generation;           /* the committed one */
    uint8_t members, voters;       /* masks by index; during a change, the voters of both sets */
    char admin[WIRE_NODES_MAX][CONTROL_ADDRESS_MAX]; /* HOST:PORT; "": unknown */
};

/* Returns false if `json` is not a list of members. A malformed address counts as unknown. */
bool membership_parse(const json_t *json, uint64_t cluster_id, struct membership *ret_membership);

/* The lineage in a response of GET /v1/reader, or in a saved list. */
struct wire_lineage membership_parse_lineage(const json_t *json);
/* The same for the genesis hash. All zeros: it is absent. */
struct wire_hash membership_parse_genesis(const json_t *json);

bool membership_equal(const struct membership *a, const struct membership *b);

/* Returns false if no list was saved, or `admin` has changed since: the operator may have pointed the
 * reader at another cluster. */
bool membership_load(const struct config *config, struct membership *ret_membership);

/* Returns as files_replace does. */
int membership_save(const struct config *config, const struct membership *membership);

#endif
