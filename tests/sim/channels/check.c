/* The properties of channels, checked from the wire and through the table's public interface. */
#include "tests/sim/channels/world.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define PEERS_MAX (WORLD_CAPACITY_MAX + WIRE_NODES_MAX)
#define DATA_HEADER_BYTES (sizeof(struct wire_tx) + sizeof(struct wire_body_header))
#define CLAIM UINT64_MAX /* in place of a nonce: one table has begun to send with this key */
/* RFC 6479 gives up one word of its bitmap. */
#define WINDOW_ASSURED_PACKETS (NET_REPLAY_WINDOW_PACKETS - 64)

struct nonce {
    uint64_t key, number; /* key: the first bytes of the key itself; 0: the slot is free */
};

static struct {
    struct nonce *slots;
    size_t count, capacity;
} nonces;

static struct keys *all_keys;

/* ---- keys and nonces ---- */

static bool nonce_insert(struct nonce nonce) {
    size_t mask = nonces.capacity - 1;
    size_t at = sim_random_mix(nonce.key + nonce.number) & mask;
    for (; nonces.slots[at].key; at = (at + 1) & mask)
        if (nonces.slots[at].key == nonce.key && nonces.slots[at].number == nonce.number)
            return false;
    nonces.slots[at] = nonce;
    nonces.count++;
    return true;
}

static bool nonce_is_new(const uint8_t key[PACKET_KEY_BYTES], uint64_t number) {
    if (2 * nonces.count >= nonces.capacity) {
        struct nonce *old = nonces.slots;
        size_t old_capacity = nonces.capacity;
        nonces.capacity = old_capacity ? 4 * old_capacity : 256;
        nonces.slots = calloc(nonces.capacity, sizeof *old);
        nonces.count = 0;
        assert(nonces.slots);
        for (size_t i = 0; i < old_capacity; i++)
            if (old[i].key)
                nonce_insert(old[i]);
        free(old);
    }
    struct nonce nonce = {.number = number};
    memcpy(&nonce.key, key, sizeof nonce.key);
    nonce.key |= 1;
    return nonce_insert(nonce);
}

void check_keys(struct endpoint *endpoint, const struct handshake_event *event, bool server,
                uint32_t peer_key) {
    struct keys *keys = aligned_alloc(_Alignof(struct keys), sizeof *keys);
    assert(keys);
    *keys = (struct keys){.own_key = event->own_key,
                          .peer_key = peer_key,
                          .done_us = world.now_us,
                          .peer = event->peer,
                          .older = endpoint->keys,
                          .chain = all_keys};
    memcpy(keys->sending, server ? event->server_key : event->client_key, PACKET_KEY_BYTES);
    memcpy(keys->receiving, server ? event->client_key : event->server_key, PACKET_KEY_BYTES);
    packet_cipher_init(&keys->cipher, event->suite, keys->sending);
    endpoint->keys = all_keys = keys;
    COUNT(handshake_done);
}

void check_close(void) {
    while (all_keys) {
        struct keys *keys = all_keys;
        all_keys = keys->chain;
        free(keys);
    }
    free(nonces.slots);
    memset(&nonces, 0, sizeof nonces);
}

/* Finds the key that the packet was encrypted with, by decrypting it. */
static struct keys *keys_of(struct endpoint *endpoint, const struct packet *packet) {
    for (struct keys *keys = endpoint->keys; keys; keys = keys->older) {
        if (keys->peer_key != packet_key_number(packet))
            continue;
        struct packet copy = *packet;
        if (packet_decrypt(&copy, &keys->cipher))
            return keys;
        struct packet_cipher reverse;
        packet_cipher_init(&reverse, keys->cipher.suite, keys->receiving);
        copy = *packet;
        if (packet_decrypt(&copy, &reverse))
            world_fail("nonce", "%s encrypts with its peer's key", world_name(endpoint));
    }
    world_fail("packet format", "no key of %s opens its packet for key number %08x",
               world_name(endpoint), packet_key_number(packet));
}

/* ---- sending ---- */

