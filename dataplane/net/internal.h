/* net's inside: plan.c (config, sums), mtu.c (how long packets may be), net.c (start, endpoints),
 * eal.c, udp.c (kernel sockets), ports.c (ethdev ports of each fabric), carrier.c (their links),
 * losses.c (what they lost), ethdev.c (Ethernet, IPv4, ARP), backlog.c (what they send), lcores.c
 * (endpoints on several threads, sleeping). */
#ifndef MAROON_NET_INTERNAL_H
#define MAROON_NET_INTERNAL_H

#include <assert.h>
#include <pthread.h>
#include <rte_ether.h>
#include <rte_mbuf.h>
#include <sched.h>
#include <stdatomic.h>

#include "common/sleeper.h"
#include "dataplane/net/net.h"

#define NET_FIFO_COUNT 512 /* datagrams of an endpoint that another endpoint's poll received */
#define NET_ARP_COUNT 64
#define NET_TX_WAITING 512        /* packets for a port whose ring is full */
#define NET_LCORES_RING_COUNT 512 /* packets on the way to or from another lcore */
/* Of a packet of NET_MTU_LONGEST_BYTES with what the kernel puts before it. */
#define NET_LONG_FRAME_BYTES 9216
#define NET_VDEV_BYTES (NET_DEVICE_BYTES + 128)

struct net_arp {
    uint32_t ipv4;
    struct rte_ether_addr mac;
    bool known;
    uint64_t heard_us, asked_us;
};

/* One ethdev port. On a port with one peer no addresses are resolved: whatever is sent arrives. */
struct net_port {
    uint16_t id;
    bool started;
    bool checksums;     /* the port computes them for what is sent */
    uint32_t peer_ipv4; /* 0: a segment */
    struct rte_ether_addr mac;
    struct rte_mbuf *tx[NET_TX_WAITING];
    uint16_t tx_count;
    uint64_t full_us;               /* since when it takes no packet; 0: it does */
    int packet_fds[NET_QUEUES_MAX]; /* of the driver: the kernel counts there; -1: none */
    uint64_t down_since_us;         /* memif, its link; 0: up */
};

/* A thread that uses endpoints. Another one that gives it packets wakes it when it sleeps. */
struct net_lcore {
    struct sleeper sleeper; /* not open: all endpoints are on one lcore */
    uint32_t sleep_us;      /* fabrics without something to poll: grows while nothing comes */
};

/* Written by a thread of its own, read by any. */
struct net_carrier {
    pthread_t thread;
    int end_fd;
    bool runs;
    _Atomic bool lost;
    _Atomic uint32_t losses, returns;
    _Atomic uint64_t missed; /* by the counters of PCI cards */
};

struct rte_ring;

enum net_readiness { NET_UNPOLLED = 0, NET_EMPTY, NET_READABLE };

struct net_endpoint {
    struct net *net;
    struct net_endpoint_config config;
    int fd; /* UDP: the socket. Else: the kernel socket that guards the port; -1: none */
    struct net_packet tx[NET_BURST_COUNT];
    uint32_t tx_count;
    struct rte_mbuf *spare[NET_BURST_COUNT]; /* UDP: buffers for the next receive */
    uint32_t spare_count;
    bool rings;                   /* the guard's socket becomes readable when a datagram comes */
    enum net_readiness readiness; /* UDP: as last polled; valid for one receive */
    struct net_packet fifo[NET_FIFO_COUNT];
    uint32_t fifo_head, fifo_count;
    uint32_t polls_seen; /* the net's poll_count when it last looked */
    /* ethdev, an endpoint on another lcore than the ports': packets from and to their owner */
    struct rte_ring *rx_ring, *tx_ring;
    struct net_counters counters;
    bool joined;                 /* UDP, a further queue: its socket was opened, or cannot be */
    _Atomic uint32_t queue_turn; /* ethdev, a further queue: enum net_queue_turn */
};

/* A further queue is polled by the owner of the ports until the thread of its endpoint runs. */
enum net_queue_turn { NET_QUEUE_OWNERS = 0, NET_QUEUE_WANTED, NET_QUEUE_GIVEN };

struct net {
    struct net_config config;
    struct net_names *names;
    struct security *security;
    struct rte_mempool *pool;
    struct net_endpoint endpoints[NET_ENDPOINTS_MAX];
    struct net_memory memory;
    struct net_port ports[NET_PORTS_MAX]; /* ethdev */
    uint32_t port_count;
    struct net_lcore lcores[NET_LCORES_MAX];
    struct net_arp arp[NET_ARP_COUNT];
    struct net_carrier carrier;
    uint64_t now_us, look_at_us;
    uint64_t missed_counted;     /* of carrier.missed */
    uint64_t announce_at_us;     /* the next time; 0: not known yet */
    uint32_t announcements_left; /* of our address, to a segment */
    uint32_t returns_seen;       /* of carrier.returns */
    uint16_t ip_id;
    uint32_t poll_count; /* of the ports */
    uint32_t queues;     /* of each port */
    /* what came in a further queue and is not its endpoint's: for the owner. NULL: one queue */
    struct rte_ring *strays;
};

