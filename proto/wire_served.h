/* Service discovery by READ (protocol.md §8): a node's applications and their descriptor sets.
 * This service has no .proto, so a gateway can use it before it knows any schema. Transactions
 * cannot call it.
 *
 *   Applications   request:  wire_served_request
 *                  response: wire_served_head, then the `count` entries of one page, unless the
 *                            hashes are equal. Only the last page is not full.
 *   Schema         request:  wire_schema_request
 *                  response: up to WIRE_SCHEMA_PIECE_BYTES of the set, from that offset
 *
 * Before 0.4.0, an Applications request was only a hash, or empty, and nodes refused any other. Such
 * a request gets a list that is cut to one page.
 *
 * Purity: types only. All integers are little-endian. */
#ifndef MAROON_WIRE_SERVED_H
#define MAROON_WIRE_SERVED_H

#include "proto/wire.h"

#define WIRE_SERVED_SERVICE "maroon.Served"
#define WIRE_SERVED_APPLICATIONS "Applications"
#define WIRE_SERVED_SCHEMA "Schema"

#define WIRE_SERVED_MAX 128 /* entries in a page */
#define WIRE_SERVED_NAME_BYTES 64
#define WIRE_SERVED_SERVICES_MAX 16
#define WIRE_SCHEMA_PIECE_BYTES 32768
#define WIRE_SERVED_NONE UINT32_MAX /* in services[0]: it serves none */

#pragma pack(push, 1)

struct wire_served_request {
    struct wire_hash known; /* of the client's list, or zeros */
    uint32_t from_index;
};

struct wire_served_head {
    struct wire_hash hash; /* of the whole list */
    uint16_t count;
    uint16_t entry_bytes; /* the stride; later releases may extend an entry */
};

struct wire_served {
    struct wire_hash schema; /* names the descriptor set */
    struct wire_hash code;   /* zeros: built into the node, or a shared object */
    uint64_t schema_bytes;
    uint64_t version;
    char name[WIRE_SERVED_NAME_BYTES]; /* NUL-terminated */
    /* The wire_name_id of each service, zero-padded. All zeros means the services of the set's
     * last file. NONE marks an older version that durable calls still run in; gateways need its
     * external services. */
    uint32_t services[WIRE_SERVED_SERVICES_MAX];
    /* With semantics 2 this replaces schema_bytes, which is then 0. Gateways that predate level 9
     * would show private errors and ignore headers; they find the set unreadable instead. */
    uint64_t abi_3_schema_bytes;
    /* The cluster's settings, repeated in each entry because the head cannot grow. Nodes that
     * predate level 9 send neither. */
    uint8_t partition, partitions;
};

struct wire_schema_request {
    struct wire_hash schema;
    uint64_t from_bytes;
};

#pragma pack(pop)

WIRE_SIZE(wire_served_request, 36);
WIRE_SIZE(wire_served_head, 36);
WIRE_SIZE(wire_served, 218);
WIRE_SIZE(wire_schema_request, 40);

#endif
