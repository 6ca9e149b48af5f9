/* The ethdev ports of each fabric: what EAL is told, how they are opened and closed. */
#include <arpa/inet.h>
#include <ifaddrs.h>
#include <linux/capability.h>
#include <linux/ethtool.h>
#include <linux/sockios.h>
#include <net/if.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "dataplane/net/internal.h"
#include <maroon/error.h>
#include <rte_dev.h>
#include <rte_eth_ring.h>
#include <rte_ethdev.h>

#define QUEUE_DEFAULT 512
#define LINKS_MAX 32
#define LINK_WAIT_MS 15000 /* DPDK allows nine seconds for a copper link of 10 Gbit/s */
#define LINK_STEP_MS 20

static uint32_t queue_count(const struct net_config *c) {
    return c->fabric == NET_FABRIC_AF_PACKET ? net_packet_ring(c).count
           : c->queue_count                  ? c->queue_count
                                             : QUEUE_DEFAULT;
}

/* ---- rings: links between nets of one process ---- */

static struct {
    char name[NET_DEVICE_BYTES];
    struct rte_ring *toward[2]; /* [0] to the client, [1] to the server */
    bool opened[2];
} links[LINKS_MAX];

static int ring_port(const struct net_config *c, uint32_t number, uint16_t *ret_id,
                     char *ret_error) {
    const struct net_port_config *p = &c->ports[number];
    static uint32_t names;
    char name[32];
    uint32_t i = 0;
    while (i < LINKS_MAX && links[i].name[0] && strcmp(links[i].name, p->device))
        i++;
    if (i == LINKS_MAX || links[i].opened[p->server]) {
        net_text(ret_error, "link %s is in use, or there are more than %d", p->device, LINKS_MAX);
        return MRN_ERR_EXISTS;
    }
    for (int side = 0; side < 2 && !links[i].toward[side]; side++) {
        snprintf(name, sizeof name, "mrn-link-%u", names++);
        links[i].toward[side] =
            rte_ring_create(name, queue_count(c), SOCKET_ID_ANY, RING_F_SP_ENQ | RING_F_SC_DEQ);
        if (!links[i].toward[side]) {
            net_text(ret_error, "no memory for the rings of link %s", p->device);
            return MRN_ERR_NO_MEMORY;
        }
    }
    snprintf(links[i].name, sizeof links[i].name, "%s", p->device);
    snprintf(name, sizeof name, "mrn-port-%u", names++);
    int id = rte_eth_from_rings(name, &links[i].toward[p->server], 1, &links[i].toward[!p->server],
                                1, 0);
    if (id < 0) {
        net_text(ret_error, "no port for link %s", p->device);
        return MRN_ERR_UNAVAILABLE;
    }
    links[i].opened[p->server] = true;
    *ret_id = (uint16_t)id;
    return 0;
}

static void ring_closed(const struct net_port_config *p) {
    for (uint32_t i = 0; i < LINKS_MAX; i++)
        if (!strcmp(links[i].name, p->device))
            links[i].opened[p->server] = false;
}

/* ---- what EAL is told: a virtual device for each port ---- */

static bool vhost_side(const struct net_config *c, const struct net_port_config *p) {
    return c->fabric == NET_FABRIC_VHOST || p->server;
}

static void device_name(const struct net *net, uint32_t number, char name[64]) {
    const struct net_config *c = &net->config;
    const struct net_port_config *p = &c->ports[number];
    const char *driver = "";
    switch (c->fabric) {
    case NET_FABRIC_AF_PACKET: driver = "net_af_packet"; break;
    case NET_FABRIC_AF_XDP: driver = "net_af_xdp"; break;
    case NET_FABRIC_MEMIF: driver = "net_memif"; break;
    case NET_FABRIC_VIRTIO_USER:
    case NET_FABRIC_VHOST: driver = vhost_side(c, p) ? "net_vhost" : "net_virtio_user"; break;
    case NET_FABRIC_UDP:
    case NET_FABRIC_RING:
    case NET_FABRIC_PCI: break;
    }
    snprintf(name, 64, "%s%u", driver, net->first_device_number + number);
}

