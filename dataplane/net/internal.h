/* net's inside: plan.c (config, sums), mtu.c (how long packets may be), net.c (start, endpoints),
 * eal.c, udp.c (kernel sockets), device.c (the kernel's view of a card), ports.c (ethdev ports of each
 * fabric), carrier.c (their links), recovery.c (dead ports), losses.c (what they lost), ethdev.c
 * (Ethernet, IPv4), arp.c, queues.c and backlog.c (sending), lcores.c (endpoints on several threads,
 * sleeping), embedded.c (ports in another program). */
#ifndef MAROON_NET_INTERNAL_H
#define MAROON_NET_INTERNAL_H

#include <assert.h>
#include <pthread.h>
#include <rte_ether.h>
#include <rte_mbuf.h>
#include <sched.h>
#include <stdatomic.h>
#include <sys/types.h>

#include "common/sleeper.h"
#include "dataplane/net/buffers.h"
#include "dataplane/net/inbox.h"
#include "dataplane/net/net.h"
#include "dataplane/net/queues.h"
#include "dataplane/net/sources.h"

#define NET_FIFO_COUNT 512 /* datagrams of an endpoint that another endpoint's poll received */
#define NET_LCORES_RING_COUNT 512 /* packets on the way to another lcore */
/* Of a packet of NET_MTU_LONGEST_BYTES with what the kernel puts before it. */
#define NET_LONG_FRAME_BYTES 9216
#define NET_VDEV_BYTES (NET_DEVICE_BYTES + NET_ARGUMENTS_BYTES + 128)
#define NET_XDP_BUFFER_BYTES 4096 /* with its headers; the kernel allows no more */

struct rte_device;

/* One ethdev port. On a port with one peer no addresses are resolved: whatever is sent arrives. */
struct net_port {
    uint16_t id;
    bool is_attached;   /* `id` is valid */
    bool checksums;     /* the port computes them for what is sent */
    uint32_t peer_ipv4; /* 0: a segment */
    struct rte_ether_addr mac;
    struct rte_device
        *device; /* kept, because the driver of a dead port may not report it; NULL: none */
    int packet_fds[NET_QUEUES_MAX]; /* of the driver: the kernel counts there; -1: none */
    uint64_t down_since_us;         /* memif, its link; 0: up */
};

/* A thread that uses endpoints. Another one that gives it packets wakes it when it sleeps. */
struct net_lcore {
    struct sleeper sleeper;   /* not open: all endpoints are on one lcore */
    uint32_t sleep_us;        /* fabrics without something to poll: grows while nothing comes */
    _Atomic bool had_traffic; /* since its last sleep */
};

/* Written by a thread of its own, read by any. */
struct net_carrier {
    pthread_t thread;
    int end_fd;
    bool runs;
    _Atomic bool lost;
    _Atomic uint32_t losses, returns;
    _Atomic uint64_t missed; /* by the counters of PCI cards */
    uint64_t card_missed;    /* that counter when it was last read */
};

struct net_progress {
    uint64_t card_count; /* frames that the card has counted as sent */
    uint64_t own_count;  /* that it had taken just after that count was read */
    uint32_t silent_looks;
    bool counts; /* the card's count has changed since the port started */
};

/* The fields that are not atomic belong to the carrier's thread while it runs. */
struct net_recovery {
    _Atomic bool wants_reset, is_removed; /* set by DPDK's callbacks */
    _Atomic enum net_port_state state;
    _Atomic uint32_t death_count;
    bool is_watching;
    int interface_index;
    uint32_t starved_looks; /* in a row, at which the pool was empty */
    struct net_progress progress;
    uint32_t attempt_count;              /* since the port last worked for long */
    uint64_t attempt_ms;                 /* when the last one ended */
    uint64_t excused_us[NET_LCORES_MAX]; /* of each transmit queue's stall, for lack of a link */
};

struct rte_ring;

enum net_readiness { NET_UNPOLLED = 0, NET_EMPTY, NET_READABLE };

