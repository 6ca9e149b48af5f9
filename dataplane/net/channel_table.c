/* The pool of channels, and the binding of sessions to channels and identities (channels.h). */
#include "dataplane/net/channel_private.h"

#include <sodium.h>
#include <string.h>

#include "common/mutant.h"
#include "common/poison.h"

/* ---- memory ---- */

struct layout {
    uint32_t pool_size, key_count;
    size_t pool_at, bindings_at, keys_at, bytes;
};

static size_t aligned(size_t bytes) {
    return (bytes + 63) & ~(size_t)63;
}

static struct layout layout_of(uint32_t capacity) {
    uint32_t peers = (capacity ? capacity : NET_SESSIONS_DEFAULT_COUNT) + WIRE_NODES_MAX;
    /* Every peer may be in the middle of rekeying while new ones arrive. */
    struct layout layout = {.pool_size = 2 * peers + HANDSHAKES_PENDING_MAX, .key_count = 64};
    while (layout.key_count < 2 * (layout.pool_size + CHANNEL_HANDSHAKES))
        layout.key_count *= 2;
    layout.pool_at = aligned(sizeof(struct net_channels));
    layout.bindings_at = layout.pool_at + layout.pool_size * sizeof(struct channel);
    layout.keys_at = layout.bindings_at + aligned(peers * sizeof(struct channel_binding));
    layout.bytes = layout.keys_at + layout.key_count * sizeof(uint32_t);
    return layout;
}

size_t net_channels_size(uint32_t capacity) {
    return layout_of(capacity).bytes;
}

static void default_to(uint64_t *value, uint64_t otherwise) {
    if (*value == 0)
        *value = otherwise;
}

void net_channels_init(struct net_sessions *s, void *memory,
                       const struct net_channels_config *config) {
    assert(config->mode != SECURITY_OFF && !s->channels && (uintptr_t)memory % 64 == 0);
    struct layout layout = layout_of(s->own.capacity);
    struct net_channels *all = memory;
    all->config = *config;
    default_to(&all->config.rekey_us, NET_REKEY_US);
    default_to(&all->config.rekey_bytes, NET_REKEY_BYTES);
    default_to(&all->config.key_limit_us, NET_KEY_LIMIT_US);
    default_to(&all->config.key_limit_bytes, NET_KEY_LIMIT_BYTES);
    if (all->config.rekey_bytes > all->config.key_limit_bytes)
        all->config.rekey_bytes = all->config.key_limit_bytes;
    all->pool = (void *)((uint8_t *)memory + layout.pool_at);
    all->bindings = (void *)((uint8_t *)memory + layout.bindings_at);
    all->keys = (void *)((uint8_t *)memory + layout.keys_at);
    all->key_mask = layout.key_count - 1;
    all->pool_size = layout.pool_size;
    all->first_free = NONE;
    all->next_sweep_us = CHANNEL_NEVER;
    all->cookie_budget = NET_COOKIES_PER_PASS;
    s->channels = all;
}

void net_channels_wipe(struct net_sessions *s) {
    struct net_channels *all = s->channels;
    if (!all)
        return;
    unpoison(all->pool, all->pool_used * sizeof *all->pool);
    sodium_memzero(all->pool, all->pool_used * sizeof *all->pool);
    sodium_memzero(all->config.seed, sizeof all->config.seed);
    sodium_memzero(all->cookie_secrets, sizeof all->cookie_secrets);
}

/* ---- key numbers ---- */

void channel_derive(const struct net_channels *all, uint8_t purpose, uint64_t number,
                    uint8_t ret_bytes[32]) {
    uint8_t input[1 + sizeof number] = {purpose};
    memcpy(input + 1, &number, sizeof number);
    crypto_generichash(ret_bytes, 32, input, sizeof input, all->config.seed,
                       sizeof all->config.seed);
}

uint32_t channel_random(struct net_channels *all) {
    uint8_t bytes[32];
    uint32_t number;
    channel_derive(all, 'r', all->draws++, bytes);
    memcpy(&number, bytes, sizeof number);
    return number;
}

uint32_t channel_key_reserve(struct net_channels *all) {
    uint32_t key;
    do /* at least half of the slots are free */
        key = channel_random(all);
    while (key == 0 || all->keys[key & all->key_mask] != 0);
    all->keys[key & all->key_mask] = KEY_RESERVED;
    return key;
}