/* Returns how many arguments were written. */
int net_ports_arguments(const struct net *net, char text[][NET_VDEV_BYTES],
                        const char **ret_arguments) {
    const struct net_config *c = &net->config;
    int count = 0;
    uint32_t queue = queue_count(c), log2 = 31u - (uint32_t)__builtin_clz(queue);
    struct net_packet_ring ring = net_packet_ring(c);
    for (uint32_t i = 0; i < c->port_count; i++) {
        const struct net_port_config *p = &c->ports[i];
        char name[64], *at = text[count];
        device_name(net, i, name);
        switch (c->fabric) {
        case NET_FABRIC_AF_PACKET:
            snprintf(at, NET_VDEV_BYTES,
                     "--vdev=%s,iface=%s,framecnt=%u,blocksz=%u,framesz=%u,qpairs=%u%s", name,
                     p->device, ring.count, ring.block_bytes, ring.frame_bytes, net_queues(c),
                     p->arguments);
            break;
        /* The kernel's busy polling costs a system call for each empty poll. It also runs only the
         * receive queue's handler, so a card with a separate one for sending, such as igb, never sends. */
        case NET_FABRIC_AF_XDP:
            snprintf(at, NET_VDEV_BYTES, "--vdev=%s,iface=%s,busy_budget=0%s", name, p->device,
                     p->arguments);
            break;
        /* Long buffers, whatever our MTU is: a peer may still take us for the process before. A packet
         * that takes two of them leaves the ring unreadable (DPDK 22.11). */
        case NET_FABRIC_MEMIF:
            snprintf(at, NET_VDEV_BYTES,
                     "--vdev=%s,role=%s,id=0,socket=%s,socket-abstract=no,bsize=%d,rsize=%u", name,
                     p->server ? "server" : "client", p->device, NET_LONG_FRAME_BYTES,
                     log2 < 14 ? log2 : 14);
            break;
        case NET_FABRIC_VIRTIO_USER:
        case NET_FABRIC_VHOST:
            if (vhost_side(c, p))
                snprintf(at, NET_VDEV_BYTES, "--vdev=%s,iface=%s,queues=1", name, p->device);
            else
                snprintf(at, NET_VDEV_BYTES, "--vdev=%s,path=%s,queues=1,queue_size=%u", name,
                         p->device, queue);
            break;
        case NET_FABRIC_UDP:
        case NET_FABRIC_RING:
        case NET_FABRIC_PCI: continue;
        }
        ret_arguments[count++] = at;
    }
    return count;
}

/* ---- open, close ---- */

/* Own address of a Linux interface that has one. */
static void interface_address(struct net *net) {
    struct ifaddrs *all, *i;
    if (net->config.ipv4 || getifaddrs(&all))
        return;
    for (i = all; i; i = i->ifa_next)
        if (i->ifa_addr && i->ifa_addr->sa_family == AF_INET &&
            !strcmp(i->ifa_name, net->config.ports[0].device)) {
            struct sockaddr_in a, mask;
            memcpy(&a, i->ifa_addr, sizeof a);
            memcpy(&mask, i->ifa_netmask, sizeof mask);
            net->config.ipv4 = ntohl(a.sin_addr.s_addr);
            net->config.prefix_bits = (uint8_t)__builtin_popcount(mask.sin_addr.s_addr);
            break;
        }
    freeifaddrs(all);
}

bool net_interface_runs(const char *name) {
    struct ifreq ask = {0};
    return net_interface_ask(name, SIOCGIFFLAGS, &ask) && ask.ifr_flags & IFF_UP &&
           ask.ifr_flags & IFF_RUNNING;
}

/* af_xdp hears one receive queue, and the card spreads its peers over all. */
static int check_queues(const char *name, char *ret_error) {
    struct ethtool_channels channels = {.cmd = ETHTOOL_GCHANNELS};
    struct ifreq ask = {.ifr_data = (void *)&channels};
    if (!net_interface_ask(name, SIOCETHTOOL, &ask))
        return 0; /* it has one and cannot have more */
    uint32_t count = channels.rx_count + channels.combined_count;
    if (count <= 1)
        return 0;
    net_text(ret_error,
             "%s spreads what it receives over %u queues, and fabric af_xdp hears one: make one of "
             "them with: ethtool -L %s %s 1",
             name, count, name, channels.combined_count ? "combined" : "rx");
    return MRN_ERR_INVALID;
}

/* Without it the kernel takes the BPF program and does not let us find it again: it would stay on
 * the interface, and in the way of the next start. */