uint32_t check_new_id(const struct endpoint *endpoint) {
    const struct process *process = endpoint->process;
    if (world.sent_count >= world.sent_capacity) {
        world.sent_capacity = world.sent_capacity ? 2 * world.sent_capacity : 1024;
        world.sent = reallocarray(world.sent, world.sent_capacity, sizeof *world.sent);
        assert(world.sent);
    }
    world.sent[world.sent_count] =
        (struct sent){.process = process, .token = process->token, .at_us = world.now_us};
    return world.sent_count++;
}

/* The id determines the whole frame. One in 16 is long. */
static uint32_t data_bytes(uint64_t id) {
    uint64_t mixed = sim_random_mix(id);
    return (uint32_t)(DATA_HEADER_BYTES + (mixed % 16 == 0 ? 480 : mixed >> 58));
}

static void data_fill(uint8_t *payload, uint64_t id) {
    memset(payload, 0, DATA_HEADER_BYTES);
    memcpy(payload, &id, sizeof id);
    memset(payload + DATA_HEADER_BYTES, (uint8_t)id, data_bytes(id) - DATA_HEADER_BYTES);
}

uint32_t check_data_frame_bytes(uint32_t id) {
    return (uint32_t)sizeof(struct wire_frame_header) + data_bytes(id);
}

void check_write_data(struct wire_writer *writer, uint32_t id) {
    uint8_t *payload = wire_writer_frame(writer, WIRE_TX, 0, data_bytes(id));
    assert(payload);
    data_fill(payload, id);
}

static void check_sent_plaintext(struct endpoint *endpoint, const struct packet *packet) {
    struct wire_packet_header header;
    struct wire_cursor cursor;
    struct wire_frame frame;
    enum wire_drop drop;
    uint64_t configuration_id = net_session_configuration(endpoint->sessions);
    if (wire_packet_open(packet->bytes, packet->length_bytes, configuration_id, &header, &cursor) !=
        WIRE_DROP_NONE)
        world_fail("packet format", "%s sends an invalid packet", world_name(endpoint));
    for (int more; (more = wire_frame_next(&cursor, &frame, &drop)) != 0;) {
        if (more < 0)
            world_fail("packet format", "%s sends an invalid frame", world_name(endpoint));
        if (endpoint->process->mode == SECURITY_REQUIRED && frame.kind != WIRE_HANDSHAKE &&
            frame.kind != WIRE_PONG)
            world_fail("plaintext", "%s sends %s in plaintext in required mode",
                       world_name(endpoint), wire_kind_name(frame.kind));
        if (frame.kind == WIRE_HANDSHAKE && frame.payload[0] == WIRE_STEP_SERVER_FLIGHT &&
            (packet->destination.ipv4 & WORLD_NETWORK_MASK) == WORLD_VICTIM_NETWORK)
            world_fail("amplification", "%s sends a flight to an address that returned no cookie",
                       world_name(endpoint));
    }
}

static void check_sent_encrypted(struct endpoint *endpoint, const struct packet *packet,
                                 struct sent *sent) {
    const struct world_config *config = &world.config;
    struct keys *keys = sent->keys = keys_of(endpoint, packet);
    if (!keys->destination.port) {
        keys->destination = packet->destination;
        if (!nonce_is_new(keys->sending, CLAIM))
            world_fail("nonce", "%s sends with a key of another channel", world_name(endpoint));
    }
    if (!nonce_is_new(keys->sending, sent->number))
        world_fail("nonce", "%s uses packet number %" PRIu64 " twice with one key",
                   world_name(endpoint), sent->number);
    COUNT(nonce_checked);
    if (!net_address_equal(keys->destination, packet->destination))
        world_fail("address", "%s uses one key for two addresses", world_name(endpoint));
    if (world_knows_revoked(endpoint->process, keys->peer.name))
        world_fail("revoked", "%s sends to %s", world_name(endpoint), keys->peer.name);
    /* Timers are coarse, and the packet that crosses the limit may still leave. */
    if ((config->key_limit_us && world.now_us - keys->done_us > config->key_limit_us + SECONDS) ||
        (config->key_limit_bytes && keys->sent_bytes > config->key_limit_bytes))
        world_fail("key limit", "%s uses a key after %" PRIu64 " us and %" PRIu64 " bytes",
                   world_name(endpoint), world.now_us - keys->done_us, keys->sent_bytes);
    keys->sent_bytes += packet->length_bytes - wire_packet_header_bytes(4);
    keys->last_number = sent->number;
}

