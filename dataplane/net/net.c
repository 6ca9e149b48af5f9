#include "dataplane/net/net.h"

#include <assert.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "dataplane/net/internal.h"
#include <maroon/error.h>
#include <rte_eal.h>
#include <rte_errno.h>
#include <rte_ethdev.h>

#define LOOK_US 100000

struct net_eal_config net_eal_config_of(const struct net *net) {
    const struct net_config *c = &net->config;
    struct net_eal_config eal = c->eal;
    if (!eal.memory_mb)
        eal.memory_mb = net->memory.memory_mb;
    /* A virtio-user port shares all memory with its peer: a file of small pages can be shared. */
    if (c->fabric == NET_FABRIC_VIRTIO_USER && eal.hugepages == NET_HUGEPAGES_AUTO)
        eal.hugepages = NET_HUGEPAGES_OFF;
    if (c->fabric == NET_FABRIC_PCI) {
        eal.pci = true;
        eal.pci_address = c->ports[0].device;
        eal.pci_arguments = c->ports[0].arguments;
    }
    return eal;
}

/* EAL learns of the device by its arguments. */
static int eal_for(const struct net *net, char *ret_error) {
    const struct net_config *c = &net->config;
    struct net_eal_config eal = net_eal_config_of(net);
    char vdevs[NET_PORTS_MAX][NET_VDEV_BYTES];
    const char *arguments[24];
    uint32_t count = (uint32_t)net_ports_arguments(net, vdevs, arguments);
    for (uint32_t i = 0; i < c->eal.extra_arg_count && count < 24; i++)
        arguments[count++] = c->eal.extra_args[i];
    eal.extra_args = arguments;
    eal.extra_arg_count = count;
    int error = net_eal_start(&eal, ret_error);
    return error == MRN_ERR_EXISTS ? 0 : error;
}

/* Long packets that nobody asked for must not take more memory than there is for short ones. */
static uint16_t mtu_with_memory(const struct net_config *config) {
    struct net_config usual = *config;
    struct net_memory most, least;
    uint16_t mtu = net_links_mtu(config);
    if (config->mtu_bytes || mtu <= NET_MTU_BYTES)
        return mtu;
    usual.mtu_bytes = NET_MTU_BYTES;
    net_memory_plan(config, &most);
    net_memory_plan(&usual, &least);
    bool short_of_pages = config->eal.hugepages != NET_HUGEPAGES_OFF &&
                          !net_hugepages_free(most.memory_mb) &&
                          net_hugepages_free(least.memory_mb);
    bool fits = config->eal.memory_mb ? config->eal.memory_mb >= most.memory_mb : !short_of_pages;
    return fits ? mtu : NET_MTU_BYTES;
}

int net_open_dpdk(struct net *net, char *ret_error) {
    const struct net_config *c = &net->config;
    if (!net_pool_open(net)) {
        net_text(ret_error, "no memory for %u packet buffers: raise memory_mb above %u%s",
                 net->memory.mbuf_count, net->memory.memory_mb,
                 c->embedding.is_embedded ? " for each connection; the first one sets it for all"
                                          : "");
        return MRN_ERR_NO_MEMORY;
    }
    return c->fabric == NET_FABRIC_UDP ? 0 : net_ports_open(net, ret_error);
}

static int open_buffers_and_ports(struct net *net, char *ret_error) {
    if (!net->config.embedding.is_embedded) {
        int error = net_device_claim(net, ret_error);
        if (!error)
            error = eal_for(net, ret_error);
        return error ? error : net_open_dpdk(net, ret_error);
    }
    assert(net->config.endpoint_count == 1);
    if (net->config.fabric != NET_FABRIC_UDP)
        return net_embedded_open(net, ret_error);
    net->buffers = net_buffers_open(net->memory.mbuf_count, net->memory.data_bytes);
    if (net->buffers)
        return 0;
    net_text(ret_error, "no memory for %u packet buffers", net->memory.mbuf_count);
    return MRN_ERR_NO_MEMORY;
}

