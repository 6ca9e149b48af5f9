/* Ethernet, IPv4, UDP and ARP on the ports; by the thread that owns them. */
#include <arpa/inet.h>
#include <netinet/in.h>
#include <string.h>
#include <unistd.h>

#include "dataplane/net/internal.h"
#include <maroon/error.h>
#include <rte_arp.h>
#include <rte_ethdev.h>
#include <rte_ip.h>
#include <rte_udp.h>

#define ARP_ASK_US 100000   /* between two questions for one address */
#define ARP_AGE_US 60000000 /* asked again after it, used until answered */
#define PROBE_MS 60         /* for which we listen whether our address is somebody else's */
#define PROBE_AGAIN_MS 20
#define ANNOUNCEMENTS 2 /* RFC 5227 */
#define ANNOUNCE_AGAIN_US 2000000
#define HEADERS_BYTES \
    (sizeof(struct rte_ether_hdr) + sizeof(struct rte_ipv4_hdr) + sizeof(struct rte_udp_hdr))

/* ---- ARP (RFC 826) ---- */

static struct net_arp *arp_find(struct net *net, uint32_t ipv4) {
    struct net_arp *oldest = &net->arp[0];
    for (uint32_t i = 0; i < NET_ARP_COUNT; i++) {
        if (net->arp[i].ipv4 == ipv4)
            return &net->arp[i];
        if (net->arp[i].heard_us < oldest->heard_us)
            oldest = &net->arp[i];
    }
    *oldest = (struct net_arp){.ipv4 = ipv4, .heard_us = net->now_us};
    return oldest;
}

static void arp_send(struct net *net, const struct net_port *port, uint16_t operation,
                     uint32_t from_ipv4, const struct rte_ether_addr *to_mac, uint32_t to_ipv4) {
    struct rte_mbuf *m = rte_pktmbuf_alloc(net->pool);
    if (!m)
        return;
    struct {
        struct rte_ether_hdr ether;
        struct rte_arp_hdr arp;
    } __attribute__((packed, aligned(2))) *frame = (void *)rte_pktmbuf_append(m, sizeof *frame);
    memset(frame, 0, sizeof *frame);
    frame->ether.src_addr = port->mac;
    frame->ether.ether_type = htons(RTE_ETHER_TYPE_ARP);
    memset(&frame->ether.dst_addr, 0xff, sizeof frame->ether.dst_addr);
    if (to_mac)
        frame->ether.dst_addr = frame->arp.arp_data.arp_tha = *to_mac;
    frame->arp.arp_hardware = htons(RTE_ARP_HRD_ETHER);
    frame->arp.arp_protocol = htons(RTE_ETHER_TYPE_IPV4);
    frame->arp.arp_hlen = RTE_ETHER_ADDR_LEN;
    frame->arp.arp_plen = 4;
    frame->arp.arp_opcode = htons(operation);
    frame->arp.arp_data.arp_sha = port->mac;
    frame->arp.arp_data.arp_sip = htonl(from_ipv4);
    frame->arp.arp_data.arp_tip = htonl(to_ipv4);
    if (rte_eth_tx_burst(port->id, 0, &m, 1) != 1)
        rte_pktmbuf_free(m);
}

/* An address whose packets can come straight to us: of our subnet, or the gateway's. */
static bool neighbour(const struct net *net, uint32_t ipv4) {
    uint32_t mask = UINT32_MAX << (32 - net->config.prefix_bits);
    return net_ipv4_unicast(ipv4) && ipv4 != net->config.ipv4 &&
           ((ipv4 & mask) == (net->config.ipv4 & mask) || ipv4 == net->config.gateway_ipv4);
}

/* Whether the frame is well-formed ARP. */
static bool arp_read(const struct rte_mbuf *m, struct rte_arp_hdr *ret_arp) {
    if (rte_pktmbuf_data_len(m) < sizeof(struct rte_ether_hdr) + sizeof *ret_arp)
        return false;
    memcpy(ret_arp, rte_pktmbuf_mtod_offset(m, void *, sizeof(struct rte_ether_hdr)),
           sizeof *ret_arp);
    return ret_arp->arp_hardware == htons(RTE_ARP_HRD_ETHER) &&
           ret_arp->arp_protocol == htons(RTE_ETHER_TYPE_IPV4) &&
           ret_arp->arp_hlen == RTE_ETHER_ADDR_LEN && ret_arp->arp_plen == 4 &&
           rte_is_valid_assigned_ether_addr(&ret_arp->arp_data.arp_sha);
}

