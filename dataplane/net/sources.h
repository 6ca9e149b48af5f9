/* sources: the address at which each peer has last reached this host.
 *
 * A socket that listens on all addresses sends from the one that the kernel picks, but a peer accepts
 * replies only from the address that it has asked. The table has a fixed size, so a new peer may displace
 * another. The next packet of that peer restores its entry.
 *
 * Purity: no clock and no I/O. Threads: any number at once. Ownership: all zero is an empty table. */
#ifndef MAROON_NET_SOURCES_H
#define MAROON_NET_SOURCES_H

#include <stdint.h>

#include "dataplane/net/address.h"

#define NET_SOURCES_SET_BITS 11
#define NET_SOURCES_WAYS 8

struct net_sources {
    /* The upper half of an entry identifies the peer, and the lower half is our address. */
    _Atomic uint64_t sets[1U << NET_SOURCES_SET_BITS][NET_SOURCES_WAYS];
    _Atomic uint32_t turn; /* counts the changes */
};

/* With `own_ipv4` 0, the kernel picks the address again. */
void net_sources_set(struct net_sources *table, struct net_address peer, uint32_t own_ipv4);

/* Returns 0 for an unknown peer. */
uint32_t net_sources_get(struct net_sources *table, struct net_address peer);

#endif
