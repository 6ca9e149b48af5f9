/* The registered nodes (mailbox_directory_read) in the dataplane: the gossip and fetch ports follow
 * them, and ingress sends them to gateways together with the committed membership.
 *
 * Threads: gossip notices changes and raises stage.directory.version; each other stage then updates
 * its own port. */
#include "dataplane/stages/internal.h"

#define GATEWAY_ACTIVE_US 5000000 /* a gateway that was silent for longer asks when it returns */

void stage_directory_apply(struct stage *s, struct port *port, uint8_t kept_nodes) {
    struct wire_directory_node nodes[WIRE_NODES_MAX];
    if (mailbox_directory_read(s->status, nodes))
        net_session_set_directory(port->sessions, nodes, kept_nodes);
}

static bool has_leader(const struct mailbox_facts *facts) {
    return (facts->role == MAILBOX_ROLE_LEADER || facts->role == MAILBOX_ROLE_FOLLOWER) &&
           facts->leader != MAILBOX_NODE_NONE && facts->leader_wait_ns < REPLICA_STALLED_NS &&
           facts->commit_wait_ns < REPLICA_STALLED_NS;
}

void stage_directory_poll(struct stage *s, const struct mailbox_facts *facts) {
    atomic_store_explicit(&s->directory.has_leader, has_leader(facts), memory_order_relaxed);

    uint32_t sequence = atomic_load_explicit(&s->status->directory_sequence, memory_order_acquire);
    if (!sequence || (sequence == s->directory.sequence && facts->peers == s->directory.peers &&
                      facts->committed_members.generation == s->directory.generation))
        return;
    s->directory.sequence = sequence;
    s->directory.generation = facts->committed_members.generation;
    s->directory.peers = facts->peers;
    /* A member stays reachable even if etcd loses its registration. */
    stage_directory_apply(s, &s->gossip.port, facts->peers);
    atomic_fetch_add_explicit(&s->directory.version, 1, memory_order_release);
}

void stage_directory_update_fetch(struct stage *s) {
    s->fetch.directory_version = atomic_load_explicit(&s->directory.version, memory_order_acquire);
    stage_directory_apply(s, &s->fetch.port, s->directory.peers);
}

void stage_directory_send(struct ingress *in, struct net_peer *gateway) {
    if (in->directory_version)
        outbox_frame(&in->port.outbox, gateway, in->worker->now_us, WIRE_DIRECTORY, 0,
                     &in->directory, sizeof in->directory, NULL, 0);
}

void stage_directory_update_ingress(struct ingress *in) {
    struct stage *s = in->stage;
    struct mailbox_facts facts;
    in->directory_version = atomic_load_explicit(&s->directory.version, memory_order_acquire);
    mailbox_facts_read(s->status, &facts);
    in->directory.members = facts.committed_members;
    (void)mailbox_directory_read(s->status, in->directory.nodes);
    for (uint32_t i = 0; i < net_session_peer_max(in->port.sessions); i++) {
        struct net_peer *peer = net_session_peer(in->port.sessions, i);
        if (peer->role == WIRE_ROLE_GATEWAY &&
            in->worker->now_us - peer->heard_us < GATEWAY_ACTIVE_US)
            stage_directory_send(in, peer);
    }
}
