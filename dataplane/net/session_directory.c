/* Where nodes are: the choice between a node's configured and registered address (session.h).
 *
 * Data goes to one address at a time. While a node is silent there, its other address gets a
 * plaintext HELLO now and then, and the response moves the node. A secured peer responds with an
 * invitation instead, and the first HELLO on the new channel moves it. */
#include "dataplane/net/channel_private.h"

#include <string.h>

#define GRACE_US 100000 /* after a gateway's pause, for the nodes to respond */
#define SEARCH_FIRST_US 100000
#define RETURN_TRIES 3 /* HELLOs to the configured address of a node that responds elsewhere */

static struct session_addresses *addresses_of(struct net_sessions *s, const struct net_peer *node) {
    return &s->addresses[node - s->peers];
}

static bool is_usable(struct net_address address) {
    return net_ipv4_unicast(address.ipv4) && address.port;
}

/* Not usable while its name is unresolved. */
static struct net_address configured_of(const struct net_sessions *s, const struct net_peer *node) {
    struct net_address address = s->addresses[node - s->peers].configured;
    uint32_t found = node->name == WIRE_NODES_MAX ? 0 : net_names_found(s->own.names, node->name);
    if (found)
        address.ipv4 = found;
    return address;
}

bool session_may_be_at(const struct net_sessions *s, const struct net_peer *node,
                       struct net_address address) {
    return node->role && is_usable(address) &&
           (net_address_equal(configured_of(s, node), address) ||
            net_address_equal(s->addresses[node - s->peers].registered, address));
}

bool net_session_at_configured(const struct net_sessions *s, const struct net_peer *node) {
    return is_usable(node->address) && net_address_equal(node->address, configured_of(s, node));
}

static bool responds(const struct net_sessions *s, const struct net_peer *node, uint64_t now_us) {
    return node->heard_us && now_us - node->heard_us < NET_NAME_SILENT_US &&
           node->incarnation >= s->addresses[node - s->peers].incarnation;
}

/* Whether this process, or a node other than `node`, has registered the address. */
static bool is_taken(const struct net_sessions *s, const struct net_peer *node,
                     struct net_address address) {
    for (uint32_t i = 0; i < s->node_count; i++)
        if (&s->peers[i] != node && net_address_equal(s->addresses[i].registered, address))
            return true;
    return net_address_equal(s->own_registered, address);
}

void session_search_again(struct net_sessions *s, const struct net_peer *node) {
    struct session_addresses *a = addresses_of(s, node);
    a->search_at_us = 0;
    a->search_delay_us = SEARCH_FIRST_US;
    a->returns_left = RETURN_TRIES;
}

void session_move(struct net_sessions *s, struct net_peer *node, struct net_address address) {
    node->address = address;
    session_path_forget(s, node);
    session_introduce(s, node);
    session_search_again(s, node);
    if (s->own.role == WIRE_ROLE_GATEWAY && !addresses_of(s, node)->incarnation)
        node->index = NET_INDEX_UNKNOWN;
    if (node->name != WIRE_NODES_MAX &&
        !net_address_equal(addresses_of(s, node)->registered, address))
        net_names_use(s->own.names, node->name, address.ipv4);
    if (s->channels)
        channel_node_moved(s, node);
}

/* ---- the directory ---- */

/* A gateway returns to the node's seed, if it has one. A node keeps the configured address for the
 * next user of the index. */
static void unregister(struct net_sessions *s, struct net_peer *node) {
    struct session_addresses *a = addresses_of(s, node);
    bool is_seed = s->own.role == WIRE_ROLE_GATEWAY && a->configured.port;
    a->registered = (struct net_address){0};
    a->incarnation = 0;
    if (is_seed && net_address_equal(node->address, configured_of(s, node)))
        return;
    session_renew(s, node);
    session_move(s, node, is_seed ? configured_of(s, node) : (struct net_address){0});
    node->heard_us = 0;
    if (is_seed)
        return;
    node->role = 0;
    if (s->channels)
        channel_peer_new(s, node);
}

static struct net_peer *unused_record(struct net_sessions *s, uint8_t index) {
    for (uint32_t i = 0; i < s->node_count; i++)
        if (!s->peers[i].role && (s->peers[i].index == index || s->own.role == WIRE_ROLE_GATEWAY))
            return &s->peers[i];
    if (s->node_count == WIRE_NODES_MAX)
        return NULL;
    s->peers[s->node_count].name = WIRE_NODES_MAX;
    return &s->peers[s->node_count++];
}

