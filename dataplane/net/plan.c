/* What a net's config means, and what it will take: nothing here changes the machine or uses DPDK's
 * libraries, so that tools can link it alone. */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/mellanox.h"
#include "dataplane/net/internal.h"
#include <maroon/error.h>

#define PACKETS_DEFAULT 1024
#define QUEUE_DEFAULT 512
#define SLACK_MB 24         /* for EAL, and for a driver's rings and tables */
#define XDP_SLACK_MB 8      /* this driver's rings are the kernel's memory */
#define XDP_RING_COUNT 2048 /* of its fill ring and its completion ring, whatever the queues are */
/* The flow tables of the driver mlx5 have up to this many buckets, each with a pointer for every possible lcore. */
#define MLX5_BUCKET_COUNT 40960
#define MLX5_BUCKET_BYTES ((RTE_MAX_LCORE + 8) * sizeof(void *))
#define LONG_IN_BLOCK 28 /* they fill 63 pages */

void net_text(char *text, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, NET_TEXT_BYTES, format, arguments);
    va_end(arguments);
}

static const char *const fabric_names[] = {"udp",         "af_packet", "af_xdp", "memif",
                                           "virtio_user", "vhost",     "ring",   "pci"};

const char *net_fabric_name(enum net_fabric fabric) {
    return fabric_names[fabric];
}

int net_fabric_parse(const char *text, enum net_fabric *ret_fabric) {
    for (uint32_t i = 0; i < sizeof fabric_names / sizeof fabric_names[0]; i++)
        if (!strcmp(text, fabric_names[i])) {
            *ret_fabric = (enum net_fabric)i;
            return 0;
        }
    return MRN_ERR_NOT_FOUND;
}

void net_config_default(struct net_config *ret_config, uint16_t udp_port) {
    *ret_config = (struct net_config){.endpoint_count = 1};
    ret_config->endpoints[0] =
        (struct net_endpoint_config){.stage = WIRE_STAGE_INGRESS, .udp_port = udp_port};
}

static bool point_to_point(enum net_fabric fabric) {
    return fabric == NET_FABRIC_MEMIF || fabric == NET_FABRIC_VIRTIO_USER ||
           fabric == NET_FABRIC_VHOST || fabric == NET_FABRIC_RING;
}

uint32_t net_queues(const struct net_config *c) {
    uint32_t queues = 1;
    for (uint32_t i = 0; i < c->endpoint_count; i++)
        queues = c->endpoints[i].queue >= queues ? c->endpoints[i].queue + 1u : queues;
    return queues;
}

static int check_queues(const struct net_config *c, char *ret_error) {
    uint32_t queues = net_queues(c);
    if (queues == 1 || c->fabric == NET_FABRIC_UDP || c->fabric == NET_FABRIC_AF_PACKET ||
        c->fabric == NET_FABRIC_PCI)
        return 0;
    net_text(ret_error, "fabric %s has one receive queue, not %u: leave ingress-queues at 1",
             net_fabric_name(c->fabric), queues);
    return MRN_ERR_INVALID;
}

static int check_ports(const struct net_config *c, char *ret_error) {
    bool links = point_to_point(c->fabric);
    if (!c->port_count || c->port_count > (links ? NET_PORTS_MAX : 1)) {
        net_text(ret_error, links ? "fabric %s needs one to %d links" : "fabric %s needs %d device",
                 net_fabric_name(c->fabric), links ? NET_PORTS_MAX : 1);
        return MRN_ERR_INVALID;
    }
    uint32_t segments = 0;
    for (uint32_t i = 0; i < c->port_count; i++) {
        segments += !c->ports[i].peer_ipv4;
        if (!c->ports[i].device[0]) {
            net_text(ret_error, "fabric %s: port %u needs a device", net_fabric_name(c->fabric), i);
            return MRN_ERR_INVALID;
        }
    }
    if (segments > 1) {
        net_text(ret_error, "fabric %s: only one port may have no peer's address (a switch)",
                 net_fabric_name(c->fabric));
        return MRN_ERR_INVALID;
    }
    return 0;
}

