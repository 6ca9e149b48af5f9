#include <arpa/inet.h>
#include <errno.h>
#include <linux/filter.h>
#include <netinet/udp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "dataplane/net/internal.h"
#include "dataplane/net/socket_buffers.h"
#include <maroon/error.h>

static struct sockaddr_in kernel_address(uint32_t ipv4, uint16_t port) {
    struct sockaddr_in a = {.sin_family = AF_INET, .sin_port = htons(port)};
    a.sin_addr.s_addr = htonl(ipv4);
    return a;
}

/* The kernel spreads senders over the sockets of one port that say so. The first one says it when it
 * has the port, and has it alone then: another process can't join. */
static void share_port(const struct net_endpoint *e) {
    int one = 1;
    if (net_queues(&e->net->config) > 1)
        (void)setsockopt(e->fd, SOL_SOCKET, SO_REUSEPORT, &one, sizeof one);
}

/* Only a node has several endpoints. Gateways and clients ask first, so their address may follow the routes.
 * The first endpoint is opened before any other thread runs. */
static bool open_sources(struct net *net) {
    if (net->sources || net->config.ipv4 || net->config.endpoint_count == 1)
        return true;
    net->sources = calloc(1, sizeof *net->sources);
    return net->sources != NULL;
}

int net_udp_open(struct net_endpoint *e, char *ret_error) {
    struct sockaddr_in a = kernel_address(e->net->config.ipv4, e->config.udp_port);
    bool is_long = e->net->config.mtu_bytes > NET_MTU_BYTES;
    int fragment = is_long ? IP_PMTUDISC_PROBE : IP_PMTUDISC_DONT;
    socklen_t length = sizeof a;
    e->inbox = net_inbox_open();
    if (!e->inbox || !open_sources(e->net)) {
        net_text(ret_error, "no memory for the packets of UDP port %u", e->config.udp_port);
        return MRN_ERR_NO_MEMORY;
    }
    e->fd = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (e->config.queue)
        share_port(e);
    if (e->net->sources)
        (void)setsockopt(e->fd, IPPROTO_IP, IP_PKTINFO, &(int){1}, sizeof(int));
    if (e->fd < 0 || bind(e->fd, (struct sockaddr *)&a, sizeof a)) {
        int error = errno;
        net_text(ret_error, "UDP port %u cannot be used: %s", e->config.udp_port, strerror(error));
        return error == EADDRINUSE ? MRN_ERR_EXISTS : error == EACCES ? MRN_ERR_DENIED : MRN_ERR_IO;
    }
    share_port(e);
    (void)net_socket_buffers_grow(e->fd); /* the preflight reports a shortfall */
    (void)setsockopt(e->fd, SOL_UDP, UDP_GRO, &(int){1}, sizeof(int));
    /* A router that takes less cuts a packet up and need not tell us, which many never do. Long ones
     * are not cut up: whether they come through whole is what their probes ask. */
    (void)setsockopt(e->fd, IPPROTO_IP, IP_MTU_DISCOVER, &fragment, sizeof fragment);
    /* A kernel without the option would ignore it in a message, and send one long datagram. */
    e->segments = setsockopt(e->fd, SOL_UDP, UDP_SEGMENT, &(int){0}, sizeof(int)) == 0;
    if (getsockname(e->fd, (struct sockaddr *)&a, &length) == 0)
        e->config.udp_port = ntohs(a.sin_port);
    return 0;
}

bool net_udp_poll(struct net *net, uint32_t lcore) {
    struct pollfd fds[NET_ENDPOINTS_MAX];
    uint32_t count = net->config.endpoint_count;
    bool has_packets = false;
    for (uint32_t i = 0; i < count; i++) {
        bool ours = net->config.endpoints[i].lcore == lcore;
        fds[i] = (struct pollfd){.fd = ours ? net->endpoints[i].fd : -1, .events = POLLIN};
        has_packets |= ours && net_udp_has_packets(&net->endpoints[i]);
    }
    int ready = poll(fds, count, 0);
    for (uint32_t i = 0; i < count; i++)
        if (fds[i].fd >= 0)
            net->endpoints[i].readiness = fds[i].revents || ready < 0 ? NET_READABLE : NET_EMPTY;
    return ready != 0 || has_packets;
}

