/* Follows the node's own DNS name while it runs. The name of a recreated Kubernetes pod can resolve
 * to the previous pod's address for a while, and the node must correct what it registered.
 *
 * Threads: one at a time. */
#ifndef MAROON_OWN_ADDRESS_H
#define MAROON_OWN_ADDRESS_H

#include "common/identity.h"
#include "dataplane/net/names.h"

struct own_address {
    struct net_names *names; /* NULL: the address is fixed */
    uint32_t index, ipv4;
    uint16_t port;
    uint64_t next_check_ms;
};

/* Returns true with the new "A:P" if the name has moved. It never moves from an address of this host
 * to another host's, because resolvers with stale caches may return the old one again. */
bool own_address_moved(struct own_address *own, char ret_address[CONTROL_ADDRESS_MAX]);

#endif