/* Returns the number of buffers that were still in use. */
static uint32_t close_buffers_and_ports(struct net *net) {
    if (!net->config.embedding.is_embedded) {
        net_ports_close(net);
        return net_pool_close(net);
    }
    if (net->config.fabric != NET_FABRIC_UDP)
        return net_embedded_close(net);
    return net->buffers ? net_buffers_close(net->buffers) : 0;
}

int net_start(const struct net_config *config, struct net **ret_net, char *ret_error) {
    int error = net_config_check(config, ret_error);
    if (error)
        return error;
    struct net *net = calloc(1, sizeof *net);
    if (!net) {
        net_text(ret_error, "no memory");
        return MRN_ERR_NO_MEMORY;
    }
    net->config = *config;
    net->queues = net_queues(config);
    net->config.mtu_bytes = mtu_with_memory(config);
    net_memory_plan(&net->config, &net->memory);
    net->claim_fd = -1;
    for (uint32_t i = 0; i < NET_ENDPOINTS_MAX; i++)
        net->endpoints[i].fd = -1;
    error = net_links_prepare(config, ret_error);
    if (!error)
        error = open_buffers_and_ports(net, ret_error);
    if (error == MRN_ERR_UNAVAILABLE && config->fabric == NET_FABRIC_PCI)
        net_device_explain(config->ports[0].device, ret_error);
    struct rte_ether_addr other;
    if (!error && net_arp_address_is_taken(net, &other)) {
        char mac[RTE_ETHER_ADDR_FMT_SIZE];
        uint32_t own = net->config.ipv4;
        rte_ether_format_addr(mac, sizeof mac, &other);
        net_text(
            ret_error,
            "another host has our address %u.%u.%u.%u: its MAC is %s. Give each host an address "
            "of its own",
            own >> 24, own >> 16 & 255, own >> 8 & 255, own & 255, mac);
        error = MRN_ERR_EXISTS;
    }
    for (uint32_t i = 0; !error && i < config->endpoint_count; i++) {
        net->endpoints[i].net = net;
        net->endpoints[i].config = config->endpoints[i];
        if (config->endpoints[i].queue)
            continue; /* from its thread's first net_rx on */
        if (config->fabric == NET_FABRIC_UDP)
            error = net_udp_open(&net->endpoints[i], ret_error);
        else if (net_on_kernel_interface(net)) /* or the kernel answers with ICMP errors */
            (void)net_guard_open(&net->endpoints[i]);
    }
    if (!error) {
        error = net_lcores_open(net);
        if (error)
            net_text(ret_error, "no rings between the threads: %s", mrn_error_text(error));
    }
    if (!error) {
        error = net_carrier_open(net);
        if (error)
            net_text(ret_error, "no thread to look after the link");
    }
    if (error) {
        net_stop(net);
        return error;
    }
    net_lock_memory(net, net, sizeof *net);
    *ret_net = net;
    return 0;
}

uint32_t net_stop(struct net *net) {
    if (!net)
        return 0;
    for (uint32_t i = 0; i < NET_ENDPOINTS_MAX; i++) {
        struct net_endpoint *e = &net->endpoints[i];
        net_packets_free(e->tx, e->tx_count);
        for (; e->fifo_count; e->fifo_count--)
            net_packets_free(&e->fifo[e->fifo_head++ % NET_FIFO_COUNT], 1);
        net_inbox_close(e->inbox);
        if (e->fd >= 0)
            close(e->fd);
    }
    net_lcores_close(net);
    net_carrier_close(net);
    uint32_t held = close_buffers_and_ports(net);
    if (net->claim_fd >= 0)
        close(net->claim_fd);
    free(net->sources);
    free(net);
    return held;
}

struct net_endpoint *net_endpoint(struct net *net, enum wire_stage stage) {
    return net_endpoint_queue(net, stage, 0);
}