/* On af_packet the kernel sees the question, too, and answers. */
static void arp_answer(struct net *net, const struct net_port *port,
                       const struct rte_arp_hdr *asked) {
    if (ntohs(asked->arp_opcode) == RTE_ARP_OP_REQUEST &&
        net->config.fabric != NET_FABRIC_AF_PACKET)
        arp_send(net, port, RTE_ARP_OP_REPLY, net->config.ipv4, &asked->arp_data.arp_sha,
                 ntohl(asked->arp_data.arp_sip));
}

/* A host that announces itself to all, or asks for another, may have moved to another card: known
 * addresses follow it (RFC 826), so that nobody waits until they are old. */
static void arp_correct(struct net *net, const struct rte_arp_hdr *arp) {
    uint32_t sender = ntohl(arp->arp_data.arp_sip);
    for (uint32_t i = 0; i < NET_ARP_COUNT; i++)
        if (net->arp[i].known && net->arp[i].ipv4 == sender)
            net->arp[i].mac = arp->arp_data.arp_sha;
}

/* Learns from what is meant for us only; whoever else speaks here can't push known ones out. */
static void arp_take(struct net *net, const struct net_port *port, const struct rte_mbuf *m) {
    struct rte_arp_hdr arp;
    bool read = arp_read(m, &arp);
    bool good = read && ntohl(arp.arp_data.arp_tip) == net->config.ipv4;
    uint32_t sender = good ? ntohl(arp.arp_data.arp_sip) : 0;
    if (good && !sender) { /* RFC 5227: who would use our address asks whether it is free */
        arp_answer(net, port, &arp);
        return;
    }
    if (!good || !neighbour(net, sender)) {
        if (read && !good)
            arp_correct(net, &arp);
        net->endpoints[0].counters.drops[WIRE_DROP_NOT_OURS]++;
        return;
    }
    struct net_arp *a = arp_find(net, sender);
    a->mac = arp.arp_data.arp_sha;
    a->known = true;
    a->heard_us = net->now_us;
    arp_answer(net, port, &arp);
}

/* MAC of the next hop, or NULL while it is being asked for. */
static const struct rte_ether_addr *arp_resolve(struct net *net, const struct net_port *port,
                                                uint32_t ipv4) {
    if (!neighbour(net, ipv4))
        ipv4 = net->config.gateway_ipv4;
    if (!ipv4)
        return NULL;
    struct net_arp *a = arp_find(net, ipv4);
    bool old = a->known && net->now_us - a->heard_us > ARP_AGE_US;
    if ((!a->known || old) && (!a->asked_us || net->now_us - a->asked_us >= ARP_ASK_US)) {
        a->asked_us = net->now_us;
        arp_send(net, port, RTE_ARP_OP_REQUEST, net->config.ipv4, NULL, ipv4);
    }
    return a->known ? &a->mac : NULL;
}

/* Whether one of the frames that came says that our address is its sender's. The frames are freed:
 * nobody waits for any yet. */
static bool heard_our_address(const struct net *net, const struct net_port *port, uint16_t queue,
                              struct rte_ether_addr *ret_mac) {
    struct rte_mbuf *burst[NET_BURST_COUNT];
    struct rte_arp_hdr arp;
    bool heard = false;
    uint16_t count = rte_eth_rx_burst(port->id, queue, burst, NET_BURST_COUNT);
    for (uint16_t i = 0; i < count; i++) {
        const struct rte_ether_hdr *ether = rte_pktmbuf_mtod(burst[i], void *);
        if (ether->ether_type == htons(RTE_ETHER_TYPE_ARP) && arp_read(burst[i], &arp) &&
            ntohl(arp.arp_data.arp_sip) == net->config.ipv4 &&
            !rte_is_same_ether_addr(&arp.arp_data.arp_sha, &port->mac)) {
            *ret_mac = arp.arp_data.arp_sha;
            heard = true;
        }
    }
    rte_pktmbuf_free_bulk(burst, count);
    return heard;
}

static bool segment(const struct net *net, const struct net_port *port) {
    return !port->peer_ipv4 && net->config.fabric != NET_FABRIC_RING;
}

static void announce(struct net *net) {
    for (uint32_t p = 0; p < net->port_count; p++)
        if (segment(net, &net->ports[p]))
            arp_send(net, &net->ports[p], RTE_ARP_OP_REQUEST, net->config.ipv4, NULL,
                     net->config.ipv4);
}