struct net_endpoint {
    struct net *net;
    struct net_endpoint_config config;
    int fd; /* UDP: the socket. Else: the kernel socket that guards the port; -1: none */
    struct net_packet tx[NET_BURST_COUNT];
    uint32_t tx_count;
    bool segments;                /* UDP: it can send several packets as one buffer */
    struct net_inbox *inbox;      /* UDP, once the socket is open */
    bool rings;                   /* the guard's socket becomes readable when a datagram comes */
    enum net_readiness readiness; /* UDP: as last polled; valid for one receive */
    struct net_packet fifo[NET_FIFO_COUNT];
    uint32_t fifo_head, fifo_count;
    uint32_t polls_seen; /* the net's poll_count when it last looked */
    /* ethdev, an endpoint on another lcore than the ports': packets from their owner */
    struct rte_ring *rx_ring;
    struct net_tx_queue *tx_queue; /* ethdev */
    uint64_t now_us;               /* ethdev: of its thread's last net_rx */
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
    struct net_buffers *buffers; /* instead of the pool, for embedded kernel sockets */
    struct net_sources *sources; /* of a node's kernel sockets on all addresses; otherwise NULL */
    struct net_endpoint endpoints[NET_ENDPOINTS_MAX];
    struct net_memory memory;
    struct net_port ports[NET_PORTS_MAX]; /* ethdev */
    uint32_t port_count;
    ino_t xdp_inode;              /* embedded: of the driver's AF_XDP socket; 0: none */
    uint32_t first_device_number; /* in the names of its virtual devices */
    struct net_lcore lcores[NET_LCORES_MAX];
    struct net_queues *port_queues; /* ethdev */
    struct net_carrier carrier;
    struct net_recovery recovery;
    int claim_fd;             /* holds the device (device.c); -1: none */
    bool has_unlocked_memory; /* net_lock_memory has failed */
    uint64_t now_us, look_at_us;
    uint64_t missed_counted;     /* of carrier.missed */
    uint64_t announce_at_us;     /* the next time; 0: not known yet */
    uint32_t announcements_left; /* of our address, to a segment */
    uint32_t returns_seen;       /* of carrier.returns */
    uint32_t poll_count;         /* of the ports */
    uint32_t queues;             /* of each port */
    /* what came in a further queue and is not its endpoint's: for the owner. NULL: one queue */
    struct rte_ring *strays;
};

static inline void net_mbuf_free(struct rte_mbuf *mbuf) {
    if (likely(mbuf->pool != NULL))
        rte_pktmbuf_free(mbuf);
    else
        net_buffers_free(mbuf);
}

/* net.c */
struct net_eal_config net_eal_config_of(const struct net *net);
/* Creates the pool and starts the ports. EAL must be running, and know the devices. */
int net_open_dpdk(struct net *net, char *ret_error);

/* pool.c */
bool net_pool_open(struct net *net);
uint32_t net_pool_close(struct net *net);      /* returns the number of buffers that were in use */
bool net_pool_is_empty(const struct net *net); /* it cannot supply a burst; any thread */

/* eal.c: like net_eal_start, but it leaves no runtime directory and sets no environment variable. */
int net_eal_start_embedded(const struct net_eal_config *config, char *ret_error);

/* embedded.c: net_open_dpdk with EAL and devices, and its reverse. Close after a failure too. */
int net_embedded_open(struct net *net, char *ret_error);
uint32_t net_embedded_close(struct net *net);
/* DPDK's functions that set up and remove devices are not thread-safe. */
void net_devices_lock(void);
void net_devices_unlock(void);

/* device.c: refuses a card that the kernel or another process uses. */
int net_device_claim(struct net *net, char *ret_error);
/* After a PCI port has failed to open: replaces the error if the kernel shows its cause. */
void net_device_explain(const char *device, char *ret_error);

/* threads.c: net_thread_create on this CPU. With NULL, the thread inherits its creator's CPUs. */
int net_thread_create_on(const uint32_t *cpu, pthread_t *ret_thread, void *(*run)(void *),
                         void *argument);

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
/* Polls all sockets of `lcore` in one system call. Returns whether any endpoint has packets. */
bool net_udp_poll(struct net *net, uint32_t lcore);
/* Whether the endpoint has packets that have left its socket. */
static inline bool net_udp_has_packets(const struct net_endpoint *endpoint) {
    return endpoint->inbox && !net_inbox_is_empty(endpoint->inbox);
}
void net_udp_flush(struct net_endpoint *endpoint);
int net_guard_open(struct net_endpoint *endpoint);
void net_guard_rearm(struct net_endpoint *endpoint); /* what comes from now on makes it readable */