/* Copies packets from the inbox, as far as there are buffers. Returns their number. */
static uint32_t take_packets(struct net_endpoint *e, struct net_packet *packets,
                             uint32_t max_count) {
    const uint32_t longest_bytes = net_received_max_bytes(e->net);
    uint32_t count = 0;
    while (count < max_count && !net_inbox_is_empty(e->inbox) &&
           net_packet_alloc(e, &packets[count])) {
        const struct net_inbox_packet packet = net_inbox_take(e->inbox);
        if (packet.length_bytes > longest_bytes) {
            e->counters.drops[WIRE_DROP_FRAME_LENGTH]++;
            net_packets_free(&packets[count], 1);
            continue;
        }
        if (packet.own_ipv4)
            net_sources_set(e->net->sources, packet.source, packet.own_ipv4);
        memcpy(packets[count].bytes, packet.bytes, packet.length_bytes);
        packets[count].length_bytes = packet.length_bytes;
        packets[count++].address = packet.source;
    }
    return count;
}

uint32_t net_udp_rx(struct net_endpoint *e, struct net_packet *packets, uint32_t max_count) {
    if (e->config.queue && !e->joined) { /* if it fails the first socket keeps all senders */
        char error[NET_TEXT_BYTES];
        e->joined = true;
        (void)net_udp_open(e, error);
    }
    /* One poll serves all sockets of a thread. With one socket, it would only delay the receive. */
    if (e->readiness == NET_UNPOLLED && !e->net->buffers && !net_udp_has_packets(e))
        (void)net_udp_poll(e->net, e->config.lcore);
    const bool is_readable = e->readiness != NET_EMPTY;
    e->readiness = NET_UNPOLLED;
    if (!e->inbox)
        return 0;

    uint32_t count = take_packets(e, packets, max_count);
    if (is_readable && count < max_count && net_inbox_is_empty(e->inbox)) {
        net_inbox_read(e->inbox, e->fd, max_count - count);
        count += take_packets(e, packets + count, max_count - count);
    }
    return count;
}

/* Makes each receiver's packets adjacent, in their order, so that it wakes up once for all of them. */
static void group_by_receiver(struct net_packet *packets, uint32_t count) {
    for (uint32_t end = 1; end < count;) {
        const struct net_address address = packets[end - 1].address;
        for (uint32_t i = end; i < count; i++) {
            const struct net_packet packet = packets[i];
            if (packet.address.ipv4 != address.ipv4 || packet.address.port != address.port)
                continue;
            memmove(packets + end + 1, packets + end, (i - end) * sizeof packet);
            packets[end++] = packet;
        }
        end++;
    }
}

bool net_endpoint_takes_segments(const struct net_endpoint *e) {
    return e->net->config.fabric == NET_FABRIC_UDP;
}

/* How many of the packets can be one buffer: they have one receiver, and only the last is shorter. */
static uint32_t count_segments(const struct net_packet *packets, uint32_t count) {
    const struct net_packet *first = packets;
    uint32_t segments = 1;
    const bool fits_datagram = first->length_bytes <= NET_PAYLOAD_MAX_BYTES; /* in a whole burst */
    if (!first->may_segment || !fits_datagram)
        return 1;
    for (; segments < count; segments++) {
        const struct net_packet *next = &packets[segments];
        if (!next->may_segment || next->address.ipv4 != first->address.ipv4 ||
            next->address.port != first->address.port || next->length_bytes > first->length_bytes ||
            packets[segments - 1].length_bytes != first->length_bytes)
            break;
    }
    return segments;
}

#define CONTROL_BYTES (CMSG_SPACE(sizeof(uint16_t)) + CMSG_SPACE(sizeof(struct in_pktinfo)))

struct burst {
    struct mmsghdr messages[NET_BURST_COUNT];
    struct iovec vectors[NET_BURST_COUNT];
    struct sockaddr_in to[NET_BURST_COUNT];
    _Alignas(struct cmsghdr) char controls[NET_BURST_COUNT][CONTROL_BYTES];
};

static inline void add_control(struct msghdr *message, int level, int type, const void *value,
                               size_t value_bytes) {
    struct cmsghdr *control =
        memset((char *)message->msg_control + message->msg_controllen, 0, CMSG_SPACE(value_bytes));
    control->cmsg_len = CMSG_LEN(value_bytes);
    control->cmsg_level = level;
    control->cmsg_type = type;
    memcpy(CMSG_DATA(control), value, value_bytes);
    message->msg_controllen += CMSG_SPACE(value_bytes);
}

/* Returns 0 if the kernel picks the address. */
static uint32_t source_for(const struct net_endpoint *e, struct net_address peer) {
    return e->net->sources ? net_sources_get(e->net->sources, peer) : 0;
}