bool net_ethdev_address_taken(struct net *net, struct rte_ether_addr *ret_mac) {
    for (uint32_t p = 0; p < net->port_count; p++) {
        const struct net_port *port = &net->ports[p];
        if (!segment(net, port))
            continue; /* between two, or within this process */
        for (uint32_t ms = 0; ms < PROBE_MS; ms++) {
            if (ms % PROBE_AGAIN_MS == 0) /* from no address: nobody learns a wrong one */
                arp_send(net, port, RTE_ARP_OP_REQUEST, 0, NULL, net->config.ipv4);
            usleep(1000);
            for (uint16_t queue = 0; queue < net->queues; queue++)
                if (heard_our_address(net, port, queue, ret_mac))
                    return true;
        }
    }
    announce(net);
    net->announcements_left = ANNOUNCEMENTS - 1;
    return false;
}

void net_ethdev_announce(struct net *net) {
    uint32_t returns = atomic_load_explicit(&net->carrier.returns, memory_order_relaxed);
    if (returns != net->returns_seen) { /* we may hang on another switch now */
        net->returns_seen = returns;
        net->announcements_left = ANNOUNCEMENTS;
        net->announce_at_us = net->now_us;
    } else if (!net->announce_at_us)
        net->announce_at_us = net->now_us + ANNOUNCE_AGAIN_US;
    if (!net->announcements_left || net->now_us < net->announce_at_us)
        return;
    net->announcements_left--;
    net->announce_at_us = net->now_us + ANNOUNCE_AGAIN_US;
    announce(net);
}

/* ---- receive ---- */

static enum wire_drop parse(struct net *net, const struct net_port *port, struct rte_mbuf *m,
                            struct net_packet *ret_packet, struct net_endpoint **ret_to) {
    const struct rte_ether_hdr *ether = rte_pktmbuf_mtod(m, void *);
    if (m->nb_segs != 1) /* some cards use only a power of two of a long buffer */
        (void)rte_pktmbuf_linearize(m);
    if (rte_pktmbuf_data_len(m) < HEADERS_BYTES || ether->ether_type != htons(RTE_ETHER_TYPE_IPV4))
        return WIRE_DROP_NOT_OURS;
    if (!port->peer_ipv4 && rte_is_same_ether_addr(&ether->src_addr, &port->mac))
        return WIRE_DROP_OUTGOING; /* af_packet shows what the kernel sends, too */
    const struct rte_ipv4_hdr *ip = (const void *)(ether + 1);
    if (ip->dst_addr != htonl(net->config.ipv4) || ip->next_proto_id != IPPROTO_UDP)
        return WIRE_DROP_NOT_OURS;
    const struct rte_udp_hdr *udp = (const void *)(ip + 1);
    uint32_t ip_bytes = ntohs(ip->total_length), udp_bytes = ntohs(udp->dgram_len);
    if (ip->version_ihl != RTE_IPV4_VHL_DEF ||
        (ntohs(ip->fragment_offset) & ~RTE_IPV4_HDR_DF_FLAG) ||
        ip_bytes > rte_pktmbuf_data_len(m) - sizeof *ether || ip_bytes < sizeof *ip + sizeof *udp ||
        udp_bytes < sizeof *udp || udp_bytes > ip_bytes - sizeof *ip || m->nb_segs != 1)
        return WIRE_DROP_IP_MALFORMED;
    if ((m->ol_flags & RTE_MBUF_F_RX_IP_CKSUM_MASK) == RTE_MBUF_F_RX_IP_CKSUM_BAD ||
        (m->ol_flags & RTE_MBUF_F_RX_L4_CKSUM_MASK) == RTE_MBUF_F_RX_L4_CKSUM_BAD)
        return WIRE_DROP_UDP_CHECKSUM;
    if (rte_ipv4_cksum(ip) != 0)
        return WIRE_DROP_IP_MALFORMED;
    if (udp_bytes - sizeof *udp > net_received_max_bytes(net))
        return WIRE_DROP_FRAME_LENGTH;
    struct net_endpoint *to = NULL;
    for (uint32_t i = 0; i < net->config.endpoint_count; i++)
        if (net->endpoints[i].config.udp_port == ntohs(udp->dst_port) &&
            !net->endpoints[i].config.queue)
            to = &net->endpoints[i];
    if (!to || !net_ipv4_unicast(ntohl(ip->src_addr)))
        return WIRE_DROP_NOT_OURS;
    *ret_packet = (struct net_packet){
        .mbuf = m,
        .bytes = (uint8_t *)(uintptr_t)(udp + 1),
        .length_bytes = udp_bytes - (uint32_t)sizeof *udp,
        .address = {.ipv4 = ntohl(ip->src_addr), .port = ntohs(udp->src_port)},
    };
    *ret_to = to;
    return WIRE_DROP_NONE;
}

