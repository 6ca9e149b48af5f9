/* When handshakes start and channels end: missing channels, invitations, rekeying and expiry
 * (channels.h). Configured nodes have exact timers. All other channels are visited by a sweep that is spread
 * over several passes; their expiry does not depend on it, because every use checks the time. */
#include "dataplane/net/channel_private.h"

#include "common/mutant.h"

#define SWEEP_CHANNELS_PER_PASS 32
#define SWEEP_MIN_US 50000
#define SWEEP_MAX_US 1000000
#define RENEW_SPACING_US 5000     /* per channel, when all are replaced */
#define SILENT_CLOSE_US 300000000 /* a running gateway probes its paths far more often */

struct net_peer *channel_node_near(struct net_sessions *s, struct net_address address) {
    struct net_peer *node = session_node_at(s, address);
    for (uint32_t i = 0; !node && i < s->node_count; i++)
        if (session_may_be_at(s, &s->peers[i], address))
            node = &s->peers[i];
    return node;
}

static void send_invite(struct net_channels *all, struct net_address to, uint32_t server_key) {
    channel_send_step(all, to,
                      (struct wire_handshake){.step = WIRE_STEP_INVITE, .server_key = server_key});
}

/* ---- configured nodes ---- */

static void client_timers(struct net_sessions *s, uint32_t number, const struct channel *channel,
                          bool needed) {
    struct net_channels *all = s->channels;
    struct channel_link *link = &all->links[number];
    if (channel_handshake_pending(&all->handshakes[number]) || (!needed && !link->invited))
        return;
    bool only_invited = channel && !needed;
    uint64_t start_us = link->retry_us;
    if (only_invited && start_us < link->invited_after_us)
        start_us = link->invited_after_us;
    if (all->now_us < start_us) {
        channel_due_at(&all->due_us, start_us);
        return;
    }
    if (only_invited)
        link->invited_after_us = all->now_us + CHANNEL_INVITE_US;
    channel_handshake_start(s, number,
                            link->invited ? link->invited_from : s->peers[number].address);
    link->invited = false;
}

static void server_timers(struct net_sessions *s, uint32_t number, const struct channel *channel) {
    struct net_channels *all = s->channels;
    struct channel_link *link = &all->links[number];
    if (all->now_us >= link->invite_us) {
        send_invite(all, s->peers[number].address, channel ? channel->own_key : 0);
        link->invite_delay_us =
            link->invite_delay_us ? session_backoff(link->invite_delay_us) : NET_HELLO_MIN_US;
        link->invite_us = all->now_us + link->invite_delay_us;
    }
    channel_due_at(&all->due_us, link->invite_us);
}

/* A node that has restarted without a working identity may ignore encrypted packets, and does not know its
 * gateways. So a permissive gateway sends a plaintext HELLO to a node that has stopped responding. */
static void look_for_rollback(struct net_sessions *s, uint32_t number,
                              const struct channel *channel) {
    struct net_channels *all = s->channels;
    struct channel_link *link = &all->links[number];
    if (all->now_us >= link->checked_us + CHANNEL_INVITE_US / 2) {
        bool silent = !channel || channel->heard_us < link->checked_us;
        if (silent && link->unanswered)
            session_answer(s, &(struct answer){.address = s->peers[number].address,
                                               .stage = s->peers[number].stage,
                                               .flags = WIRE_HELLO_WANT_REPLY});
        link->unanswered = silent && (link->unanswered || !channel ||
                                      channel->sent_number != link->checked_number);
        link->checked_number = channel ? channel->sent_number : 0;
        link->checked_us = all->now_us;
    }
    channel_due_at(&all->due_us, link->checked_us + CHANNEL_INVITE_US / 2);
}

static void link_timers(struct net_sessions *s, uint32_t number) {
    struct net_channels *all = s->channels;
    const struct net_peer *node = &s->peers[number];
    const struct channel_binding *binding = &all->bindings[number];
    const struct channel *channel = channel_to(s, node);
    bool permissive = all->config.mode == SECURITY_PERMISSIVE;
    if (!net_ipv4_unicast(node->address.ipv4) && !all->links[number].invited)
        return; /* its name is not resolved yet */
    bool needed = channel ? all->now_us >= channel->renew_us
                          : !permissive || binding->securable || binding->encrypts;
    if (channel)
        channel_due_at(&all->due_us, channel->expires_us);
    if (channel && !needed)
        channel_due_at(&all->due_us, channel->renew_us);
    if (channel_is_client_of(s, node))
        client_timers(s, number, channel, needed);
    else if (needed)
        server_timers(s, number, channel);
    if (permissive && binding->encrypts && s->own.role == WIRE_ROLE_GATEWAY)
        look_for_rollback(s, number, channel);
}

void channel_timers(struct net_sessions *s) {
    s->channels->due_us = CHANNEL_NEVER;
    channel_handshake_timers(s);
    for (uint32_t i = 0; i < s->node_count; i++)
        link_timers(s, i);
}

/* ---- unauthenticated hints that a channel is missing ---- */

static void invited(struct net_sessions *s, struct net_peer *node,
                    const struct wire_handshake *invite, struct net_address source) {
    struct net_channels *all = s->channels;
    struct channel_link *link = &all->links[node - s->peers];
    struct channel_handshake *h = &all->handshakes[node - s->peers];
    struct channel *channel = channel_to(s, node);
    if (MUTANT(invite_drops_keys) && channel) {
        channel_close(all, channel);
        channel = NULL;
    }
    if (channel_handshake_pending(h)) {
        bool forgotten = h->phase == PHASE_CLIENT_FLIGHT && invite->client_key == h->own_key &&
                         invite->server_key == h->peer_key;
        bool moved = !h->cookies && !net_address_equal(h->address, source);
        if ((!forgotten && !moved) || all->now_us < link->restart_after_us) {
            channel_handshake_hurry(all, h);
            return;
        }
        link->restart_after_us = all->now_us + CHANNEL_INVITE_US;
        channel_handshake_cancel(all, h); /* its keys, if any, stay until they expire */
        channel_handshake_start(s, (uint32_t)(node - s->peers), source);
        return;
    }
    if (channel && invite->server_key && invite->server_key != channel->peer_key)
        return; /* about a key that we have already replaced */
    if (!link->invited)
        all->due_us = 0;
    link->invited = true;
    link->invited_from = source;
    channel_due_at(&link->retry_us, link->failed_us + CHANNEL_INVITE_US);
}