/* Finds a record for a registered node that has none. `wanted`: the indexes that need theirs. */
static struct net_peer *admit(struct net_sessions *s, uint8_t index, struct net_address address,
                              uint8_t wanted) {
    struct net_peer *spare = NULL;
    for (uint32_t i = 0; i < s->node_count; i++) {
        struct net_peer *seed = &s->peers[i];
        if (!seed->role || wire_nodes_have(wanted, seed->index))
            continue;
        spare = seed;
        if (seed->index == NET_INDEX_UNKNOWN && session_may_be_at(s, seed, address)) {
            seed->index = index;
            return seed;
        }
    }
    struct net_peer *node = unused_record(s, index);
    if (node) {
        session_node_begin(s, node, index, configured_of(s, node));
        return node;
    }
    /* Seeds fill the table. The seed stays this record's configured address until another node
     * responds there. */
    assert(spare);
    session_renew(s, spare);
    spare->index = index;
    spare->heard_us = 0;
    return spare;
}

static struct net_address registered_address(const struct net_sessions *s,
                                             const struct wire_directory_node *entry) {
    uint32_t port = entry->port + (uint32_t)s->own.stage * WIRE_STAGE_PORT_STEP;
    if (!entry->incarnation || !net_ipv4_unicast(entry->ipv4) || !entry->port || port > UINT16_MAX)
        return (struct net_address){0};
    return (struct net_address){.ipv4 = entry->ipv4, .port = (uint16_t)port};
}

static void take_registration(struct net_sessions *s, struct net_peer *node,
                              struct net_address address, uint64_t incarnation) {
    struct session_addresses *a = addresses_of(s, node);
    struct net_address before = a->registered;
    a->registered = address;
    a->incarnation = incarnation;
    if (net_address_equal(before, address) || net_address_equal(node->address, address) ||
        !is_usable(address))
        return;
    if (is_usable(before)) /* what was heard came from the previous process */
        node->heard_us = 0;
    if (net_address_equal(node->address, before) || !is_usable(node->address))
        session_move(s, node, address);
    session_search_again(s, node);
}

void net_session_set_directory(struct net_sessions *s,
                               const struct wire_directory_node nodes[WIRE_NODES_MAX],
                               uint8_t kept_nodes) {
    uint8_t wanted = kept_nodes;
    s->has_directory = true;
    s->quiet_until_us = 0;
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++)
        wanted |= nodes[i].incarnation ? wire_node_bit(i) : 0;
    for (uint32_t i = 0; i < s->node_count; i++) {
        struct net_peer *node = &s->peers[i];
        if (node->role && node->index != NET_INDEX_UNKNOWN && !wire_nodes_have(wanted, node->index))
            unregister(s, node);
    }
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++) {
        struct net_address address = registered_address(s, &nodes[i]);
        if (s->own.role == WIRE_ROLE_NODE && i == s->own.index) {
            s->own_registered = address;
            continue;
        }
        struct net_peer *node = net_session_node(s, i);
        if (!node && is_usable(address))
            node = admit(s, i, address, wanted);
        if (node && nodes[i].incarnation)
            take_registration(s, node, address, nodes[i].incarnation);
    }
    for (uint32_t i = 0; i < s->node_count; i++) {
        struct net_peer *node = &s->peers[i];
        struct net_address registered = s->addresses[i].registered;
        if (node->role && node->index == NET_INDEX_UNKNOWN && is_usable(registered))
            unregister(s, node); /* left from the previous cluster */
        else if (!node->heard_us && is_usable(registered) &&
                 !net_address_equal(node->address, registered) && is_taken(s, node, node->address))
            session_move(s, node, registered);
    }
}

/* A seed is retired if its node was removed or has moved. A DNS name is expected to follow its node. */
static void note_retired_seeds(struct net_sessions *s) {
    bool knows_members = false;
    for (uint32_t i = 0; i < s->node_count; i++)
        knows_members |= s->addresses[i].incarnation != 0;
    for (uint32_t i = 0; i < s->node_count; i++) {
        const struct net_peer *node = &s->peers[i];
        bool moved = node->name == WIRE_NODES_MAX && !net_session_at_configured(s, node);
        if (knows_members)
            s->addresses[i].retired = moved || !s->addresses[i].incarnation;
        else if (node->session)
            s->addresses[i].retired &= moved;
    }
}