static int check_capability(const char *name, char *ret_error) {
    struct __user_cap_header_struct head = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct have[_LINUX_CAPABILITY_U32S_3];
    if (syscall(SYS_capget, &head, have) ||
        have[CAP_TO_INDEX(CAP_SYS_ADMIN)].effective & CAP_TO_MASK(CAP_SYS_ADMIN))
        return 0;
    net_text(ret_error,
             "%s: fabric af_xdp needs the capability SYS_ADMIN, beside NET_RAW, NET_ADMIN and BPF: "
             "be root, or give the unit the drop-in af_xdp.conf",
             name);
    return MRN_ERR_DENIED;
}

static int check_xdp(const char *name, char *ret_error) {
    int error = check_capability(name, ret_error);
    return error ? error : check_queues(name, ret_error);
}

/* Some drivers report only the length of a frame. */
static uint16_t card_mtu_max(const struct net_port *p) {
    struct rte_eth_dev_info info;
    if (rte_eth_dev_info_get(p->id, &info))
        return NET_MTU_BYTES;
    const uint32_t mtu = info.max_rx_pktlen - RTE_ETHER_HDR_LEN - RTE_ETHER_CRC_LEN;
    return mtu < info.max_mtu ? (uint16_t)mtu : info.max_mtu;
}

/* The least of all ports is the net's; the config, or what the buffers were made for, is the most. */
static int read_mtu(struct net *net, const struct net_port *p, const char *device,
                    char *ret_error) {
    struct ifreq ask = {0};
    uint16_t mtu = net->config.mtu_bytes;
    if (net_on_kernel_interface(net)) {
        if (net_interface_ask(device, SIOCGIFMTU, &ask) && ask.ifr_mtu < mtu)
            mtu = (uint16_t)ask.ifr_mtu;
    } else if (net->config.fabric == NET_FABRIC_PCI && mtu > NET_MTU_BYTES) {
        const uint16_t most = card_mtu_max(p);
        mtu = most < mtu ? most : mtu;
    } else if (net->config.fabric == NET_FABRIC_PCI || !net_takes_long_packets(net->config.fabric))
        (void)rte_eth_dev_get_mtu(p->id, &mtu); /* for the others, their buffers say it */
    if (mtu < NET_MTU_LEAST_BYTES) {
        net_text(ret_error,
                 "%s takes IP packets of %u bytes at most, and %d are needed: raise its MTU (ip "
                 "link set %s mtu %d)",
                 device, mtu, NET_MTU_LEAST_BYTES, device, NET_MTU_LEAST_BYTES);
        return MRN_ERR_INVALID;
    }
    if (mtu < net->config.mtu_bytes)
        net->config.mtu_bytes = mtu;
    return 0;
}

/* Until then a card sends and hears nothing, also nobody who has our address. A switch that is away
 * keeps no node from starting. */
static void wait_for_link(const struct net *net) {
    const bool loses_link =
        net->config.fabric == NET_FABRIC_PCI || net->config.fabric == NET_FABRIC_AF_XDP;
    for (uint32_t ms = 0; loses_link && ms < LINK_WAIT_MS && !net_has_carrier(net);
         ms += LINK_STEP_MS)
        usleep(LINK_STEP_MS * 1000);
}

bool net_port_find(struct net *net, uint32_t number) {
    struct net_port *p = &net->ports[number];
    struct rte_eth_dev_info info;
    char name[64];
    if (net->config.fabric == NET_FABRIC_PCI)
        snprintf(name, sizeof name, "%.63s", net->config.ports[number].device);
    else
        device_name(net, number, name);
    if (rte_eth_dev_get_port_by_name(name, &p->id) != 0)
        return false;
    if (rte_eth_dev_info_get(p->id, &info) == 0)
        p->device = info.device;
    return true;
}

void net_port_remove_device(struct net_port *p) {
    if (p->device && rte_dev_remove(p->device) == 0)
        p->device = NULL;
}

static int find_port(struct net *net, uint32_t number, char *ret_error) {
    const struct net_config *c = &net->config;
    if (c->fabric == NET_FABRIC_RING)
        return ring_port(c, number, &net->ports[number].id, ret_error);
    if (!net_port_find(net, number)) {
        net_text(ret_error, "DPDK finds no port for %s%s: %s", c->ports[number].device,
                 c->ports[number].arguments,
                 c->fabric == NET_FABRIC_PCI
                     ? "check that the card's DPDK driver is installed and takes these arguments, "
                       "and that this process may lock memory"
                 : c->fabric == NET_FABRIC_AF_PACKET
                     ? "does it exist, and has this process the capabilities NET_RAW and NET_ADMIN?"
                     : "does it exist, and may this process open it?");
        return MRN_ERR_UNAVAILABLE;
    }
    return 0;
}