struct net_endpoint *net_endpoint_queue(struct net *net, enum wire_stage stage, uint32_t queue) {
    for (uint32_t i = 0; i < net->config.endpoint_count; i++)
        if (net->endpoints[i].config.stage == stage && net->endpoints[i].config.queue == queue)
            return &net->endpoints[i];
    return NULL;
}

void net_use_names(struct net *net, struct net_names *names) {
    net->names = names;
}

struct net_names *net_names(const struct net *net) {
    return net->names;
}

const char *net_zone(const struct net *net) {
    return net->config.zone;
}

void net_use_security(struct net *net, struct security *security) {
    net->security = security;
}

struct security *net_security(const struct net *net) {
    return net->security;
}

struct net_address net_endpoint_address(const struct net_endpoint *e) {
    return (struct net_address){.ipv4 = e->net->config.ipv4, .port = e->config.udp_port};
}

void net_describe(const struct net *net, char *text, size_t room_bytes) {
    char mac[RTE_ETHER_ADDR_FMT_SIZE] = "none";
    struct rte_eth_link link = {.link_status = RTE_ETH_LINK_UP};
    if (net->port_count) {
        rte_ether_format_addr(mac, sizeof mac, &net->ports[0].mac);
        if (rte_eth_link_get_nowait(net->ports[0].id, &link) != 0)
            link.link_status = RTE_ETH_LINK_UP;
    }
    snprintf(text, room_bytes,
             "fabric=%s device=%s mac=%s link=%s mtu=%u mbufs=%u mbuf_bytes=%u memory_mb=%u "
             "hugepages=%s "
             "icmp_guard=%s%s",
             net_fabric_name(net->config.fabric),
             net->config.port_count ? net->config.ports[0].device : "none", mac,
             link.link_status ? "up" : "down", net_payload_max_bytes(net) + 28u,
             net->memory.mbuf_count, net->memory.mbuf_bytes, net->memory.memory_mb,
             net->pool && rte_eal_has_hugepages() ? "on" : "off",
             net->config.fabric == NET_FABRIC_UDP ? "not_needed"
             : net->endpoints[0].fd >= 0          ? "on"
                                                  : "off",
             net->config.fabric == NET_FABRIC_UDP ? ""
             : net->has_unlocked_memory           ? " locked=no"
                                                  : " locked=yes");
}

void net_describe_port(const struct net *net, char *text, size_t room_bytes) {
    const struct net_port *port = &net->ports[0];
    struct rte_eth_dev_info info = {.driver_name = "unknown"};
    struct rte_eth_link link = {0};
    char speed[32] = "";
    assert(net->port_count > 0);
    const bool is_known = rte_eth_dev_info_get(port->id, &info) == 0;
    if (net->config.fabric == NET_FABRIC_PCI && rte_eth_link_get_nowait(port->id, &link) == 0 &&
        link.link_status && link.link_speed != RTE_ETH_SPEED_NUM_UNKNOWN)
        snprintf(speed, sizeof speed, ", %u Mb/s", link.link_speed);
    const bool checks = net->config.fabric == NET_FABRIC_PCI &&
                        (info.rx_offload_capa & RTE_ETH_RX_OFFLOAD_UDP_CKSUM);
    snprintf(text, room_bytes,
             "driver %s%s, MTU %u, %u receive and %u transmit queues, checksum offload: %s",
             is_known ? info.driver_name : "unknown", speed, net->config.mtu_bytes, net->queues,
             net->port_queues->tx_count,
             checks && port->checksums ? "both ways"
             : checks                  ? "receive"
             : port->checksums         ? "transmit"
                                       : "none");
}

/* ---- packets ---- */

uint32_t net_payload_max_bytes(const struct net *net) {
    return net->config.mtu_bytes - 28u;
}

/* What has time, out of the way of packets. */
static void look_after_ports(struct net *net) {
    net->look_at_us = net->now_us + LOOK_US;
    net_links_mend(net);
    net_losses_look(net);
    net_arp_tick(net);
}

