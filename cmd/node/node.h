/* node: runs a node from a validated configuration.
 *
 *   node_run: the parts of node.c start in order --a signal, or a fail-stop--> they stop in reverse
 *
 * Threads: the main thread, once per process, because DPDK starts only once.
 * Ownership: the caller owns the configurations. The node's own address is filled in.
 * Errors: logged, with the fix. */
#ifndef MAROON_NODE_H
#define MAROON_NODE_H

#include "config/config.h"
#include "dataplane/net/net.h"

/* Returns the exit status: 0 after SIGINT or SIGTERM, even during startup; 1 after a failed
 * start or a fail-stop. After a restore in place, it restarts the
 * program instead (restart.h). `security` is borrowed; NULL: security is off. */
int node_run(struct config *config, const struct net_config *net_config, struct security *security);

#endif