/* bursts.c: around each burst of a port. What it touches stays mapped until it ends. */
void net_burst_begin(const struct net *net);
void net_burst_end(const struct net *net);
/* Call this once the fabric's driver is loaded, and before the first burst. */
void net_bursts_guard_driver(const struct net *net);

/* links.c: removes what dead processes left where this one serves, and waits (up to 20 s) until
 * the others' sockets are served. Links must not form a circle; lower to higher index never do. */
int net_links_prepare(const struct net_config *config, char *ret_error);

/* Connects memif links again whose serving process has gone and come back. The ports' thread, ten
 * times a second. */
void net_links_mend(struct net *net);

/* Waits until no memif link is in the middle of connecting, so that its port can be stopped. */
void net_links_settle(const struct net *net);

/* ports.c */
int net_ports_arguments(const struct net *net, char text[][NET_VDEV_BYTES],
                        const char **ret_arguments);
/* Stores the port's id and device. Returns false if DPDK has no such port. */
bool net_port_find(struct net *net, uint32_t number);
/* Of a port that is closed. Until then, DPDK refuses to probe the device again. */
void net_port_remove_device(struct net_port *port);
int net_ports_open(struct net *net, char *ret_error);
void net_ports_close(struct net *net);
/* Configures and starts a port that is stopped. */
int net_port_start(struct net *net, uint32_t number, char *ret_error);
/* For a PCI card: these release the device, and take it again. */
void net_port_probe(struct net *net); /* unless DPDK has the device already */
void net_port_detach(struct net *net);
int net_port_attach(struct net *net, char *ret_error);

/* recovery.c: the first port's events are noted between these two. */
void net_recovery_watch(struct net *net);
void net_recovery_unwatch(struct net *net);
/* The carrier's thread. Returns whether the port works. */
bool net_recovery_look(struct net *net);

/* Whether a Linux interface is up and has a link. */
bool net_interface_runs(const char *name);

/* carrier.c. Returns 0 or MRN_ERR_NO_MEMORY. Close before the ports. */
int net_carrier_open(struct net *net);
void net_carrier_close(struct net *net);
bool net_has_carrier(const struct net *net); /* asks the driver, which may take long */

/* losses.c: counts at the first endpoint what the ports lost (PORT_FULL). The ports' thread. */
void net_losses_open(struct net *net, uint32_t number);
void net_losses_look(struct net *net);

/* arp.c */
/* Whether another host of a segment answers to our address (RFC 5227, with less patience: the
 * hosts are near, and a node that starts again is waited for). Takes 60 ms when none does; then the
 * address is announced: who knew it on another card follows. */
bool net_arp_address_is_taken(struct net *net, struct rte_ether_addr *ret_mac);
/* Announces it again, and twice after a link came back. Drops frames whose next hop is silent. The ports'
 * thread, some times a second. */
void net_arp_tick(struct net *net);
/* Returns whether the frame was ARP for us. The ports' thread; the frame stays the caller's. */
bool net_arp_receive(struct net *net, const struct net_port *port, const struct rte_mbuf *frame);
/* Sends a frame that lacks only its destination, once the next hop is known. Inside the endpoint's gate. */
void net_arp_send(struct net_endpoint *from, struct net_port *port, struct rte_mbuf *frame,
                  uint32_t to_ipv4);

/* ethdev.c */
uint32_t net_ethdev_poll(struct net *net); /* receives bursts into the endpoints' queues */
uint32_t net_ethdev_queue_rx(struct net_endpoint *endpoint, struct net_packet *packets,
                             uint32_t max_count);
void net_ethdev_send(struct net_endpoint *from); /* the packets in `tx` */

/* backlog.c: inside the queue's gate. `counted` is an endpoint of the calling thread. */
void net_backlog_put(struct net_endpoint *counted, struct net_tx_queue *queue,
                     const struct net_port *port, struct rte_mbuf *frame);
void net_backlog_flush(struct net_endpoint *counted, struct net_tx_queue *queue);
/* Outside the gate: sends as much as the ports take. */
void net_backlog_retry(struct net_endpoint *endpoint);
/* Returns the buffers of sent frames to the pool. Inside the gate, or while the queues are suspended. */
void net_backlog_reclaim(const struct net *net, const struct net_tx_queue *queue);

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
/* A reply may follow a packet of this lcore, so the pollers' next sleeps are short. */
void net_lcores_note_traffic(struct net *net, uint32_t lcore);

#endif