void channel_key_release(struct net_channels *all, uint32_t key) {
    if (all->keys[key & all->key_mask] == KEY_RESERVED)
        all->keys[key & all->key_mask] = 0;
}

/* ---- the pool ---- */

static bool used_by_node(const struct net_sessions *s, const struct channel *channel) {
    for (uint32_t i = 0; i < s->node_count; i++)
        if (s->channels->bindings[i].sending.serial == channel->serial)
            return true;
    return false;
}

/* Detached channels and those of gateways that have long been silent go first. */
static struct channel *least_needed(const struct net_sessions *s) {
    const struct net_channels *all = s->channels;
    struct channel *victim = NULL;
    uint64_t victim_us = CHANNEL_NEVER;
    for (uint32_t i = 0; i < all->pool_used; i++) {
        struct channel *channel = &all->pool[i];
        uint64_t needed_us = channel->attached ? channel->heard_us + NET_GATEWAY_TIMEOUT_DEFAULT_US
                                               : channel->expires_us;
        if (needed_us < victim_us && !used_by_node(s, channel)) {
            victim = channel;
            victim_us = needed_us;
        }
    }
    assert(victim);
    return victim;
}

static struct channel *allocate(struct net_sessions *s) {
    struct net_channels *all = s->channels;
    if (all->first_free == NONE && all->pool_used < all->pool_size)
        return &all->pool[all->pool_used++];
    if (all->first_free == NONE)
        channel_close(all, least_needed(s));
    struct channel *channel = &all->pool[all->first_free];
    all->first_free = channel->next_free;
    unpoison(channel, sizeof *channel);
    return channel;
}

static void expire_soon(struct net_channels *all, struct channel *channel) {
    channel->attached = false;
    channel_due_at(&channel->expires_us, all->now_us + NET_OLD_KEY_US);
}

struct channel *channel_open(struct net_sessions *s, const struct channel_handshake *handshake,
                             const struct handshake_event *done) {
    struct net_channels *all = s->channels;
    struct channel *channel = allocate(s);
    bool server = handshake->server;
    channel->serial = handshake->serial;
    channel->own_key = handshake->own_key;
    channel->peer_key = handshake->peer_key;
    channel->address = handshake->address;
    channel->server = server;
    channel->identity = done->peer;
    channel->made_us = channel->heard_us = all->now_us;
    channel->expires_us = all->now_us + all->config.key_limit_us;
    /* The server invites only if the client is late. */
    channel->renew_us =
        all->now_us + all->config.rekey_us + (server ? all->config.rekey_us / 8 : 0);
    if (channel->serial <= all->renewed_serial) /* it may have been made with our old identity */
        channel_renew_now(all, channel);
    expire_soon(all, channel);
    const uint8_t *server_key = MUTANT(one_key_both_ways) ? done->client_key : done->server_key;
    packet_cipher_init(&channel->send, done->suite, server ? server_key : done->client_key);
    packet_cipher_init(&channel->receive, done->suite, server ? done->client_key : server_key);
    all->keys[channel->own_key & all->key_mask] = (uint32_t)(channel - all->pool) + 1;
    all->counters.channels++;
    return channel;
}

void channel_close(struct net_channels *all, struct channel *channel) {
    all->keys[channel->own_key & all->key_mask] = 0;
    sodium_memzero(channel, sizeof *channel);
    channel->next_free = all->first_free;
    POISON_FROM(channel, identity);
    all->first_free = (uint32_t)(channel - all->pool);
    all->counters.channels--;
    all->due_us = 0;
}

/* ---- which peer sends on which channel ---- */

static void detach(struct net_sessions *s, struct net_peer *peer) {
    struct channel *channel = channel_to(s, peer);
    channel_binding(s, peer)->sending = channel_ref(NULL);
    if (channel && !used_by_node(s, channel)) /* two nodes share an address while DNS is behind */
        expire_soon(s->channels, channel);
}

static void reset_link(struct net_sessions *s, const struct net_peer *node) {
    struct channel_link *link = &s->channels->links[node - s->peers];
    *link = (struct channel_link){.invited_after_us = link->invited_after_us,
                                  .restart_after_us = link->restart_after_us};
    s->channels->due_us = 0;
}

