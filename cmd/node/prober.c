#include "node/prober.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#include <sodium.h>

#include "common/clock.h"

#define PEERS_AGAIN_US 100000

static bool ask(void *context, const char *address, uint64_t nonce) {
    struct prober *prober = context;
    struct net_address to;
    if (net_address_parse(address, &to) || net_probe_is_own(&prober->probe, to))
        return false;
    net_probe_ask(&prober->probe, to, nonce, clock_read_us(CLOCK_MONOTONIC));
    return true;
}

static void ask_peers(struct prober *prober, uint64_t now_us) {
    const struct config *g = prober->config;
    for (uint32_t i = 0; i < g->node_count; i++) {
        uint32_t ipv4 = g->node[i].ipv4;
        if (net_names_number(ipv4) < WIRE_NODES_MAX)
            ipv4 = net_names_found(prober->names, i);
        if (i != g->index && ipv4)
            net_probe_ask(&prober->probe,
                          (struct net_address){.ipv4 = ipv4, .port = g->node[i].port},
                          (uint64_t)randombytes_random() << 32 | 1, now_us);
    }
}

static void serve(void *context, uint64_t process_token) {
    struct prober *prober = context;
    const char *name = prober->config->cluster;
    char cluster[WIRE_CLUSTER_BYTES] = "";
    uint64_t now_us = clock_read_us(CLOCK_MONOTONIC);
    memcpy(cluster, name, strnlen(name, sizeof cluster));
    net_probe_serve(&prober->probe, process_token, cluster, now_us);
    if (now_us - prober->peers_asked_us < PEERS_AGAIN_US)
        return;
    prober->peers_asked_us = now_us;
    ask_peers(prober, now_us);
}

static bool answer(void *context, uint64_t nonce, uint64_t *ret_token) {
    return net_probe_answer(&((struct prober *)context)->probe, nonce, ret_token);
}

static bool other(void *context, char ret_cluster[WIRE_CLUSTER_BYTES + 1],
                  char ret_from[CONTROL_ADDRESS_MAX]) {
    struct net_address from;
    char text[NET_ADDRESS_TEXT_BYTES];
    if (!net_probe_other(&((struct prober *)context)->probe, ret_cluster, &from))
        return false;
    snprintf(ret_from, CONTROL_ADDRESS_MAX, "%s", net_address_format(from, text));
    return true;
}

static uint64_t runs(void *context, const uint64_t *known, uint32_t known_count,
                     char ret_from[CONTROL_ADDRESS_MAX]) {
    struct net_address from;
    char text[NET_ADDRESS_TEXT_BYTES];
    uint64_t token = net_probe_runs(&((struct prober *)context)->probe, known, known_count,
                                    clock_read_us(CLOCK_MONOTONIC), &from);
    if (token)
        snprintf(ret_from, CONTROL_ADDRESS_MAX, "%s", net_address_format(from, text));
    return token;
}

static bool heard(void *context, uint64_t token) {
    return net_probe_heard(&((struct prober *)context)->probe, token);
}

void prober_open(struct prober *prober, const struct config *config, struct net *net,
                 const struct net_names *names) {
    *prober = (struct prober){.config = config, .names = names};
    prober->control = (struct control_probe){ask, serve, answer, other, runs, heard, prober};
    net_probe_open(&prober->probe, net);
}