void channel_invite_received(struct net_sessions *s, const struct wire_handshake *invite,
                             struct net_address source) {
    struct net_peer *node = channel_node_near(s, source);
    if (node && channel_is_client_of(s, node))
        invited(s, node, invite, source);
    for (uint32_t i = 0; !node && i < s->node_count; i++)
        if (s->peers[i].name != WIRE_NODES_MAX && s->peers[i].address.port == source.port)
            net_names_want(s->own.names, s->peers[i].name); /* it may have moved */
}

void channel_missing(struct net_sessions *s, struct net_address source, uint32_t key,
                     bool restarted) {
    struct net_channels *all = s->channels;
    struct net_peer *node = channel_node_near(s, source);
    if (node && channel_is_client_of(s, node)) {
        /* While its channel works, the packet was meant for an earlier process at our address. */
        const struct channel *channel = channel_to(s, node);
        if (restarted || !channel || all->now_us >= channel->heard_us + CHANNEL_INVITE_US)
            invited(s, node, &(struct wire_handshake){0}, source);
    } else if (s->own.role == WIRE_ROLE_NODE &&
               session_limits_allow(&all->invite_limits, source, all->now_us)) {
        send_invite(all, source, key);
    }
}

void channel_remind(struct net_sessions *s, const struct net_peer *peer,
                    struct net_address source) {
    struct channel *channel = peer ? channel_to(s, peer) : NULL;
    if (channel && net_address_equal(channel->address, source))
        session_ask(s, source, channel, s->channels->now_us);
    else
        channel_missing(s, source, 0, false);
}

void channel_needed(struct net_sessions *s, const struct net_peer *peer) {
    if (peer->role != WIRE_ROLE_NODE)
        return;
    struct channel_handshake *h = &s->channels->handshakes[peer - s->peers];
    if (!h->cookies) /* notices a starting node as quickly as plaintext data would */
        channel_handshake_hurry(s->channels, h);
}

/* ---- rekeying and expiry ---- */

void channel_renew_now(struct net_channels *all, struct channel *channel) {
    channel->renew_us = all->now_us;
    all->due_us = 0;
    all->sweep_us = all->next_sweep_us = 0;
}

void net_channels_renew(struct net_sessions *s, uint64_t now_us) {
    struct net_channels *all = s->channels;
    uint32_t spread_us = all->counters.channels * RENEW_SPACING_US;
    all->now_us = now_us;
    all->renewed_serial = all->serial;
    for (uint32_t i = 0; i < all->pool_used; i++)
        if (all->pool[i].serial)
            channel_due_at(&all->pool[i].renew_us,
                           now_us + (uint64_t)spread_us * i / all->pool_used);
    for (uint32_t i = 0; i < s->node_count;
         i++) { /* the new identity may end a series of failures */
        struct channel_link *link = &all->links[i];
        channel_handshake_cancel(all, &all->handshakes[i]);
        link->retry_us = link->invite_us = 0;
        link->retry_delay_us = link->invite_delay_us = 0;
    }
    all->due_us = 0;
    all->sweep_us = all->next_sweep_us = 0;
}

static void visit(struct net_sessions *s, struct channel *channel) {
    struct net_channels *all = s->channels;
    bool of_gateway = channel->server && s->own.stage == WIRE_STAGE_INGRESS;
    if (all->now_us >= channel->expires_us ||
        (of_gateway && all->now_us >= channel->heard_us + SILENT_CLOSE_US)) {
        channel_close(all, channel);
        return;
    }
    if (!of_gateway || !channel->attached)
        return;
    if (all->now_us >= channel->renew_us) {
        send_invite(all, channel->address, channel->own_key);
        channel->renew_us = all->now_us + CHANNEL_INVITE_US;
    }
    channel_due_at(&all->next_sweep_us, channel->renew_us);
}

static void sweep(struct net_sessions *s) {
    struct net_channels *all = s->channels;
    for (uint32_t n = 0; n < SWEEP_CHANNELS_PER_PASS && all->sweep_at < all->pool_used; n++) {
        struct channel *channel = &all->pool[all->sweep_at++];
        if (channel->serial)
            visit(s, channel);
    }
    if (all->sweep_at < all->pool_used)
        return;
    all->sweep_at = 0;
    all->sweep_us = all->now_us + SWEEP_MIN_US;
    channel_due_at(&all->next_sweep_us, all->now_us + SWEEP_MAX_US);
    if (all->sweep_us < all->next_sweep_us)
        all->sweep_us = all->next_sweep_us;
    all->next_sweep_us = CHANNEL_NEVER;
}

void net_channels_pass(struct net_sessions *s, uint64_t now_us) {
    struct net_channels *all = s->channels;
    if (s->own.role == WIRE_ROLE_GATEWAY && all->passed_us)
        channel_handshakes_resume(all, now_us - all->passed_us);
    all->now_us = all->passed_us = now_us;
    all->cookie_budget = NET_COOKIES_PER_PASS;
    if (now_us >= all->sweep_us)
        sweep(s);
    if (now_us >= all->due_us)
        channel_timers(s);
}