static void take(struct net *net, const struct net_port *port, struct rte_mbuf *m) {
    const struct rte_ether_hdr *ether = rte_pktmbuf_mtod(m, void *);
    struct net_packet packet;
    struct net_endpoint *to;
    if (rte_pktmbuf_data_len(m) >= sizeof *ether &&
        ether->ether_type == htons(RTE_ETHER_TYPE_ARP) &&
        !rte_is_same_ether_addr(&ether->src_addr, &port->mac)) {
        arp_take(net, port, m);
        rte_pktmbuf_free(m);
        return;
    }
    enum wire_drop drop = parse(net, port, m, &packet, &to);
    if (drop == WIRE_DROP_NONE && to->rx_ring) {
        if (net_lcores_hand_in(to, &packet))
            return;
        drop = WIRE_DROP_RING_FULL;
    } else if (drop == WIRE_DROP_NONE && to->fifo_count == NET_FIFO_COUNT)
        drop = WIRE_DROP_RING_FULL;
    if (drop == WIRE_DROP_NONE)
        to->fifo[(to->fifo_head + to->fifo_count++) % NET_FIFO_COUNT] = packet;
    else {
        net->endpoints[0].counters.drops[drop]++;
        rte_pktmbuf_free(m);
    }
}

static uint32_t poll_queue(struct net *net, const struct net_port *port, uint16_t queue) {
    struct rte_mbuf *burst[NET_BURST_COUNT];
    net_burst_begin(net);
    uint16_t count = rte_eth_rx_burst(port->id, queue, burst, NET_BURST_COUNT);
    net_burst_end(net);
    for (uint16_t i = 0; i < count; i++)
        take(net, port, burst[i]);
    return count;
}

/* There is one port then. */
static uint32_t poll_further_queues(struct net *net) {
    struct rte_mbuf *frames[NET_BURST_COUNT];
    uint32_t total = 0, count = net_lcores_strays(net, frames);
    for (uint32_t i = 0; i < count; i++)
        take(net, &net->ports[0], frames[i]);
    for (uint32_t i = 0; i < net->config.endpoint_count; i++) {
        struct net_endpoint *e = &net->endpoints[i];
        uint32_t turn = atomic_load_explicit(&e->queue_turn, memory_order_acquire);
        if (e->config.queue && turn == NET_QUEUE_OWNERS)
            total += poll_queue(net, &net->ports[0], e->config.queue);
        else if (turn == NET_QUEUE_WANTED) /* release: what the driver wrote here is seen there */
            atomic_store_explicit(&e->queue_turn, NET_QUEUE_GIVEN, memory_order_release);
    }
    return total + count;
}

uint32_t net_ethdev_poll(struct net *net) {
    uint32_t total = 0;
    net_ports_flush(&net->endpoints[0]);
    for (uint32_t p = 0; p < net->port_count; p++)
        total += poll_queue(net, &net->ports[p], 0);
    return net->strays ? total + poll_further_queues(net) : total;
}

/* What is its endpoint's it takes; ARP and what is another stage's is for the owner. */
uint32_t net_ethdev_queue_rx(struct net_endpoint *e, struct net_packet *packets,
                             uint32_t max_count) {
    struct net *net = e->net;
    struct rte_mbuf *burst[NET_BURST_COUNT];
    struct net_endpoint *to;
    uint32_t taken = 0, turn = atomic_load_explicit(&e->queue_turn, memory_order_acquire);
    if (turn == NET_QUEUE_OWNERS) {
        atomic_store_explicit(&e->queue_turn, NET_QUEUE_WANTED, memory_order_release);
        net_lcores_wake_owner(net);
    }
    if (turn != NET_QUEUE_GIVEN)
        return 0;
    uint16_t count =
        rte_eth_rx_burst(net->ports[0].id, e->config.queue, burst, (uint16_t)max_count);
    for (uint16_t i = 0; i < count; i++) {
        enum wire_drop drop = parse(net, &net->ports[0], burst[i], &packets[taken], &to);
        if (drop == WIRE_DROP_NONE && to->config.udp_port == e->config.udp_port) {
            taken++;
            continue;
        }
        const struct rte_ether_hdr *ether = rte_pktmbuf_mtod(burst[i], void *);
        if (drop == WIRE_DROP_NONE || ether->ether_type == htons(RTE_ETHER_TYPE_ARP)) {
            if (net_lcores_stray(net, burst[i]))
                continue;
            drop = WIRE_DROP_RING_FULL;
        }
        e->counters.drops[drop]++;
        rte_pktmbuf_free(burst[i]);
    }
    return taken;
}

