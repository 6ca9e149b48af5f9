/* Where the nodes of a cluster are: what they registered in etcd, and the frame in which gateways
 * learn it (protocol.md §15). Safety never depends on an address or a zone.
 *
 * Purity: types only. All integers are little-endian. */
#ifndef MAROON_WIRE_DIRECTORY_H
#define MAROON_WIRE_DIRECTORY_H

#include "proto/wire_members.h"

#define WIRE_ZONE_BYTES 32 /* with the terminating zero */

/* Flags of every gateway's HELLO. Nodes of 0.5.0 need both, and later ones refuse a gateway without the second. */
#define WIRE_HELLO_FOLLOWS_MEMBERS 4
#define WIRE_HELLO_LEVEL_10 8

#pragma pack(push, 1)

struct wire_directory_node {
    uint64_t incarnation; /* 0: the index is not registered, or its node was removed */
    uint32_t ipv4;        /* in host order */
    uint16_t port;        /* of ingress */
    uint16_t reserved;
    char zone[WIRE_ZONE_BYTES]; /* padded with zeros; empty: none */
};

struct wire_directory {
    struct wire_members members; /* committed; generation 0 for genesis */
    struct wire_directory_node nodes[WIRE_NODES_MAX];
};

#pragma pack(pop)

WIRE_SIZE(wire_directory_node, 48);
WIRE_SIZE(wire_directory, 416);

#endif