int net_config_check(const struct net_config *c, char *ret_error) {
    if (!c->endpoint_count || c->endpoint_count > NET_ENDPOINTS_MAX) {
        net_text(ret_error, "%u endpoints: 1 to %d are possible", c->endpoint_count,
                 NET_ENDPOINTS_MAX);
        return MRN_ERR_INVALID;
    }
    for (uint32_t i = 0; i < c->endpoint_count; i++) {
        if (c->endpoints[i].lcore >= NET_LCORES_MAX) {
            net_text(ret_error, "lcore %u: 0 to %d are possible", c->endpoints[i].lcore,
                     NET_LCORES_MAX - 1);
            return MRN_ERR_INVALID;
        }
        if (c->endpoints[i].queue >= NET_QUEUES_MAX) {
            net_text(ret_error, "queue %u: 0 to %d are possible", c->endpoints[i].queue,
                     NET_QUEUES_MAX - 1);
            return MRN_ERR_INVALID;
        }
        if (c->fabric != NET_FABRIC_UDP && !c->endpoints[i].udp_port) {
            net_text(ret_error, "fabric %s needs a UDP port for each endpoint",
                     net_fabric_name(c->fabric));
            return MRN_ERR_INVALID;
        }
    }
    if (check_queues(c, ret_error) || (c->fabric != NET_FABRIC_UDP && check_ports(c, ret_error)))
        return MRN_ERR_INVALID;
    int longest = net_takes_long_packets(c->fabric) ? NET_MTU_LONGEST_BYTES : NET_MTU_BYTES;
    if (c->mtu_bytes && (c->mtu_bytes > longest || c->mtu_bytes < NET_MTU_LEAST_BYTES)) {
        net_text(ret_error, "mtu %u: fabric %s takes %d to %d bytes", c->mtu_bytes,
                 net_fabric_name(c->fabric), NET_MTU_LEAST_BYTES, longest);
        return MRN_ERR_INVALID;
    }
    if (c->prefix_bits > 32) {
        net_text(ret_error, "prefix %u is out of range", c->prefix_bits);
        return MRN_ERR_INVALID;
    }
    return 0;
}

struct net_packet_ring net_packet_ring(const struct net_config *c) {
    uint32_t count = c->queue_count ? c->queue_count : QUEUE_DEFAULT;
    if (net_links_mtu(c) <= NET_MTU_BYTES)
        return (struct net_packet_ring){2048, 65536, count};
    uint32_t blocks = count / LONG_IN_BLOCK;
    return (struct net_packet_ring){NET_LONG_FRAME_BYTES, NET_LONG_FRAME_BYTES * LONG_IN_BLOCK,
                                    (blocks ? blocks : 1) * LONG_IN_BLOCK};
}

/* In zero-copy mode, the kernel discards a buffer that crosses a page, and some cards round the room of a
 * buffer down to whole KiB. So each buffer is exactly one page. */
static void plan_xdp_buffers(struct net_memory *m) {
    const size_t header_bytes =
        RTE_ALIGN_CEIL(sizeof(struct rte_mempool_objhdr), RTE_MEMPOOL_ALIGN);
    m->data_bytes = (uint32_t)(NET_XDP_BUFFER_BYTES - header_bytes - sizeof(struct rte_mbuf));
    m->mbuf_bytes = NET_XDP_BUFFER_BYTES;
    m->pool_bytes = (uint64_t)m->mbuf_count * (m->mbuf_bytes + 2 * sizeof(void *));
}

/* The most buffers that one port's driver keeps, for receiving and of what it has sent. */
static uint32_t driver_buffer_count(const struct net_config *c, uint32_t queue) {
    return queue + (c->fabric == NET_FABRIC_AF_XDP ? 2 * XDP_RING_COUNT : net_queues(c) * queue);
}

