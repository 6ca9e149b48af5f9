/* inbox: the packets that one system call has read from a UDP socket, until they are taken.
 *
 * With receive offload (UDP_GRO), the kernel passes on a run of packets from one sender as a single
 * buffer, and the inbox splits it. That costs a fraction of handling each packet in the kernel. One read
 * can therefore return more packets than a burst holds, and the socket does not show those that are left.
 *
 * Threads: one at a time. Ownership: a packet's bytes are valid until the next net_inbox_read.
 * Memory: pages become resident when they are first used, up to 2 MiB. */
#ifndef MAROON_NET_INBOX_H
#define MAROON_NET_INBOX_H

#include <stdbool.h>
#include <stdint.h>

#include "dataplane/net/address.h"

struct net_inbox;

struct net_inbox_packet {
    const uint8_t *bytes;
    uint32_t length_bytes;
    struct net_address source;
    uint32_t own_ipv4; /* at which it has arrived; 0 unless the socket has the option IP_PKTINFO */
};

/* Returns NULL if there is no memory. */
struct net_inbox *net_inbox_open(void);
void net_inbox_close(struct net_inbox *inbox); /* accepts NULL */

/* Fills an empty inbox without waiting, with at most `max_count` buffers, and no more than a burst. */
void net_inbox_read(struct net_inbox *inbox, int fd, uint32_t max_count);

bool net_inbox_is_empty(const struct net_inbox *inbox);

/* Removes the oldest packet. The inbox must not be empty. */
struct net_inbox_packet net_inbox_take(struct net_inbox *inbox);

#endif