static void trace_packet(const struct endpoint *endpoint, const struct packet *packet,
                         const char *verb, struct net_address other, const char *result) {
    char text[128], address[NET_ADDRESS_TEXT_BYTES];
    packet_describe(packet, text, sizeof text);
    world_trace("%s %s %s: #%u%s %s%s%s", world_name(endpoint), verb,
                net_address_format(other, address), packet->sent,
                packet->injected ? " injected" : "", text, *result ? ": " : "", result);
}

void check_sent(struct endpoint *endpoint, const struct packet *packet) {
    struct sent *sent = &world.sent[packet->sent];
    sent->source = packet->source;
    sent->destination = packet->destination;
    sent->number = ((const struct wire_packet_header *)packet->bytes)->packet_number;
    if (world.trace)
        trace_packet(endpoint, packet, "->", packet->destination, "");
    if (packet->authentic)
        check_sent_encrypted(endpoint, packet, sent);
    else
        check_sent_plaintext(endpoint, packet);
}

static struct peer_view *view_of(struct endpoint *endpoint, const struct net_peer *peer) {
    struct peer_view *view = &endpoint->views[net_session_number(endpoint->sessions, peer)];
    if (view->generation != peer->generation)
        *view = (struct peer_view){.generation = peer->generation};
    return view;
}

void check_data_sent(struct endpoint *endpoint, const struct net_peer *peer, uint32_t generation,
                     bool was_encrypted, const struct sent *sent) {
    if (!sent->keys && was_encrypted)
        world_fail("plaintext", "%s sends data in plaintext on an encrypted session",
                   world_name(endpoint));
    if (generation != peer->generation)
        return;
    struct peer_view *view = view_of(endpoint, peer);
    if (sent->number <= view->last_number)
        world_fail("packet numbers", "%s sends number %" PRIu64 " after %" PRIu64,
                   world_name(endpoint), sent->number, view->last_number);
    if (sent->keys && view->last_keys && sent->keys != view->last_keys)
        COUNT(rekeyed);
    view->last_number = sent->number;
    view->last_keys = sent->keys;
}

/* ---- the table ---- */

static void check_peer(struct endpoint *endpoint, const struct net_peer *peer) {
    const struct peer_identity *identity = net_channel_facts(endpoint->sessions, peer).identity;
    if (!peer->role || !peer->session)
        return;
    if (!identity &&
        (endpoint->process->mode == SECURITY_REQUIRED || view_of(endpoint, peer)->encrypted))
        world_fail("plaintext", "%s has session %08x without an identity", world_name(endpoint),
                   peer->session);
    if (!identity)
        return;
    if (!(identity->roles &
          (peer->role == WIRE_ROLE_NODE ? IDENTITY_ROLE_NODE : IDENTITY_ROLE_GATEWAY)))
        world_fail("role", "%s accepts the certificate of %s in role %u", world_name(endpoint),
                   identity->name, peer->role);
    if (world_knows_revoked(endpoint->process, identity->name))
        world_fail("revoked", "%s keeps a session of %s", world_name(endpoint), identity->name);
}

void check_table(struct endpoint *endpoint) {
    net_sessions_check(endpoint->sessions);
    for (uint32_t i = 0; i < net_session_peer_max(endpoint->sessions); i++)
        check_peer(endpoint, net_session_peer(endpoint->sessions, i));
    if (endpoint->process->mode != SECURITY_OFF &&
        net_channel_counters(endpoint->sessions)->pending > HANDSHAKES_PENDING_MAX + WIRE_NODES_MAX)
        world_fail("limits", "%s has too many pending handshakes", world_name(endpoint));
}

/* ---- receiving ---- */

struct table_state {
    uint64_t configuration_id;
    uint64_t channels;
    uint8_t peers[PEERS_MAX][offsetof(struct net_peer, hello_at_us)]; /* their public fields */
};