void channel_attach(struct net_sessions *s, struct net_peer *peer, struct channel *channel) {
    struct channel_binding *binding = channel_binding(s, peer);
    const struct channel *current = channel_to(s, peer);
    if (current && current->serial >= channel->serial)
        return;
    /* The session's numbers must rise, even if this channel carried a HELLO before its last packet. */
    channel->sent_number = 0;
    detach(s, peer);
    binding->sending = channel_ref(channel);
    binding->encrypts = true;
    binding->refusal = IDENTITY_ACCEPTED;
    channel->attached = true;
    if (channel->bytes < s->channels->config.key_limit_bytes)
        channel->expires_us = channel->made_us + s->channels->config.key_limit_us;
    if (peer->version != WIRE_PACKET_VERSION_NEWEST) {
        peer->version = WIRE_PACKET_VERSION_NEWEST;
        session_path_forget(s, peer);
    }
    if (peer->role == WIRE_ROLE_NODE) {
        reset_link(s, peer);
        session_introduce(s, peer);
    }
}

void channel_session_ended(struct net_sessions *s, struct net_peer *peer) {
    struct channel_binding *binding = channel_binding(s, peer);
    binding->bound = false;
    binding->verified[0] = binding->verified[1] = 0;
    binding->plaintext_us = 0;
    if (binding->encrypts) /* the outbox sizes packets by it */
        peer->version = WIRE_PACKET_VERSION_NEWEST;
}

void channel_peer_new(struct net_sessions *s, struct net_peer *peer) {
    /* The old channel is left to expire: a newer session of the same gateway may use it. */
    *channel_binding(s, peer) = (struct channel_binding){0};
}

void channel_node_moved(struct net_sessions *s, struct net_peer *node) {
    struct channel_handshake *handshake = &s->channels->handshakes[node - s->peers];
    detach(s, node);
    reset_link(s, node);
    if (!net_address_equal(handshake->address, node->address))
        channel_handshake_cancel(s->channels, handshake);
}

/* ---- which identity may use which session ---- */

uint32_t channel_roles_wanted(const struct net_sessions *s) {
    if (MUTANT(role_unchecked))
        return UINT32_MAX;
    return s->own.role == WIRE_ROLE_NODE && s->own.stage == WIRE_STAGE_INGRESS
               ? IDENTITY_ROLE_GATEWAY
               : IDENTITY_ROLE_NODE;
}

bool channel_may_claim(const struct channel *via, uint8_t role) {
    uint32_t needed = role == WIRE_ROLE_NODE ? IDENTITY_ROLE_NODE : IDENTITY_ROLE_GATEWAY;
    return (via->identity.roles & needed) || MUTANT(role_unchecked);
}

static bool same_holder(const struct peer_identity *a, const struct peer_identity *b) {
    return strncmp(a->name, b->name, sizeof a->name) == 0;
}

enum wire_drop channel_hello_allowed(const struct net_sessions *s, const struct net_peer *peer,
                                     const struct wire_hello *hello, const struct channel *via) {
    const struct channel_binding *binding = channel_binding(s, peer);
    if (!via)
        return binding->session == hello->session && !MUTANT(plaintext_on_encrypted_session)
                   ? WIRE_DROP_PLAINTEXT
                   : WIRE_DROP_NONE;
    const struct channel *current = channel_to(s, peer);
    if (current && current->serial > via->serial)
        return WIRE_DROP_STALE; /* it could bring back an old process or address */
    if (!binding->bound || peer->session != hello->session ||
        same_holder(&binding->identity, &via->identity))
        return WIRE_DROP_NONE;
    /* A process keeps its session when its identity file gets a certificate with another name. */
    return net_address_equal(peer->address, via->address) &&
                   peer->process_token == hello->process_token
               ? WIRE_DROP_NONE
               : WIRE_DROP_IDENTITY;
}

static void bind_session(struct net_sessions *s, struct net_peer *peer, struct channel *via) {
    struct channel_binding *binding = channel_binding(s, peer);
    channel_attach(s, peer, via);
    if (binding->verified[0] != via->serial) {
        binding->verified[1] = binding->verified[0];
        binding->verified[0] = via->serial;
    }
    binding->session = peer->session;
    binding->bound = true;
    binding->plaintext_us = 0;
    binding->identity = via->identity;
    binding->suite = via->send.suite;
}

