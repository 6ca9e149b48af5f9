/* node: a whole node, from its checked configuration to its end.
 *
 *   node_run: the parts of node.c start in order --a signal, or a fail-stop--> they end backwards
 *
 * Threads: main's, once per process: DPDK starts only once.
 * Ownership: the configurations stay the caller's; what they say of the node's own address is
 * filled in.
 * Errors: are logged, with what to do. */
#ifndef MAROON_NODE_H
#define MAROON_NODE_H

#include "config/config.h"
#include "dataplane/net/net.h"

/* Returns the exit status: 0 after SIGINT or SIGTERM, whenever they came; 1 after a start that
 * failed, or a fail-stop. `security` stays the caller's; NULL: security is off. */
int node_run(struct config *config, const struct net_config *net_config, struct security *security);

#endif