static void table_state(struct endpoint *endpoint, struct table_state *ret_state) {
    memset(ret_state, 0, sizeof *ret_state);
    ret_state->configuration_id = net_session_configuration(endpoint->sessions);
    if (endpoint->process->mode != SECURITY_OFF)
        ret_state->channels = net_channel_counters(endpoint->sessions)->channels;
    for (uint32_t i = 0; i < net_session_peer_max(endpoint->sessions); i++)
        memcpy(ret_state->peers[i], net_session_peer(endpoint->sessions, i),
               sizeof ret_state->peers[i]);
}

static void check_data_received(struct endpoint *endpoint, const struct packet *packet,
                                const struct net_peer *peer, const struct wire_frame *frame) {
    const struct process *receiver = endpoint->process;
    const struct sent *sent = &world.sent[packet->sent];
    uint8_t expected[WORLD_PACKET_BYTES];
    data_fill(expected, packet->sent);
    if (frame->kind != WIRE_TX || frame->length_bytes != data_bytes(packet->sent) ||
        memcmp(frame->payload, expected, frame->length_bytes) != 0)
        world_fail("origin", "%s delivers a frame that was not sent", world_name(endpoint));
    if (sent->keys && !sent->process->lies && peer->process_token != sent->token)
        world_fail("origin", "%s attributes #%u to another process", world_name(endpoint),
                   packet->sent);
    world.tallies[sent->keys ? TALLY_data_encrypted : TALLY_data_plaintext]++;
    uint64_t *reached_us =
        &world.reached_us[sent->process->number][receiver->number][endpoint->stage];
    if (*reached_us < sent->at_us &&
        (sent->keys || receiver->mode == SECURITY_OFF || sent->process->mode == SECURITY_OFF))
        *reached_us = sent->at_us;
}

/* NULL: this process never had keys with the packet's number. */
static const struct keys *receiving_keys(const struct endpoint *endpoint,
                                         const struct packet *packet) {
    const struct keys *keys = endpoint->keys;
    while (keys && keys->own_key != packet_key_number(packet))
        keys = keys->older;
    return keys;
}

static void check_accepted_encrypted(struct endpoint *endpoint, const struct packet *packet,
                                     const struct net_peer *peer) {
    const struct peer_identity *identity = net_channel_facts(endpoint->sessions, peer).identity;
    const struct keys *keys = receiving_keys(endpoint, packet);
    if (!packet->authentic || !keys)
        world_fail("origin", "%s accepts a forged packet", world_name(endpoint));
    if (!identity || strcmp(identity->name, keys->peer.name) != 0)
        world_fail("origin", "%s lets %s use the session of %s", world_name(endpoint),
                   keys->peer.name, identity ? identity->name : "a peer without a certificate");
    if (peer->role == WIRE_ROLE_NODE && !(keys->peer.roles & IDENTITY_ROLE_NODE))
        world_fail("role", "%s accepts %s as a node", world_name(endpoint), keys->peer.name);
    view_of(endpoint, peer)->encrypted = true;
    if (!packet->sent)
        return;
    struct sent *sent = &world.sent[packet->sent];
    if (memcmp(keys->receiving, sent->keys->sending, PACKET_KEY_BYTES) != 0 ||
        (endpoint->process->node && !net_address_equal(sent->destination, packet->destination)))
        world_fail("origin", "%s accepts #%u, which was for another port", world_name(endpoint),
                   packet->sent);
    if (sent->accepted)
        world_fail("at most once", "%s accepts #%u again", world_name(endpoint), packet->sent);
    if (sent->number < sent->keys->highest_received)
        COUNT(data_reordered);
    else
        sent->keys->highest_received = sent->number;
}