/* Describes the packets from `first` on. Returns the number of messages. */
static uint32_t burst_fill(struct burst *burst, const struct net_endpoint *e, uint32_t first) {
    uint32_t count = 0;
    for (uint32_t i = first; i < e->tx_count; i++)
        burst->vectors[i] = (struct iovec){e->tx[i].bytes, e->tx[i].length_bytes};
    for (uint32_t i = first; i < e->tx_count; count++) {
        const uint32_t segments = e->segments ? count_segments(e->tx + i, e->tx_count - i) : 1;
        struct msghdr *message = &burst->messages[count].msg_hdr;
        burst->to[count] = kernel_address(e->tx[i].address.ipv4, e->tx[i].address.port);
        *message = (struct msghdr){.msg_name = &burst->to[count],
                                   .msg_namelen = sizeof burst->to[count],
                                   .msg_iov = &burst->vectors[i],
                                   .msg_iovlen = segments,
                                   .msg_control = burst->controls[count]};
        const uint16_t segment_bytes = (uint16_t)e->tx[i].length_bytes;
        if (segments > 1)
            add_control(message, SOL_UDP, UDP_SEGMENT, &segment_bytes, sizeof segment_bytes);
        const struct in_pktinfo source = {.ipi_spec_dst.s_addr =
                                              htonl(source_for(e, e->tx[i].address))};
        if (source.ipi_spec_dst.s_addr)
            add_control(message, IPPROTO_IP, IP_PKTINFO, &source, sizeof source);
        i += segments;
    }
    return count;
}

void net_udp_flush(struct net_endpoint *e) {
    struct burst burst;
    group_by_receiver(e->tx, e->tx_count);
    uint32_t done = 0;
    while (done < e->tx_count) {
        const int sent = sendmmsg(e->fd, burst.messages, burst_fill(&burst, e, done), MSG_DONTWAIT);
        for (int i = 0; i < sent; i++) {
            const uint32_t packets = (uint32_t)burst.messages[i].msg_hdr.msg_iovlen;
            e->counters.tx_bytes += burst.messages[i].msg_len;
            e->counters.tx_packets += packets;
            done += packets;
        }
        if (sent > 0 || errno == ECONNREFUSED) /* an ICMP error of an earlier datagram, told once */
            continue;
        const bool may_be_source = errno == ENETUNREACH || errno == EINVAL;
        if (may_be_source &&
            source_for(e, e->tx[done].address)) { /* the host has lost that address */
            net_sources_set(e->net->sources, e->tx[done].address, 0);
            continue;
        }
        const bool cannot_segment = errno == EINVAL || errno == EIO || errno == EMSGSIZE;
        if (cannot_segment && burst.messages[0].msg_hdr.msg_iovlen > 1) {
            e->segments = false; /* the route's MTU or its device forbids it */
            continue;
        }
        e->counters.tx_full += errno == EAGAIN || errno == ENOBUFS;
        e->counters.drops[WIRE_DROP_UNREACHABLE] += errno != EAGAIN && errno != ENOBUFS;
        done++; /* the sender repeats what matters */
    }
    net_packets_free(e->tx, e->tx_count);
}

/* ---- the kernel socket that guards an ethdev endpoint's port: no ICMP errors, and something to
 * poll ---- */

static void guard_filter(int fd, uint32_t keep_bytes) {
    struct sock_filter code = {BPF_RET | BPF_K, 0, 0, keep_bytes};
    struct sock_fprog program = {1, &code};
    (void)setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program);
}

int net_guard_open(struct net_endpoint *e) {
    struct sockaddr_in a = kernel_address(INADDR_ANY, e->config.udp_port);
    int least = 0; /* one datagram is enough to wake us: the kernel keeps no more than a few */
    e->fd = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (e->fd < 0)
        return MRN_ERR_IO;
    guard_filter(e->fd, 0);
    (void)setsockopt(e->fd, SOL_SOCKET, SO_RCVBUF, &least, sizeof least);
    bool is_bound = bind(e->fd, (struct sockaddr *)&a, sizeof a) == 0;
    if (!is_bound && e->net->config.embedding.may_change_port) {
        a.sin_port = 0;
        is_bound = bind(e->fd, (struct sockaddr *)&a, sizeof a) == 0;
    }
    socklen_t length = sizeof a;
    if (!is_bound || getsockname(e->fd, (struct sockaddr *)&a, &length)) {
        close(e->fd);
        e->fd = -1;
        return MRN_ERR_EXISTS;
    }
    e->config.udp_port = ntohs(a.sin_port);
    return 0;
}

/* Before the first sleep the filter lets nothing through, afterwards the first bytes of a datagram:
 * attaching a filter takes longer than all the rest of a sleep. */
void net_guard_rearm(struct net_endpoint *e) {
    char bytes[16];
    if (!e->rings) {
        guard_filter(e->fd, 9);
        e->rings = true;
    }
    for (int i = 0; i < 64 && recv(e->fd, bytes, sizeof bytes, MSG_DONTWAIT) >= 0; i++)
        ;
}