void channel_hello_taken(struct net_sessions *s, struct net_peer *peer, uint8_t flags, bool renewed,
                         struct channel *via) {
    struct net_channels *all = s->channels;
    struct channel_binding *binding = channel_binding(s, peer);
    if (via) {
        binding->securable = true;
        bind_session(s, peer, via);
        return;
    }
    bool securable = flags & WIRE_HELLO_SECURABLE;
    if (peer->role == WIRE_ROLE_NODE && (renewed || securable != binding->securable))
        all->due_us = 0;
    binding->securable = securable;
    binding->plaintext_us = all->now_us;

    /* A process without an identity cannot have made our channel: the handshake was relayed from another. */
    const bool lacks_keys = !securable && binding->encrypts;
    if (!renewed && !lacks_keys)
        return;

    /* Return to plaintext. If the HELLO was forged or late, the next encrypted HELLO of the real
     * process attaches its channel again. */
    detach(s, peer);
    binding->encrypts = false;
    if (peer->role != WIRE_ROLE_NODE)
        return;
    struct channel_handshake *handshake = &all->handshakes[peer - s->peers];
    reset_link(s, peer);
    channel_handshakes_abandon(all, peer->address);
    if (securable) {
        channel_handshake_hurry(all, handshake);
    } else {
        binding->refusal = IDENTITY_ACCEPTED;
        channel_handshake_cancel(all, handshake);
    }
}

bool channel_adopt(struct net_sessions *s, struct net_peer *peer, struct channel *via) {
    const struct channel_binding *binding = channel_binding(s, peer);
    if (!binding->bound)
        return false;
    if (binding->verified[1] == via->serial)
        return true;
    if (!same_holder(&binding->identity, &via->identity))
        return false;
    if (via->serial > binding->verified[0])
        bind_session(s, peer, via);
    return true;
}

/* ---- for the table's owner ---- */

static void end_sessions_on(struct net_sessions *s, const struct channel *channel, uint8_t reason) {
    for (uint32_t i = 0; i < s->peer_max; i++) {
        if (s->peers[i].role == 0)
            continue;
        struct channel_binding *binding = &s->channels->bindings[i];
        if (binding->verified[0] != channel->serial && binding->sending.serial != channel->serial)
            continue;
        binding->refusal = reason;
        session_renew(s, &s->peers[i]);
    }
}

void net_channels_recheck(struct net_sessions *s, uint64_t now_us,
                          enum identity_refusal (*check)(void *context,
                                                         const struct peer_identity *identity,
                                                         struct net_address address),
                          void *context) {
    struct net_channels *all = s->channels;
    all->now_us = now_us;
    for (uint32_t i = 0; i < all->pool_used; i++) {
        struct channel *channel = &all->pool[i];
        if (!channel->serial)
            continue;
        enum identity_refusal reason = check(context, &channel->identity, channel->address);
        if (reason == IDENTITY_ACCEPTED)
            continue;
        channel_send_refused(all, channel->address, channel->server, channel->own_key,
                             channel->peer_key, (uint8_t)reason);
        end_sessions_on(s, channel, (uint8_t)reason);
        channel_close(all, channel);
    }
    for (uint32_t i = 0; i < s->peer_max; i++) { /* a session outlives a channel that has expired */
        struct channel_binding *binding = &all->bindings[i];
        if (s->peers[i].role == 0 || !binding->bound ||
            (binding->sending.serial == binding->verified[0] && channel_to(s, &s->peers[i])))
            continue;
        enum identity_refusal reason = check(context, &binding->identity, s->peers[i].address);
        if (reason == IDENTITY_ACCEPTED)
            continue;
        binding->refusal = (uint8_t)reason;
        session_renew(s, &s->peers[i]);
    }
}

struct net_channel_facts net_channel_facts(const struct net_sessions *s,
                                           const struct net_peer *peer) {
    if (!s->channels || peer->role == 0)
        return (struct net_channel_facts){.plaintext_us = peer->heard_us};
    const struct channel_binding *binding = channel_binding(s, peer);
    return (struct net_channel_facts){.identity = binding->bound ? &binding->identity : NULL,
                                      .suite = binding->bound ? binding->suite : 0,
                                      .securable = binding->securable,
                                      .refusal = binding->refusal,
                                      .plaintext_us = binding->plaintext_us};
}

const struct net_channel_counters *net_channel_counters(const struct net_sessions *s) {
    static const struct net_channel_counters none;
    return s->channels ? &s->channels->counters : &none;
}
