/* net_open: the network of one connection of the client library, from its settings.
 *
 * Kernel sockets, the default, do not start DPDK. With another fabric, DPDK starts once and runs until
 * the process ends, and each interface or link serves one net at a time.
 *
 * Threads: any. Afterwards, one thread at a time uses the net, and need not call net_thread_enter.
 * Ownership: gateway_net_close releases the net, its identity and its name lookups. */
#ifndef MAROON_GATEWAY_NET_OPEN_H
#define MAROON_GATEWAY_NET_OPEN_H

#include "gateway/gateway.h"
#include <maroon/client.h>

struct config;

/* Opens the socket or port, without waiting for DNS. `settings` are those of mrn_client_open, and
 * `ret_settings` gets all keys. Returns 0, or an error with its cause in `ret_error`. */
int gateway_net_open(const char *const settings[], struct config *ret_settings,
                     struct mrn_gateway_config *ret_config, struct net **ret_net,
                     char ret_error[MRN_CLIENT_ERROR_BYTES]);

/* After mrn_gateway_close. */
void gateway_net_close(struct net *net);

#endif