/* plan.c */
void net_text(char *text, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Frames of af_packet's rings: so many of so many bytes in each block, which they fill. */
struct net_packet_ring {
    uint32_t frame_bytes, block_bytes, count;
};
struct net_packet_ring net_packet_ring(const struct net_config *config);

/* How the packet pool is made. Buffers that need not be contiguous for a device take half the
 * memory under --no-huge, but then they have no address that a card could use. */
unsigned net_pool_flags(enum net_fabric fabric);

/* EAL's "--lcores=0@(0-3,8)": the main lcore floats over these CPUs; over CPU 0 when there are
 * none. The room is that of the longest text: every other CPU of CPU_SETSIZE. */
#define NET_LCORES_BYTES 4096
void net_lcores_text(const cpu_set_t *cpus, char text[NET_LCORES_BYTES]);

/* Of the hugepages that a heap of `memory_mb` takes, and one to spare. Whole pages: munmap refuses
 * anything else. */
size_t net_hugepages_bytes(uint32_t memory_mb);

/* Are there free pages for all of it? Tried by taking them: a number in a file is not leave. */
bool net_hugepages_free(uint32_t memory_mb);

/* mtu.c */
struct ifreq;
/* What the kernel says of a Linux interface; false: nothing. `data` as the request wants it. */
bool net_interface_ask(const char *name, unsigned long request, struct ifreq *ask);
bool net_takes_long_packets(enum net_fabric fabric);
uint16_t net_links_mtu(const struct net_config *config); /* NET_MTU_BYTES if nobody knows */

/* Receive queues of each port: 1 and more. */
uint32_t net_queues(const struct net_config *config);

/* Of payload: what peers may send. */
static inline uint32_t net_received_max_bytes(const struct net *net) {
    uint16_t mtu = net->config.mtu_bytes;
    return (mtu > NET_MTU_BYTES ? mtu : NET_MTU_BYTES) - 28u;
}

/* udp.c */
int net_udp_open(struct net_endpoint *endpoint, char *ret_error);
uint32_t net_udp_rx(struct net_endpoint *endpoint, struct net_packet *packets, uint32_t max_count);
/* Polls all sockets of `lcore` in one system call. Returns whether any is readable. */
bool net_udp_poll(struct net *net, uint32_t lcore);
void net_udp_flush(struct net_endpoint *endpoint);
int net_guard_open(struct net_endpoint *endpoint);
void net_guard_rearm(struct net_endpoint *endpoint); /* what comes from now on makes it readable */

/* bursts.c: around each burst of a port. What it touches stays mapped until it ends. */
void net_burst_begin(const struct net *net);
void net_burst_end(const struct net *net);

/* links.c: removes what dead processes left where this one serves, and waits (up to 20 s) until
 * the others' sockets are served. Links must not form a circle; lower to higher index never do. */
int net_links_prepare(const struct net_config *config, char *ret_error);

/* Connects memif links again whose serving process has gone and come back. The ports' thread, ten
 * times a second. */
void net_links_mend(struct net *net);

/* ports.c */
int net_ports_arguments(const struct net_config *config, char text[][NET_VDEV_BYTES],
                        const char **ret_arguments);
int net_ports_open(struct net *net, char *ret_error);
void net_ports_close(struct net *net);

/* Whether a Linux interface is up and has a link. */
bool net_interface_runs(const char *name);

/* carrier.c. Returns 0 or MRN_ERR_NO_MEMORY. Close before the ports. */
int net_carrier_open(struct net *net);
void net_carrier_close(struct net *net);

/* losses.c: counts at the first endpoint what the ports lost (PORT_FULL). The ports' thread. */
void net_losses_open(struct net *net, uint32_t number);
void net_losses_look(struct net *net);

/* ethdev.c */
/* Whether another host of a segment answers to our address (RFC 5227, with less patience: the
 * hosts are near, and a node that starts again is waited for). Takes 60 ms when none does; then the
 * address is announced: who knew it on another card follows. */
bool net_ethdev_address_taken(struct net *net, struct rte_ether_addr *ret_mac);
/* Announces it again, and twice after a link came back. The ports' thread, some times a second. */
void net_ethdev_announce(struct net *net);
uint32_t net_ethdev_poll(struct net *net); /* receives bursts into the endpoints' queues */
uint32_t net_ethdev_queue_rx(struct net_endpoint *endpoint, struct net_packet *packets,
                             uint32_t max_count);
void net_ethdev_send(struct net *net, struct net_endpoint *from, struct net_packet *packets,
                     uint32_t count);

/* backlog.c: all by the ports' thread. Counted at `counted`. */
void net_port_put(struct net_endpoint *counted, struct net_port *port, struct rte_mbuf *packet);
void net_ports_flush(struct net_endpoint *counted); /* as much as they take */
bool net_ports_wait(const struct net *net); /* whether something is left: flush again soon */

/* lcores.c */
int net_lcores_open(struct net *net);
void net_lcores_close(struct net *net);
bool net_on_kernel_interface(const struct net *net); /* packets of ours reach the kernel, too */
bool net_lcores_hand_in(struct net_endpoint *to, const struct net_packet *packet);
/* A frame as it came, of a further queue, to the owner, who takes at most NET_BURST_COUNT. */
bool net_lcores_stray(struct net *net, struct rte_mbuf *frame);
uint32_t net_lcores_strays(struct net *net, struct rte_mbuf **ret_frames);
void net_lcores_wake_owner(struct net *net);
uint32_t net_lcores_rx(struct net_endpoint *endpoint, struct net_packet *packets,
                       uint32_t max_count);
void net_lcores_flush(struct net_endpoint *endpoint); /* to the owner */
void net_lcores_send(struct net *net);                /* the owner sends what the others flushed */

#endif