static void check_accepted(struct endpoint *endpoint, const struct packet *packet,
                           struct net_received *received) {
    struct wire_frame frame;
    enum wire_drop drop;
    if (packet_key_number(packet))
        check_accepted_encrypted(endpoint, packet, received->peer);
    else if (endpoint->process->mode == SECURITY_REQUIRED ||
             view_of(endpoint, received->peer)->encrypted)
        world_fail("plaintext", "%s accepts plaintext on session %08x", world_name(endpoint),
                   received->peer->session);
    check_peer(endpoint, received->peer);
    for (int more; (more = wire_frame_next(&received->cursor, &frame, &drop)) != 0;) {
        if (more > 0 && packet->sent)
            check_data_received(endpoint, packet, received->peer, &frame);
        /* The status code reads the names of a REVOKED frame as C strings. */
        for (size_t at = sizeof(struct wire_revoked);
             more > 0 && frame.kind == WIRE_REVOKED && at < frame.length_bytes;)
            at += strlen((const char *)frame.payload + at) + 1;
    }
    if (packet->sent)
        world.sent[packet->sent].accepted = true;
}

static void check_not_lost(struct endpoint *endpoint, const struct packet *packet,
                           enum wire_drop drop) {
    struct sent *sent = &world.sent[packet->sent];
    if (drop == WIRE_DROP_REPLAY && sent->keys && !sent->arrived && !sent->keys->misused &&
        sent->keys->last_number - sent->number < WINDOW_ASSURED_PACKETS)
        world_fail("replay window", "%s drops the first copy of #%u as a replay",
                   world_name(endpoint), packet->sent);
    sent->arrived = true;
    if (!world.lossless_from_us || sent->at_us < world.lossless_from_us || packet->injected ||
        !sent->data || sent->abandoned || !sent->keys || !receiving_keys(endpoint, packet))
        return; /* without keys, it was for an earlier process at this address */
    if (!sent->accepted)
        world_fail("interrupted", "%s drops #%u: %s", world_name(endpoint), packet->sent,
                   wire_drop_label(drop));
    COUNT(data_under_attack);
}

static void count_drop(enum wire_drop drop) {
    world.tallies[TALLY_drop_key_unknown] += drop == WIRE_DROP_KEY_UNKNOWN;
    world.tallies[TALLY_drop_replay] += drop == WIRE_DROP_REPLAY;
    world.tallies[TALLY_drop_tag] += drop == WIRE_DROP_TAG;
    world.tallies[TALLY_drop_plaintext] += drop == WIRE_DROP_PLAINTEXT;
    world.tallies[TALLY_drop_identity] += drop == WIRE_DROP_IDENTITY;
    world.tallies[TALLY_drop_cookie] += drop == WIRE_DROP_COOKIE;
    world.tallies[TALLY_drop_handshake_limit] += drop == WIRE_DROP_HANDSHAKE_LIMIT;
}

void check_receive(struct endpoint *endpoint, const struct packet *packet) {
    struct table_state before, after;
    struct net_received received = {0};
    /* The first copy of an authentic packet may confirm a channel, even if its frames are refused. */
    bool fresh = packet->authentic && !(packet->sent && world.sent[packet->sent].accepted);
    if (!fresh)
        table_state(endpoint, &before);
    /* Exactly as long as the packet, so that a sanitizer sees any access beyond it. */
    uint8_t *bytes = malloc(packet->length_bytes ? packet->length_bytes : 1);
    assert(bytes);
    memcpy(bytes, packet->bytes, packet->length_bytes);
    enum wire_drop drop = net_session_receive(endpoint->sessions, bytes, packet->length_bytes,
                                              packet->source, world.now_us, &received);
    if (world.trace)
        trace_packet(endpoint, packet, "<-", packet->source,
                     drop == WIRE_DROP_NONE ? "" : wire_drop_label(drop));
    count_drop(drop);
    if (drop == WIRE_DROP_NONE && received.peer)
        check_accepted(endpoint, packet, &received);
    free(bytes);
    if (packet->sent)
        check_not_lost(endpoint, packet, drop);
    if (fresh || (drop == WIRE_DROP_NONE && endpoint->process->mode != SECURITY_REQUIRED))
        return;
    table_state(endpoint, &after);
    if (memcmp(&before, &after, sizeof before) != 0)
        world_fail("state changed", "an unauthenticated packet changes the table of %s",
                   world_name(endpoint));
}
