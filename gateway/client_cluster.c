/* Decides which cluster the gateway serves (protocol.md §15).
 *
 *   choosing --the seeds agree--> serving --no leader, and a successor has one--> serving that one
 *                                         --no node--> serving the first to respond of the two
 *
 * While it is choosing, the gateway exchanges only HELLOs and the membership, so no call can reach
 * the wrong cluster. The timers run on `attended_us`: a pause in polling neither restarts nor
 * completes the wait for a successor. */
#include "gateway/client_internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define SEED_WAIT_US 500000 /* for a seed that is not a member, after the first has responded */
#define LOST_US 5000000     /* without a leader or a node: the cluster may have a successor */
#define GREET_US NET_HELLO_MAX_US
#define RECENT_US (UINT64_C(3) * NET_HELLO_MAX_US) /* a refused node responds to every HELLO */
#define CLUSTER_TEXT_BYTES 96

static void greet_regularly(struct mrn_gateway *g) {
    if (g->now_us < g->search.greet_at_us)
        return;
    g->search.greet_at_us = g->now_us + GREET_US;
    net_session_greet(g->port.sessions);
}

static void forget_members(struct mrn_gateway *g) {
    g->members.follows = false;
    gateway_members_update(g);
}

static void follow(struct mrn_gateway *g, const struct net_cluster *cluster) {
    net_session_follow(g->port.sessions, cluster);
    forget_members(g);
}

/* Two clusters can have the same name, so the text has the id too. */
static const char *describe(const struct net_cluster *cluster, char ret_text[CLUSTER_TEXT_BYTES]) {
    char address[NET_ADDRESS_TEXT_BYTES];
    snprintf(ret_text, CLUSTER_TEXT_BYTES, "\"%.*s\" (%016" PRIx64 ") at %s", WIRE_CLUSTER_BYTES,
             cluster->name, cluster->configuration_id,
             net_address_format(cluster->address, address));
    return ret_text;
}

/* ---- the first cluster ---- */

/* A restore may leave a node of the old cluster running, which must not keep new clients out. */
static bool is_left_behind(const struct net_cluster *other, const struct net_cluster *chosen) {
    return !other->has_leader && other->lineage.origin &&
           other->lineage.origin == chosen->lineage.origin &&
           memcmp(other->name, chosen->name, sizeof other->name) == 0;
}

/* Prefers a cluster with a leader. Returns NULL if no seed has responded. */
static const struct net_cluster *find_candidate(const struct mrn_gateway *g) {
    const struct net_cluster *best = NULL;
    for (uint8_t slot = 0; slot < WIRE_NODES_MAX; slot++) {
        const struct net_cluster *cluster = net_session_seed(g->port.sessions, slot).cluster;
        if (cluster && (!best || (cluster->has_leader && !best->has_leader)))
            best = cluster;
    }
    return best;
}

/* A seed counts with its last response. Otherwise an outage of one cluster would choose the other. */
static const struct net_cluster *find_rival(const struct mrn_gateway *g,
                                            const struct net_cluster *candidate) {
    for (uint8_t slot = 0; slot < WIRE_NODES_MAX; slot++) {
        const struct net_cluster *other = net_session_seed(g->port.sessions, slot).cluster;
        if (other && other->configuration_id != candidate->configuration_id &&
            !is_left_behind(other, candidate))
            return other;
    }
    return NULL;
}

/* The membership of a cluster without a leader may predate a restore. */
static bool knows_all_seeds(const struct mrn_gateway *g, const struct net_cluster *candidate) {
    for (uint8_t slot = 0; slot < WIRE_NODES_MAX; slot++) {
        const struct net_seed seed = net_session_seed(g->port.sessions, slot);
        if (seed.address.port && !seed.cluster && !(seed.is_member && candidate->has_leader))
            return false;
    }
    return true;
}

static void note_conflict(struct mrn_gateway *g, const struct net_cluster *candidate,
                          const struct net_cluster *rival) {
    char first[CLUSTER_TEXT_BYTES], second[CLUSTER_TEXT_BYTES];
    gateway_lock(g);
    g->search.conflict[0] = '\0';
    if (rival)
        snprintf(g->search.conflict, sizeof g->search.conflict,
                 "node-urls names two clusters, %s and %s; remove the nodes of one",
                 describe(candidate, first), describe(rival, second));
    gateway_unlock(g);
}

bool gateway_seeds_conflict(struct mrn_gateway *g, char ret_text[GATEWAY_CAUSE_BYTES]) {
    pthread_mutex_lock(&g->mutex);
    memcpy(ret_text, g->search.conflict, GATEWAY_CAUSE_BYTES);
    pthread_mutex_unlock(&g->mutex);
    return ret_text[0] != '\0';
}