void session_forget_directory(struct net_sessions *s) {
    if (s->own.configuration_id) {
        s->previous_configuration_id = s->own.configuration_id;
        note_retired_seeds(s);
    }
    for (uint32_t i = 0; s->has_directory && i < s->node_count; i++) {
        s->addresses[i].incarnation = 0;
        if (s->own.role == WIRE_ROLE_GATEWAY)
            s->peers[i].index = NET_INDEX_UNKNOWN;
    }
}

/* ---- HELLOs ---- */

struct net_peer *session_relocated_node(struct net_sessions *s, uint8_t index,
                                        struct net_address source) {
    bool known =
        s->has_directory && s->own.role == WIRE_ROLE_GATEWAY && channel_node_near(s, source);
    return known ? net_session_node(s, index) : NULL;
}

static struct net_peer *configured_at(struct net_sessions *s, struct net_address address) {
    for (uint32_t i = 0; i < s->node_count; i++)
        if (s->peers[i].role && net_address_equal(configured_of(s, &s->peers[i]), address))
            return &s->peers[i];
    return NULL;
}

/* Any address may have passed to an unrelated cluster. */
static bool is_successor(struct net_sessions *s, const struct wire_hello *hello,
                         struct net_address source) {
    const struct net_peer *seed = configured_at(s, source);
    return seed && wire_lineage_succeeds(s->lineage, wire_lineage_of_hello(hello),
                                         !addresses_of(s, seed)->retired);
}

/* Whether a gateway that has lost its cluster may follow this node's. */
static bool may_follow(struct net_sessions *s, const struct wire_hello *hello,
                       struct net_address source) {
    return !s->previous_configuration_id ||
           hello->configuration_id == s->previous_configuration_id ||
           is_successor(s, hello, source);
}

void session_note_cluster(struct net_sessions *s, const struct wire_hello *hello, uint8_t flags,
                          struct net_address source, uint64_t now_us) {
    const struct net_peer *node = channel_node_near(s, source);
    if (!node)
        return;
    if (s->own.configuration_id && s->own.configuration_id != hello->configuration_id)
        note_retired_seeds(s);
    struct net_cluster *cluster = &addresses_of(s, node)->cluster;
    *cluster = (struct net_cluster){.configuration_id = hello->configuration_id,
                                    .heard_us = now_us,
                                    .lineage = wire_lineage_of_hello(hello),
                                    .address = source,
                                    .has_leader = (flags & WIRE_HELLO_HAS_LEADER) != 0,
                                    .is_successor = is_successor(s, hello, source)};
    memcpy(cluster->name, hello->cluster, sizeof cluster->name);
}

struct net_seed net_session_seed(const struct net_sessions *s, uint32_t number) {
    assert(number < WIRE_NODES_MAX);
    const struct session_addresses *a = &s->addresses[number];
    if (!a->configured.port)
        return (struct net_seed){0};
    return (struct net_seed){.address = configured_of(s, &s->peers[number]),
                             .is_member = a->incarnation != 0,
                             .cluster = a->cluster.configuration_id ? &a->cluster : NULL};
}

enum wire_drop session_address_allowed(struct net_sessions *s, struct net_peer *node,
                                       const struct wire_hello *hello, struct net_address source,
                                       uint64_t now_us) {
    const struct session_addresses *a = addresses_of(s, node);
    if (!s->own.configuration_id && !may_follow(s, hello, source))
        return WIRE_DROP_CONFIGURATION;
    if (hello->incarnation < a->incarnation && is_usable(a->registered) &&
        !net_address_equal(a->registered, source))
        return WIRE_DROP_INCARNATION_OLD;
    if (!s->has_directory || net_address_equal(node->address, source) ||
        node->session != hello->session || !responds(s, node, now_us) ||
        !net_session_at_configured(s, node))
        return WIRE_DROP_NONE;
    node->knows_us = false; /* it may now have our other address, which a HELLO corrects */
    s->quiet_until_us = 0;
    return WIRE_DROP_STALE;
}