/* ---- send ---- */

/* The port behind which the address lies: its own, or the segment. */
static struct net_port *port_of(struct net *net, uint32_t ipv4) {
    struct net_port *segment = NULL;
    for (uint32_t i = 0; i < net->port_count; i++) {
        if (net->ports[i].peer_ipv4 == ipv4)
            return &net->ports[i];
        if (!net->ports[i].peer_ipv4)
            segment = &net->ports[i];
    }
    return segment;
}

static struct net_port *headers(struct net *net, uint16_t source_port, struct net_packet *p,
                                uint64_t drops[WIRE_DROP_COUNT]) {
    static const struct rte_ether_addr whoever = {{2, 0, 0, 0, 0, 1}}; /* there is only one */
    struct net_port *port = port_of(net, p->address.ipv4);
    bool own = p->address.ipv4 == net->config.ipv4; /* before somebody is asked for it */
    const struct rte_ether_addr *mac = !port || own      ? NULL
                                       : port->peer_ipv4 ? &whoever
                                                         : arp_resolve(net, port, p->address.ipv4);
    if (!mac) {
        drops[own ? WIRE_DROP_NOT_OURS : WIRE_DROP_UNREACHABLE]++;
        return NULL;
    }
    rte_pktmbuf_append(p->mbuf, (uint16_t)p->length_bytes);
    struct rte_ether_hdr *ether = (void *)rte_pktmbuf_prepend(p->mbuf, HEADERS_BYTES);
    struct rte_ipv4_hdr *ip = (void *)(ether + 1);
    struct rte_udp_hdr *udp = (void *)(ip + 1);
    ether->dst_addr = *mac;
    ether->src_addr = port->mac;
    ether->ether_type = htons(RTE_ETHER_TYPE_IPV4);
    *ip = (struct rte_ipv4_hdr){
        .version_ihl = RTE_IPV4_VHL_DEF,
        .total_length = htons((uint16_t)(sizeof *ip + sizeof *udp + p->length_bytes)),
        .packet_id = htons(net->ip_id++),
        /* A router may cut it up: DF would lose it, mostly silently. Not a longer one than every
           link takes: whether it comes through whole is what its probe asks. */
        .fragment_offset =
            htons(p->length_bytes > NET_PAYLOAD_MAX_BYTES ? RTE_IPV4_HDR_DF_FLAG : 0),
        .time_to_live = 64,
        .next_proto_id = IPPROTO_UDP,
        .src_addr = htonl(net->config.ipv4),
        .dst_addr = htonl(p->address.ipv4),
    };
    *udp = (struct rte_udp_hdr){.src_port = htons(source_port),
                                .dst_port = htons(p->address.port),
                                .dgram_len = htons((uint16_t)(sizeof *udp + p->length_bytes))};
    if (port->checksums) { /* the port fills both in; it wants the sum of the pseudo header */
        p->mbuf->l2_len = sizeof *ether;
        p->mbuf->l3_len = sizeof *ip;
        p->mbuf->ol_flags |= RTE_MBUF_F_TX_IPV4 | RTE_MBUF_F_TX_IP_CKSUM | RTE_MBUF_F_TX_UDP_CKSUM;
        udp->dgram_cksum = rte_ipv4_phdr_cksum(ip, p->mbuf->ol_flags);
    } else /* UDP's stays 0, which is none (RFC 768): the payload has a better one of its own */
        ip->hdr_checksum = rte_ipv4_cksum(ip);
    return port;
}

/* Counted where the owner's thread may write: at `from`, or at the first endpoint for another's. */
void net_ethdev_send(struct net *net, struct net_endpoint *from, struct net_packet *packets,
                     uint32_t count) {
    struct net_endpoint *counted = from->tx_ring ? &net->endpoints[0] : from;
    for (uint32_t i = 0; i < count; i++) {
        struct net_port *port =
            headers(net, from->config.udp_port, &packets[i], counted->counters.drops);
        if (!port) {
            rte_pktmbuf_free(packets[i].mbuf);
            continue;
        }
        counted->counters.tx_bytes += packets[i].length_bytes;
        net_port_put(counted, port, packets[i].mbuf);
    }
    net_ports_flush(counted);
}