static void start_serving(struct mrn_gateway *g) {
    g->search.has_chosen = true;
    g->search.heard_us = g->search.led_us = g->attended_us;
    for (uint8_t slot = 0; slot < g->members.slot_count; slot++) {
        if (!g->peers[slot]->session)
            continue;
        gateway_reads_node_began(&g->reads, slot);
        gateway_core_node_began(g->core, slot);
    }
}

void gateway_cluster_choose(struct mrn_gateway *g) {
    const struct net_cluster *candidate = find_candidate(g);
    if (!candidate)
        return;
    if (!g->search.heard_us)
        g->search.heard_us = g->attended_us;

    const struct net_cluster *rival = find_rival(g, candidate);
    note_conflict(g, candidate, rival);
    if (rival) {
        greet_regularly(g);
        return;
    }
    if (candidate->configuration_id != net_session_configuration(g->port.sessions))
        follow(g, candidate);
    if (knows_all_seeds(g, candidate) || g->attended_us - g->search.heard_us >= SEED_WAIT_US)
        start_serving(g);
    else
        gateway_members_poll(g);
}

/* ---- successors ---- */

/* Returns another cluster that has recently responded at this seed, or NULL. */
static const struct net_cluster *other_cluster_at(struct mrn_gateway *g, uint8_t slot) {
    const struct net_cluster *cluster = net_session_seed(g->port.sessions, slot).cluster;
    const uint64_t table_id = net_session_configuration(g->port.sessions);
    const uint64_t own_id = table_id ? table_id : mrn_gateway_cluster(g);
    const bool is_other = cluster && cluster->configuration_id != own_id;
    return is_other && g->now_us - cluster->heard_us < RECENT_US ? cluster : NULL;
}

/* Prefers a successor with a leader. Returns NULL if none has responded. */
static const struct net_cluster *find_successor(struct mrn_gateway *g) {
    const struct net_cluster *best = NULL;
    for (uint8_t slot = 0; slot < WIRE_NODES_MAX; slot++) {
        const struct net_cluster *other = other_cluster_at(g, slot);
        if (other && other->is_successor && (!best || !best->has_leader))
            best = other;
    }
    return best;
}

void gateway_cluster_check(struct mrn_gateway *g, bool hears_node, bool is_led) {
    struct cluster_search *search = &g->search;
    if (hears_node)
        search->heard_us = g->attended_us;
    if (is_led)
        search->led_us = g->attended_us;
    if (g->attended_us - search->led_us >= GREET_US)
        greet_regularly(g);

    /* Succession is symmetric, so only the leader tells a restored cluster from a node that it has left behind. */
    const struct net_cluster *successor = is_led ? NULL : find_successor(g);
    if (successor && successor->has_leader && g->attended_us - search->led_us >= LOST_US) {
        search->heard_us = search->led_us = g->attended_us;
        follow(g, successor);
    } else if (!net_session_configuration(g->port.sessions)) {
        search->heard_us = g->attended_us;
    } else if (g->attended_us - search->heard_us >= LOST_US) {
        /* Without an id, the session table accepts the old cluster or any successor. */
        net_session_set_configuration(g->port.sessions, 0);
        forget_members(g);
    }

    search->may_move =
        !net_session_configuration(g->port.sessions) || (!is_led && find_successor(g));
}

/* ---- why no node answers ---- */

const char *gateway_cluster_silence(struct mrn_gateway *g) {
    char other_text[CLUSTER_TEXT_BYTES], *text = g->search.silence;
    if (g->search.conflict[0])
        return g->search.conflict;
    if (!g->search.has_chosen && find_candidate(g))
        return "an entry of node-urls has not answered yet, and may belong to another cluster";

    for (uint8_t slot = 0; slot < WIRE_NODES_MAX; slot++) {
        const struct net_cluster *other = other_cluster_at(g, slot);
        if (!other)
            continue;
        snprintf(text, GATEWAY_CAUSE_BYTES, "another cluster answers, %s; %s",
                 describe(other, other_text),
                 other->is_successor
                     ? "it has replaced this connection's, so try again in a few seconds"
                     : "correct node-urls, or open a new connection to use that cluster");
        return text;
    }

    for (uint8_t slot = 0; net_names(g->net) && slot < WIRE_NODES_MAX; slot++) {
        const uint32_t name =
            net_names_number(net_session_seed(g->port.sessions, slot).address.ipv4);
        if (name == WIRE_NODES_MAX)
            continue;
        snprintf(text, GATEWAY_CAUSE_BYTES,
                 "the host name \"%.63s\" does not resolve; correct node-urls or its DNS record",
                 net_names_host(net_names(g->net), name));
        return text;
    }
    return "no node answers; check node-urls, and that the nodes are running";
}