void session_claim_seed(struct net_sessions *s, struct net_peer *node, struct net_address source) {
    struct net_peer *other = configured_at(s, source);
    if (!s->has_directory || s->own.role != WIRE_ROLE_GATEWAY || !other ||
        net_address_equal(configured_of(s, node), source))
        return;
    struct session_addresses *ours = addresses_of(s, node), *theirs = addresses_of(s, other);
    struct net_address seed = theirs->configured;
    const struct net_cluster cluster = theirs->cluster;
    uint8_t name = other->name;
    theirs->cluster = ours->cluster;
    ours->cluster = cluster;
    theirs->configured = ours->configured;
    other->name = node->name;
    ours->configured = seed;
    node->name = name;
    if (!theirs->incarnation) {
        unregister(s, other);
    } else if (net_address_equal(other->address, source)) {
        bool left = !is_usable(theirs->registered) || net_address_equal(theirs->registered, source);
        other->heard_us = 0;
        session_move(s, other, left ? configured_of(s, other) : theirs->registered);
    }
}

/* ---- silent nodes ---- */

/* Between two nodes the fetch stage is silent for hours: it goes where the others heard the peer.
 */
static bool hears_enough(const struct net_sessions *s) {
    return s->own.stage != WIRE_STAGE_FETCH;
}

static void follow_name(struct net_sessions *s, struct net_peer *node, uint64_t now_us) {
    bool silent = !node->heard_us || now_us - node->heard_us >= NET_NAME_SILENT_US;
    if (node->name == WIRE_NODES_MAX || (hears_enough(s) && !silent))
        return;
    const struct session_addresses *a = addresses_of(s, node);
    struct net_address address = {.ipv4 = net_names_used(s->own.names, node->name),
                                  .port = a->configured.port};
    if (hears_enough(s))
        net_names_want(s->own.names, node->name);
    if (hears_enough(s) || !address.ipv4)
        address.ipv4 = net_names_found(s->own.names, node->name);
    if (address.ipv4 && !net_address_equal(address, node->address) &&
        !net_address_equal(a->registered, node->address))
        session_move(s, node, address);
}

static bool is_alternative(const struct net_peer *node, struct net_address address) {
    return is_usable(address) && !net_address_equal(node->address, address);
}

static void greet(struct net_sessions *s, const struct net_peer *node, struct net_address address) {
    session_answer(s, &(struct answer){.address = address,
                                       .your_session = node->session,
                                       .stage = node->stage,
                                       .flags = WIRE_HELLO_WANT_REPLY});
}

static void search(struct net_sessions *s, struct net_peer *node, uint64_t now_us) {
    struct session_addresses *a = addresses_of(s, node);
    struct net_address configured = configured_of(s, node);
    bool try_configured = is_alternative(node, configured) && !is_taken(s, node, configured);
    bool try_registered = is_alternative(node, a->registered);
    if (now_us < a->search_at_us || (!try_configured && !try_registered))
        return;
    if (responds(s, node, now_us)) {
        a->search_delay_us = SEARCH_FIRST_US;
        if (!try_configured || !a->returns_left)
            return;
        a->returns_left--;
        a->search_at_us = now_us + NET_HELLO_MAX_US;
        greet(s, node, configured);
        return;
    }
    a->search_at_us = now_us + a->search_delay_us;
    a->search_delay_us = session_backoff(a->search_delay_us);
    if (node->knows_us && node->incarnation >= a->incarnation) { /* it may just be idle */
        session_introduce(s, node);
        return;
    }
    a->returns_left = RETURN_TRIES;
    if (try_configured)
        greet(s, node, configured);
    if (try_registered)
        greet(s, node, a->registered);
}

/* Nodes had no reason to send anything during a gateway's pause, so their silence does not mean that they have
 * moved. A grace period never follows another directly, or a gateway that always pauses would never search. */
static bool has_just_resumed(struct net_sessions *s, uint64_t now_us) {
    const bool has_paused = s->followed_us && now_us - s->followed_us >= NET_NAME_SILENT_US / 2;
    if (has_paused && s->followed_us >= s->grace_until_us)
        s->grace_until_us = now_us + GRACE_US;
    s->followed_us = now_us;
    return now_us < s->grace_until_us;
}

void session_follow_nodes(struct net_sessions *s, uint64_t now_us) {
    const bool is_patient = s->own.role == WIRE_ROLE_GATEWAY && has_just_resumed(s, now_us);
    for (uint32_t i = 0; i < s->node_count; i++) {
        if (!s->peers[i].role || (is_patient && s->peers[i].session))
            continue;
        follow_name(s, &s->peers[i], now_us);
        if (s->has_directory)
            search(s, &s->peers[i], now_us);
    }
}