static uint32_t ethdev_rx(struct net_endpoint *e, struct net_packet *ret_packets,
                          uint32_t max_count) {
    struct net *net = e->net;
    uint32_t count = 0;
    /* The ports are polled once for all endpoints of a pass: again by whoever has seen it all. */
    if (!e->fifo_count && e->polls_seen == net->poll_count) {
        if (net->now_us >= net->look_at_us)
            look_after_ports(net);
        net_ethdev_poll(net);
        net->poll_count++;
    }
    e->polls_seen = net->poll_count;
    for (; count < max_count && e->fifo_count; e->fifo_count--)
        ret_packets[count++] = e->fifo[e->fifo_head++ % NET_FIFO_COUNT];
    return count;
}

uint32_t net_rx(struct net_endpoint *e, uint64_t now_us, struct net_packet *ret_packets,
                uint32_t max_count) {
    uint32_t count;
    e->now_us = now_us;
    if (e->tx_queue)
        net_backlog_retry(e);
    if (e->net->config.fabric == NET_FABRIC_UDP)
        count = net_udp_rx(e, ret_packets, max_count);
    else if (e->config.queue)
        count = net_ethdev_queue_rx(e, ret_packets, max_count);
    else if (e->rx_ring)
        count = net_lcores_rx(e, ret_packets, max_count);
    else {
        e->net->now_us = e->net->endpoints[0].now_us = now_us;
        count = ethdev_rx(e, ret_packets, max_count);
    }
    e->counters.rx_packets += count;
    for (uint32_t i = 0; i < count; i++)
        e->counters.rx_bytes += ret_packets[i].length_bytes;
    return count;
}

static struct rte_mbuf *reclaim_buffer(const struct net_endpoint *e) {
    if (!e->tx_queue || !net_gate_enter(&e->tx_queue->gate))
        return NULL;
    net_backlog_reclaim(e->net, e->tx_queue);
    net_gate_leave(&e->tx_queue->gate);
    return rte_pktmbuf_alloc(e->net->pool);
}

bool net_packet_alloc(struct net_endpoint *e, struct net_packet *ret_packet) {
    struct rte_mempool *pool = e->net->pool;
    struct rte_mbuf *m =
        likely(pool != NULL) ? rte_pktmbuf_alloc(pool) : net_buffers_take(e->net->buffers);
    if (unlikely(!m))
        m = reclaim_buffer(e);
    if (!m) {
        e->counters.no_buffer++;
        return false;
    }
    *ret_packet = (struct net_packet){.mbuf = m, .bytes = rte_pktmbuf_mtod(m, uint8_t *)};
    return true;
}

void net_tx(struct net_endpoint *e, const struct net_packet *packets, uint32_t count) {
    for (uint32_t i = 0; i < count; i++) {
        const struct net_packet *p = &packets[i];
        enum wire_drop drop = WIRE_DROP_NONE;
        if (!p->length_bytes || p->length_bytes > net_payload_max_bytes(e->net))
            drop = WIRE_DROP_FRAME_LENGTH;
        else if (!net_ipv4_unicast(p->address.ipv4) || !p->address.port)
            drop = net_names_number(p->address.ipv4) < WIRE_NODES_MAX ? WIRE_DROP_UNREACHABLE
                                                                      : WIRE_DROP_NOT_OURS;
        if (drop != WIRE_DROP_NONE) {
            e->counters.drops[drop]++;
            net_packets_free(p, 1);
            continue;
        }
        if (e->tx_count == NET_BURST_COUNT)
            net_flush(e);
        e->tx[e->tx_count++] = *p;
    }
}

void net_flush(struct net_endpoint *e) {
    if (!e->tx_count)
        return;
    if (e->net->config.fabric == NET_FABRIC_UDP)
        net_udp_flush(e);
    else
        net_ethdev_send(e);
    e->tx_count = 0;
}

void net_packets_free(const struct net_packet *packets, uint32_t count) {
    for (uint32_t i = 0; i < count; i++)
        net_mbuf_free(packets[i].mbuf);
}

void net_endpoint_counters(const struct net_endpoint *e, struct net_counters *ret_counters) {
    *ret_counters = e->counters;
}
