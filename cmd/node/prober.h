/* prober: implements struct control_probe with the net's probe. Before the node has sessions, it
 * checks whether another process uses our index, and whether our peers belong to our cluster.
 *
 * Threads: that of control_prepare.
 * Ownership: config, net and names stay the caller's. */
#ifndef MAROON_NODE_PROBER_H
#define MAROON_NODE_PROBER_H

#include "config/config.h"
#include "controlplane/control.h"
#include "dataplane/net/names.h"
#include "dataplane/net/probe.h"

struct prober {
    struct net_probe probe;
    const struct config *config;
    const struct net_names *names; /* NULL: all nodes are given by address */
    uint64_t peers_asked_us;
    struct control_probe control; /* for control_config.probe */
};

void prober_open(struct prober *prober, const struct config *config, struct net *net,
                 const struct net_names *names);

#endif