static uint64_t slack_bytes(const struct net_config *c) {
    const bool is_mlx5 = c->fabric == NET_FABRIC_PCI && mellanox_is_port(c->ports[0].device);
    const uint64_t usual_mb = c->fabric == NET_FABRIC_AF_XDP ? XDP_SLACK_MB : SLACK_MB;
    return (usual_mb << 20) + (is_mlx5 ? MLX5_BUCKET_COUNT * MLX5_BUCKET_BYTES : 0);
}

void net_memory_plan(const struct net_config *c, struct net_memory *m) {
    uint32_t queue = c->queue_count ? c->queue_count : QUEUE_DEFAULT;
    uint32_t held = c->packet_count ? c->packet_count : PACKETS_DEFAULT;
    memset(m, 0, sizeof *m);
    uint32_t ports = c->port_count ? c->port_count : 1, foreign = 0;
    for (uint32_t i = 0; i < c->endpoint_count; i++)
        foreign += c->fabric != NET_FABRIC_UDP && c->endpoints[i].lcore != c->endpoints[0].lcore;
    m->mbuf_count = held + ports * driver_buffer_count(c, queue) +
                    foreign * (NET_LCORES_RING_COUNT + queue) +
                    c->endpoint_count * (2 * NET_BURST_COUNT + NET_FIFO_COUNT);
    m->rings_bytes = (uint64_t)foreign * NET_LCORES_RING_COUNT * sizeof(struct net_packet);
    m->data_bytes = net_links_mtu(c) <= NET_MTU_BYTES ? RTE_MBUF_DEFAULT_BUF_SIZE
                                                      : NET_LONG_FRAME_BYTES + RTE_PKTMBUF_HEADROOM;
    m->mbuf_bytes = m->data_bytes + (uint32_t)sizeof(struct rte_mbuf) + 64 + 128;
    m->pool_bytes =
        (uint64_t)m->mbuf_count * m->mbuf_bytes * 2 /* one in each page under --no-huge */;
    if (c->fabric == NET_FABRIC_AF_XDP)
        plan_xdp_buffers(m);
    m->other_bytes = c->other_bytes;
    m->slack_bytes = slack_bytes(c);
    struct net_packet_ring ring = net_packet_ring(c);
    m->kernel_bytes = c->fabric == NET_FABRIC_AF_PACKET
                          ? net_queues(c) * 2 * (uint64_t)ring.count * ring.frame_bytes
                          : 0;
    m->memory_mb = (uint32_t)((m->pool_bytes + m->rings_bytes + m->other_bytes + m->slack_bytes +
                               (1 << 20) - 1) >>
                              20);
}

unsigned net_pool_flags(enum net_fabric fabric) {
    if (fabric == NET_FABRIC_AF_XDP) /* no padding between buffers */
        return RTE_MEMPOOL_F_NO_IOVA_CONTIG | RTE_MEMPOOL_F_NO_SPREAD;
    return fabric == NET_FABRIC_PCI ? 0 : RTE_MEMPOOL_F_NO_IOVA_CONTIG;
}

/* ---- what EAL is told of the machine ---- */

void net_lcores_text(const cpu_set_t *cpus, char text[NET_LCORES_BYTES]) {
    size_t at = (size_t)snprintf(text, NET_LCORES_BYTES, "--lcores=0@(");
    const size_t begin = at;
    for (size_t from = 0, to; from < CPU_SETSIZE; from = to + 1) {
        to = from;
        if (!CPU_ISSET(from, cpus))
            continue;
        while (to + 1 < CPU_SETSIZE && CPU_ISSET(to + 1, cpus))
            to++;
        at += (size_t)snprintf(text + at, NET_LCORES_BYTES - at, "%s%zu", at == begin ? "" : ",",
                               from);
        if (to > from)
            at += (size_t)snprintf(text + at, NET_LCORES_BYTES - at, "-%zu", to);
    }
    snprintf(text + at, NET_LCORES_BYTES - at, at == begin ? "0)" : ")");
}

size_t net_hugepages_bytes(uint32_t memory_mb) {
    const size_t page = (size_t)2 << 20, bytes = (size_t)memory_mb << 20;
    return (bytes + page - 1) / page * page + page;
}
