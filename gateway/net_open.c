#include "gateway/net_open.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/log.h"
#include "config/config.h"
#include "dataplane/net/from_config.h"
#include "security/security.h"
#include <maroon/error.h>

#define OUTSTANDING_MAX 4096

_Static_assert(MRN_CLIENT_ERROR_BYTES >= CONFIG_ERROR_BYTES, "a config's sentence fits");
_Static_assert(MRN_CLIENT_ERROR_BYTES >= NET_TEXT_BYTES, "a net's sentence fits");
_Static_assert(MRN_CLIENT_ERROR_BYTES >= IDENTITY_ERROR_BYTES, "an identity's error fits");
_Static_assert(MRN_GATEWAY_NODES_MAX == CONFIG_NODES_MAX, "one limit of nodes");

#define SAME_VALUE(public, wire) _Static_assert((int)(public) == (int)(wire), #public)
SAME_VALUE(MRN_GATEWAY_OUTCOME_UNKNOWN, WIRE_TX_UNKNOWN);
SAME_VALUE(MRN_GATEWAY_OUTCOME_PENDING, WIRE_TX_PENDING);
SAME_VALUE(MRN_GATEWAY_OUTCOME_COMMITTED, WIRE_TX_COMMITTED);
SAME_VALUE(MRN_GATEWAY_OUTCOME_EXECUTED, WIRE_TX_EXECUTED);
SAME_VALUE(MRN_GATEWAY_OUTCOME_REJECTED, WIRE_TX_REJECTED);
SAME_VALUE(MRN_GATEWAY_OUTCOME_SEALED, WIRE_TX_SEALED);
SAME_VALUE(MRN_GATEWAY_OUTCOME_EXPIRED, WIRE_TX_EXPIRED);
SAME_VALUE(MRN_GATEWAY_RANGE_GRANTED, WIRE_RANGE_GRANTED);
SAME_VALUE(MRN_GATEWAY_RANGE_TAKEN, WIRE_RANGE_TAKEN);
SAME_VALUE(MRN_GATEWAY_RANGE_RETRY, WIRE_RANGE_RETRY);
SAME_VALUE(MRN_GATEWAY_RANGE_EXHAUSTED, WIRE_RANGE_EXHAUSTED);
SAME_VALUE(MRN_GATEWAY_RANGE_SEALING, WIRE_RANGE_SEALING);

static int check_cpus(const struct config *g, char *ret_error) {
    for (uint32_t i = 0; i < g->cpu_count; i++) {
        const int error = net_thread_try_cpu(g->cpu[i]);
        if (!error)
            continue;
        snprintf(ret_error, MRN_CLIENT_ERROR_BYTES,
                 "cpus: cannot start a thread on CPU %" PRIu32 ": %s", g->cpu[i],
                 error == MRN_ERR_INVALID
                     ? "this machine, or the container's cpuset, has no such CPU"
                     : mrn_error_text(error));
        return error;
    }
    return 0;
}

static struct mrn_gateway_config gateway_config_of(const struct config *g) {
    struct mrn_gateway_config c = {.node_count = g->node_count,
                                   .pinned_range = g->key_range,
                                   .outstanding_max = OUTSTANDING_MAX,
                                   .transaction_max_bytes = g->max_transaction_bytes,
                                   .request_timeout_us = (uint64_t)g->request_timeout_ms * 1000,
                                   .busy = g->poll == CONFIG_POLL_BUSY};
    for (uint32_t i = 0; i < g->node_count; i++) {
        c.nodes[i].ipv4 = g->node[i].ipv4;
        c.nodes[i].port = g->node[i].port;
    }
    return c;
}

static int start_net(const struct config *g, struct net **ret_net, char *ret_error) {
    struct net_config n;
    net_from_config(g, &n);
    n.embedding = (struct net_embedding){.is_embedded = true,
                                         .may_change_port = config_source_of(g, "udp-port") ==
                                                            CONFIG_SOURCE_DEFAULT,
                                         .is_pinned = g->cpu_count > 0,
                                         .cpu = g->cpu[0]};
    return net_start(&n, ret_net, ret_error);
}

static int open_net(struct config *g, struct net **ret_net, char *ret_error) {
    struct security *security;
    struct net_names *names;
    int error = security_open_from_config(g, IDENTITY_ROLE_GATEWAY, &security, ret_error);
    if (error)
        return error;
    error = net_names_from_config(g, NULL, &names);
    if (error)
        snprintf(ret_error, MRN_CLIENT_ERROR_BYTES, "cannot start a thread to look up node-urls");
    if (!error)
        error = start_net(g, ret_net, ret_error);
    if (error) {
        net_names_close(names);
        security_close(security);
        return error;
    }
    net_use_names(*ret_net, names);
    net_use_security(*ret_net, security);
    return 0;
}

int gateway_net_open(const char *const settings[], struct config *ret_settings,
                     struct mrn_gateway_config *ret_config, struct net **ret_net,
                     char ret_error[MRN_CLIENT_ERROR_BYTES]) {
    struct config *g = ret_settings;
    int error = config_load_settings(g, settings, ret_error);
    if (!error)
        error = check_cpus(g, ret_error);
    if (!error && config_source_of(g, "log-level") != CONFIG_SOURCE_DEFAULT)
        mrn_log_set_level((enum mrn_log_level)(MRN_LOG_ERROR - (int)g->log_level));
    if (!error)
        error = open_net(g, ret_net, ret_error);
    if (!error)
        *ret_config = gateway_config_of(g);
    return error;
}

void gateway_net_close(struct net *net) {
    struct net_names *names = net ? net_names(net) : NULL;
    struct security *security = net ? net_security(net) : NULL;
    net_stop(net);
    security_close(security);
    net_names_close(names);
}
