/* What ports send. A port takes no more while its ring is full: the rest waits here for the next pass, since
 * packets that are lost are sent again, by somebody who waited for them in vain. */
#include <string.h>

#include "dataplane/net/internal.h"
#include <rte_ethdev.h>

/* A port that takes nothing for so long has nobody at its other end, and what waited would be old. */
#define SILENT_US 10000

/* The pool of packets has so many for each port. Drivers that keep those in their rings have them. */
static uint32_t waiting_max(const struct net *net) {
    uint32_t queue = net->config.queue_count ? net->config.queue_count : NET_TX_WAITING;
    bool copies = net->config.fabric == NET_FABRIC_AF_PACKET ||
                  net->config.fabric == NET_FABRIC_MEMIF || net->config.fabric == NET_FABRIC_VHOST;
    return !copies ? NET_BURST_COUNT : queue < NET_TX_WAITING ? queue : NET_TX_WAITING;
}

/* As many as it takes of the next ones. One that the port cannot send at all is not in their way. */
static uint16_t burst(struct net_endpoint *counted, struct net_tx_queue *queue,
                      const struct net_port *port, struct rte_mbuf **frames, uint32_t left) {
    uint16_t count = (uint16_t)(left < NET_BURST_COUNT ? left : NET_BURST_COUNT);
    uint16_t ready =
        port->checksums ? rte_eth_tx_prepare(port->id, queue->id, frames, count) : count;
    if (!ready) {
        counted->counters.tx_full++;
        rte_pktmbuf_free(frames[0]);
        return 1;
    }
    net_burst_begin(counted->net);
    uint16_t sent = rte_eth_tx_burst(port->id, queue->id, frames, ready);
    net_burst_end(counted->net);
    counted->counters.tx_packets += sent;
    net_tx_queue_count(queue, sent);
    return sent;
}

static void flush(struct net_endpoint *counted, struct net_tx_queue *queue,
                  const struct net_port *port) {
    struct net_backlog *b = &queue->backlogs[port - counted->net->ports];
    uint32_t done = 0, sent;
    while (done < b->count &&
           (sent = burst(counted, queue, port, b->frames + done, b->count - done)) != 0)
        done += sent;
    b->count = (uint16_t)(b->count - done);
    memmove(b->frames, b->frames + done, b->count * sizeof(struct rte_mbuf *));
    if (done || !b->full_us)
        b->full_us = done ? 0 : counted->now_us;

    /* Another thread's clock may be a little ahead. */
    const uint64_t stalled_us =
        b->full_us && b->full_us < counted->now_us ? counted->now_us - b->full_us : 0;
    atomic_store_explicit(&queue->stalled_us, stalled_us, memory_order_relaxed);
    if (stalled_us >= SILENT_US) {
        counted->counters.tx_full += b->count;
        rte_pktmbuf_free_bulk(b->frames, b->count);
        b->count = 0;
    }
}

void net_backlog_put(struct net_endpoint *counted, struct net_tx_queue *queue,
                     const struct net_port *port, struct rte_mbuf *frame) {
    struct net_backlog *b = &queue->backlogs[port - counted->net->ports];
    if (b->count >= waiting_max(counted->net))
        flush(counted, queue, port);
    if (b->count >= waiting_max(counted->net)) {
        counted->counters.tx_full++;
        rte_pktmbuf_free(frame);
        return;
    }
    b->frames[b->count++] = frame;
    if (b->count % NET_BURST_COUNT == 0)
        flush(counted, queue, port);
}

void net_backlog_flush(struct net_endpoint *counted, struct net_tx_queue *queue) {
    struct net *net = counted->net;
    bool is_left = false;
    for (uint32_t i = 0; i < net->port_count; i++) {
        if (queue->backlogs[i].count)
            flush(counted, queue, &net->ports[i]);
        is_left |= queue->backlogs[i].count != 0;
    }
    atomic_store_explicit(&queue->has_backlog, is_left, memory_order_relaxed);
}

/* Drivers free sent frames only during a later burst, and an empty one will do. */
void net_backlog_reclaim(const struct net *net, const struct net_tx_queue *queue) {
    struct rte_mbuf *none = NULL;
    net_burst_begin(net);
    for (uint32_t i = 0; i < net->port_count; i++)
        (void)rte_eth_tx_burst(net->ports[i].id, queue->id, &none, 0);
    net_burst_end(net);
}

void net_backlog_retry(struct net_endpoint *e) {
    struct net_tx_queue *queue = e->tx_queue;
    if (!atomic_load_explicit(&queue->has_backlog, memory_order_relaxed) ||
        !net_gate_enter(&queue->gate))
        return;
    net_backlog_flush(e, queue);
    net_gate_leave(&queue->gate);
}