/* Checksums by the port, both ways, where it is hardware. Between processes of one machine bytes
 * don't change on the way, and what the kernel sends over veth carries no UDP checksum yet. */
static void offloads(const struct net *net, struct net_port *p, const struct rte_eth_dev_info *info,
                     struct rte_eth_conf *conf) {
    const uint64_t tx = RTE_ETH_TX_OFFLOAD_IPV4_CKSUM | RTE_ETH_TX_OFFLOAD_UDP_CKSUM;
    const uint64_t rx = RTE_ETH_RX_OFFLOAD_IPV4_CKSUM | RTE_ETH_RX_OFFLOAD_UDP_CKSUM;
    if (net->config.fabric != NET_FABRIC_PCI)
        return;
    p->checksums = (info->tx_offload_capa & tx) == tx;
    conf->txmode.offloads = p->checksums ? tx : 0;
    conf->rxmode.offloads = info->rx_offload_capa & rx;
    if (net->config.mtu_bytes > NET_MTU_BYTES)
        conf->rxmode.mtu = net->config.mtu_bytes;
    if (net->config.vlan_id) /* a virtual function receives only the VLANs that it asks for */
        conf->rxmode.offloads |= info->rx_offload_capa & RTE_ETH_RX_OFFLOAD_VLAN_FILTER;
    conf->intr_conf.rmv = (*info->dev_flags & RTE_ETH_DEV_INTR_RMV) != 0;
}

/* The port spreads senders over its receive queues by their addresses and UDP ports. */
static int spread(const struct net *net, const struct rte_eth_dev_info *info,
                  struct rte_eth_conf *conf, const char *device, char *ret_error) {
    if (net->queues == 1)
        return 0;
    if (info->max_rx_queues < net->queues) {
        net_text(ret_error, "%s has %u receive queues, and ingress-queues asks for %u", device,
                 info->max_rx_queues, net->queues);
        return MRN_ERR_INVALID;
    }
    if (net->config.fabric != NET_FABRIC_PCI) /* the kernel does (packet(7), PACKET_FANOUT) */
        return 0;
    conf->rxmode.mq_mode = RTE_ETH_MQ_RX_RSS;
    conf->rx_adv_conf.rss_conf.rss_hf =
        info->flow_type_rss_offloads & (RTE_ETH_RSS_IP | RTE_ETH_RSS_UDP);
    if (conf->rx_adv_conf.rss_conf.rss_hf)
        return 0;
    net_text(ret_error, "%s spreads nothing over its receive queues: leave ingress-queues at 1",
             device);
    return MRN_ERR_INVALID;
}

/* Paravirtual cards pair their queues, and would deliver packets to receive queues that we don't poll. */
static uint32_t tx_queue_count(const struct net *net, uint16_t id) {
    static const char *const PAIRING[] = {"net_virtio", "net_netvsc", "net_tap"};
    struct rte_eth_dev_info info;
    if (net->config.fabric != NET_FABRIC_PCI || rte_eth_dev_info_get(id, &info))
        return 1;
    uint32_t wanted = net_thread_count(&net->config);
    for (size_t i = 0; i < RTE_DIM(PAIRING); i++)
        if (strcmp(info.driver_name, PAIRING[i]) == 0)
            wanted = net->queues;
    return RTE_MAX(1U, RTE_MIN(wanted, (uint32_t)info.max_tx_queues));
}

/* Returns 0 or a negative errno. */
static int set_up(const struct net *net, struct net_port *p, const struct rte_eth_conf *conf) {
    const uint16_t tx_queues = (uint16_t)net->port_queues->tx_count;
    uint16_t rx = (uint16_t)queue_count(&net->config), tx = rx;
    int error = rte_eth_dev_configure(p->id, (uint16_t)net->queues, tx_queues, conf);
    if (!error)
        error = rte_eth_dev_adjust_nb_rx_tx_desc(p->id, &rx, &tx);
    for (uint16_t queue = 0; !error && queue < net->queues; queue++)
        error = rte_eth_rx_queue_setup(p->id, queue, rx, (unsigned)SOCKET_ID_ANY, NULL, net->pool);
    for (uint16_t queue = 0; !error && queue < tx_queues; queue++)
        error = rte_eth_tx_queue_setup(p->id, queue, tx, (unsigned)SOCKET_ID_ANY, NULL);
    if (!error)
        error = rte_eth_macaddr_get(p->id, &p->mac);
    if (!error)
        error = rte_eth_dev_start(p->id);
    if (!error && (conf->rxmode.offloads & RTE_ETH_RX_OFFLOAD_VLAN_FILTER))
        error = rte_eth_dev_vlan_filter(p->id, net->config.vlan_id, 1);
    /* The kernel knows nothing of our VLAN, and only promiscuous mode turns off every card's filter. */
    if (!error && net->config.vlan_id && net->config.fabric == NET_FABRIC_AF_XDP)
        error = rte_eth_promiscuous_enable(p->id);
    return error;
}

int net_port_start(struct net *net, uint32_t number, char *ret_error) {
    struct rte_eth_conf conf = {0};
    struct net_port *p = &net->ports[number];
    struct rte_eth_dev_info info;
    const char *device = net->config.ports[number].device;
    if (rte_eth_dev_info_get(p->id, &info) == 0) {
        offloads(net, p, &info, &conf);
        const int error = spread(net, &info, &conf, device, ret_error);
        if (error)
            return error;
    }
    const int why = set_up(net, p, &conf);
    if (why) {
        net_text(ret_error, "port %s cannot be set up: %s", device, rte_strerror(abs(why)));
        return MRN_ERR_UNAVAILABLE;
    }
    if (rte_is_zero_ether_addr(&p->mac)) /* rings have none */
        rte_eth_random_addr(p->mac.addr_bytes);
    return 0;
}

void net_port_probe(struct net *net) {
    const struct net_port_config *p = &net->config.ports[0];
    char text[NET_VDEV_BYTES];
    snprintf(text, sizeof text, "%s%s", p->device, p->arguments);
    if (!net_port_find(net, 0))
        (void)rte_dev_probe(text);
}

int net_port_attach(struct net *net, char *ret_error) {
    net_port_probe(net);
    const int error = find_port(net, 0, ret_error);
    if (error) {
        net_device_explain(net->config.ports[0].device, ret_error);
        return error;
    }
    net->ports[0].is_attached = true;
    net_recovery_watch(net);
    return 0;
}

static void close_port(struct net_port *p) {
    if (!p->is_attached)
        return;
    (void)rte_eth_dev_stop(p->id);
    (void)rte_eth_dev_close(p->id);
    p->is_attached = false;
}

void net_port_detach(struct net *net) {
    net_recovery_unwatch(net);
    close_port(&net->ports[0]);
    net_port_remove_device(&net->ports[0]);
}

static int open_port(struct net *net, uint32_t number, char *ret_error) {
    struct net_port *p = &net->ports[number];
    const char *device = net->config.ports[number].device;
    int error = net->config.fabric == NET_FABRIC_AF_XDP ? check_xdp(device, ret_error) : 0;
    if (!error)
        error = find_port(net, number, ret_error);
    if (!error)
        error = read_mtu(net, p, device, ret_error);
    if (error)
        return error;
    if (number == 0 && net_queues_open(net, tx_queue_count(net, p->id))) {
        net_text(ret_error, "no memory for the queues of %s", device);
        return MRN_ERR_NO_MEMORY;
    }
    if (number == 0)
        net_recovery_watch(net);
    p->peer_ipv4 = net->config.ports[number].peer_ipv4;
    error = net_port_start(net, number, ret_error);
    if (error)
        return error;
    p->is_attached = true;
    wait_for_link(net);
    net_losses_open(net, number);
    return 0;
}

int net_ports_open(struct net *net, char *ret_error) {
    int error = 0;
    if (net->config.fabric == NET_FABRIC_AF_PACKET || net->config.fabric == NET_FABRIC_AF_XDP)
        interface_address(net);
    if (!net->config.ipv4) {
        net_text(ret_error, "%s has no IPv4 address: give one with --address A.B.C.D/BITS",
                 net->config.ports[0].device);
        return MRN_ERR_INVALID;
    }
    if (!net->config.prefix_bits)
        net->config.prefix_bits = 24;
    net_bursts_guard_driver(net);
    for (uint32_t i = 0; !error && i < net->config.port_count; i++) {
        error = open_port(net, i, ret_error);
        net->port_count += !error;
    }
    return error;
}

void net_ports_close(struct net *net) {
    net_recovery_unwatch(net);
    net_queues_close(net);
    for (uint32_t i = 0; i < net->port_count; i++) {
        close_port(&net->ports[i]);
        if (net->config.fabric == NET_FABRIC_RING)
            ring_closed(&net->config.ports[i]);
    }
}
