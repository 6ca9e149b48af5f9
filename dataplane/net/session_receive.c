/* net_sessions: packets in, HELLOs in and out (session.h). */
#include "dataplane/net/channel_private.h"
#include "proto/wire_segments.h"

#include <string.h>

#include "common/mutant.h"

#define NAMES_LOOK_US 100000 /* how often it is looked whether a name has moved */

static enum wire_drop drop(struct net_sessions *s, enum wire_drop reason) {
    s->drops[reason]++;
    return reason;
}

static enum wire_drop refuse(struct net_sessions *s, enum wire_drop reason,
                             struct net_address source, const struct wire_hello *hello) {
    s->refusal = (struct net_session_refusal){.drop = reason,
                                              .count = s->refusal.count + 1,
                                              .address = source,
                                              .hello = *hello,
                                              .own_configuration_id = s->own.configuration_id};
    return drop(s, reason);
}

static enum wire_drop refuse_version(struct net_sessions *s, struct net_address source,
                                     uint8_t version) {
    (void)refuse(s, WIRE_DROP_VERSION, source, &(struct wire_hello){.configuration_id = version});
    s->refusal.own_configuration_id = WIRE_PACKET_VERSION_NEWEST;
    return WIRE_DROP_VERSION;
}

void session_answer(struct net_sessions *s, const struct answer *answer) {
    /* Anyone can ask for a plaintext PONG, so half of the queue is reserved for channels. */
    bool stranger =
        s->channels && !answer->via.channel && s->channels->config.mode == SECURITY_REQUIRED;
    if (s->answer_count >= (stranger ? ANSWERS_MAX / 2 : ANSWERS_MAX))
        return; /* the peer asks again */
    s->answers[(s->answer_first + s->answer_count++) % ANSWERS_MAX] = *answer;
}

static void answer(struct net_sessions *s, struct net_address address, struct channel *via,
                   uint8_t stage, uint32_t your_session, uint8_t flags) {
    session_answer(s, &(struct answer){.via = channel_ref(via),
                                       .address = address,
                                       .your_session = your_session,
                                       .stage = stage,
                                       .flags = flags});
}

bool session_limits_allow(struct session_limits *limits, struct net_address source,
                          uint64_t now_us) {
    uint32_t hash = (source.ipv4 ^ (uint32_t)source.port * 40503u) * UINT32_C(2654435769);
    uint32_t slot = hash >> 24;
    if (net_address_equal(limits->slots[slot].address, source) &&
        now_us - limits->slots[slot].at_us < NET_HELLO_MIN_US)
        return false;
    limits->slots[slot].address = source;
    limits->slots[slot].at_us = now_us;
    return true;
}

/* Strangers get an answer to one packet of an address every NET_HELLO_MIN_US. A channel has limits of its
 * own, which forged packets cannot use up. */
static bool may_answer(struct net_sessions *s, struct net_address source,
                       uint64_t *channel_after_us, uint64_t now_us) {
    if (!channel_after_us)
        return session_limits_allow(&s->limits, source, now_us);
    if (now_us < *channel_after_us)
        return false;
    *channel_after_us = now_us + NET_HELLO_MIN_US;
    return true;
}

void session_ask(struct net_sessions *s, struct net_address source, struct channel *via,
                 uint64_t now_us) {
    uint8_t stage = s->own.role == WIRE_ROLE_GATEWAY ? WIRE_STAGE_INGRESS : s->own.stage;
    if (may_answer(s, source, via ? &via->hello_after_us : NULL, now_us))
        answer(s, source, via, stage, 0, WIRE_HELLO_WANT_REPLY);
}

static enum wire_drop stranger_ping(struct net_sessions *s, const struct wire_frame *frame,
                                    size_t length_bytes, struct net_address source,
                                    struct channel *via, uint64_t now_us) {
    if (s->own.role != WIRE_ROLE_NODE)
        return drop(s, WIRE_DROP_FRAME_ROLE);
    struct answer pong = {
        .via = channel_ref(via), .address = source, .stage = s->own.stage, .pong = true};
    memcpy(&pong.ping, frame->payload, sizeof pong.ping);
    const size_t short_bytes = frame->flags & WIRE_PING_ECHO
                                   ? NET_HELLO_PACKET_BYTES + WIRE_SEAL_BYTES
                                   : NET_SESSION_PAYLOAD_BYTES;
    if (length_bytes > short_bytes && length_bytes <= s->own.payload_bytes)
        pong.length_bytes = (uint16_t)length_bytes; /* it asks for the way back, too */
    if (may_answer(s, source, via ? &via->pong_after_us : NULL, now_us))
        session_answer(s, &pong);
    return WIRE_DROP_NONE;
}

/* Who the node is that speaks from there: of that index, or nobody's yet, at that address or with a
 * name that points to it by now. Two may have one address while DNS is behind. */
static struct net_peer *node_of(struct net_sessions *s, uint8_t index, struct net_address source) {
    struct net_peer *best = session_relocated_node(s, index, source);
    if (best)
        return best;
    int best_fit = 0;
    for (uint32_t i = 0; i < s->node_count; i++) {
        struct net_peer *peer = &s->peers[i];
        int fit = net_address_equal(peer->address, source) ? 4
                  : session_may_be_at(s, peer, source)     ? 2
                                                           : 0;
        if (peer->index != index)
            fit = peer->index == NET_INDEX_UNKNOWN ? fit - 1 : 0;
        if (peer->index == index && !fit && peer->name != WIRE_NODES_MAX)
            net_names_want(s->own.names, peer->name); /* it may have moved */
        if (fit > best_fit) {
            best = peer;
            best_fit = fit;
        }
    }
    return best;
}

/* A permissive table may have accepted a plaintext HELLO that was forged, or replayed from another node's
 * address. Forgets what such HELLOs claimed if it contradicts this authenticated one. */
static void forget_false_claims(struct net_sessions *s, const struct wire_hello *hello,
                                struct net_address source) {
    for (uint32_t i = 0; i < s->node_count; i++) {
        struct net_peer *node = &s->peers[i];
        if (channel_binding(s, node)->bound)
            continue;
        bool here = net_address_equal(node->address, source);
        if (!here && node->session == hello->session)
            session_renew(s, node);
        /* A node knows the indexes from its configuration; a gateway learns them. */
        if (s->own.role == WIRE_ROLE_GATEWAY && node->index != NET_INDEX_UNKNOWN &&
            !s->addresses[i].incarnation && here != (node->index == hello->index)) {
            session_renew(s, node);
            node->index = NET_INDEX_UNKNOWN;
        }
    }
}

static enum wire_drop node_hello(struct net_sessions *s, const struct wire_hello *hello,
                                 struct net_address source, const struct channel *via,
                                 uint64_t now_us, struct net_peer **ret_peer, bool *ret_renewed) {
    if (via && s->channels->config.mode == SECURITY_PERMISSIVE)
        forget_false_claims(s, hello, source);
    struct net_peer *peer = node_of(s, hello->index, source);
    if (!peer)
        return WIRE_DROP_SESSION_ADDRESS;
    enum wire_drop reason =
        s->channels ? channel_hello_allowed(s, peer, hello, via) : WIRE_DROP_NONE;
    if (reason != WIRE_DROP_NONE)
        return reason;
    /* A plaintext HELLO, which anyone can forge, must not lock out an authenticated one. */
    if (peer->session && hello->incarnation < peer->incarnation &&
        (!s->channels || !via || channel_binding(s, peer)->bound))
        return WIRE_DROP_INCARNATION_OLD;
    struct net_peer *holder = session_find(s, hello->session);
    if (holder && holder != peer) /* two drew one number; the later must draw again */
        return WIRE_DROP_SESSION_ADDRESS;
    reason = session_address_allowed(s, peer, hello, source, now_us);
    if (reason != WIRE_DROP_NONE)
        return reason;
    session_claim_seed(s, peer, source);
    if (!net_address_equal(peer->address, source))
        session_move(s, peer, source);
    if (peer->session != hello->session || peer->process_token != hello->process_token ||
        peer->incarnation != hello->incarnation) {
        session_renew(s, peer);
        session_set(s, peer, hello->session);
        *ret_renewed = true;
    }
    peer->index = hello->index;
    *ret_peer = peer;
    return WIRE_DROP_NONE;
}

static enum wire_drop gateway_hello(struct net_sessions *s, const struct wire_hello *hello,
                                    struct net_address source, const struct channel *via,
                                    uint64_t now_us, struct net_peer **ret_peer) {
    struct net_peer *peer = session_find(s, hello->session);
    if (peer && (peer->role != WIRE_ROLE_GATEWAY || peer->process_token != hello->process_token))
        return WIRE_DROP_SESSION_ADDRESS;
    enum wire_drop reason =
        peer && s->channels ? channel_hello_allowed(s, peer, hello, via) : WIRE_DROP_NONE;
    if (reason != WIRE_DROP_NONE)
        return reason;
    if (!peer) {
        peer = session_gateway_new(s, now_us);
        if (!peer)
            return WIRE_DROP_SESSION_TABLE_FULL;
        session_renew(s, peer);
        session_set(s, peer, hello->session);
        peer->index = 0;
    }
    peer->address = source;
    *ret_peer = peer;
    return WIRE_DROP_NONE;
}

static bool hello_fits_role(const struct net_sessions *s, const struct wire_hello *hello) {
    if (hello->role == WIRE_ROLE_GATEWAY)
        return s->own.role == WIRE_ROLE_NODE && s->own.stage == WIRE_STAGE_INGRESS;
    if (s->own.role == WIRE_ROLE_GATEWAY)
        return hello->stage == WIRE_STAGE_INGRESS;
    return hello->stage == s->own.stage && hello->index != s->own.index;
}

static enum wire_drop take_hello(struct net_sessions *s, const struct wire_hello *hello,
                                 uint8_t flags, struct net_address source, struct channel *via,
                                 uint64_t now_us, struct net_peer **ret_peer) {
    struct net_peer *peer = NULL;
    bool renewed = false;
    if (hello->session == 0 || hello->session == s->own.session ||
        (hello->role != WIRE_ROLE_NODE && hello->role != WIRE_ROLE_GATEWAY) ||
        (hello->role == WIRE_ROLE_NODE && hello->index >= WIRE_NODES_MAX))
        return refuse(s, WIRE_DROP_FRAME_VALUE, source, hello);
    if (!hello_fits_role(s, hello))
        return refuse(s, WIRE_DROP_FRAME_ROLE, source, hello);
    if (via && !channel_may_claim(via, hello->role))
        return refuse(s, WIRE_DROP_IDENTITY, source, hello);
    if (s->own.role == WIRE_ROLE_GATEWAY && hello->configuration_id)
        session_note_cluster(s, hello, flags, source, now_us);
    uint64_t id = s->own.configuration_id;
    bool may_be_unknown = hello->role == WIRE_ROLE_GATEWAY && hello->configuration_id == 0;
    if (id ? hello->configuration_id != id && !may_be_unknown : hello->configuration_id == 0) {
        /* Nodes introduce themselves to nodes; to a gateway only this says why it is not served. */
        if (hello->role == WIRE_ROLE_GATEWAY &&
            may_answer(s, source, via ? &via->pong_after_us : NULL, now_us))
            answer(s, source, via, hello->stage, hello->session, 0);
        return refuse(s, WIRE_DROP_CONFIGURATION, source, hello);
    }
    if (hello->role == WIRE_ROLE_NODE && hello->newest < WIRE_PACKET_VERSION_NEWEST && !via)
        return refuse_version(s, source, WIRE_PACKET_VERSION_FIRST);
    if (hello->role == WIRE_ROLE_GATEWAY && !(flags & WIRE_HELLO_LEVEL_10))
        return refuse(s, WIRE_DROP_VERSION, source, hello);
    enum wire_drop reason = hello->role == WIRE_ROLE_NODE
                                ? node_hello(s, hello, source, via, now_us, &peer, &renewed)
                                : gateway_hello(s, hello, source, via, now_us, &peer);
    if (reason == WIRE_DROP_PLAINTEXT)
        channel_remind(s, session_find(s, hello->session), source);
    if (reason == WIRE_DROP_STALE || reason == WIRE_DROP_PLAINTEXT)
        return drop(s, reason); /* usual while a pair switches to a new channel */
    if (reason != WIRE_DROP_NONE)
        return refuse(s, reason, source, hello);
    if (id == 0) /* we are a gateway and this is the first node heard */
        s->own.configuration_id = hello->configuration_id;
    /* During an upgrade, only some nodes report it. */
    if (s->own.role == WIRE_ROLE_GATEWAY && (id == 0 || !s->lineage.origin))
        s->lineage = wire_lineage_of_hello(hello);
    peer->stage = hello->stage;
    peer->takes_segments = flags & WIRE_HELLO_SEGMENTS;
    peer->incarnation = hello->incarnation;
    peer->process_token = hello->process_token;
    memcpy(peer->ranges, hello->ranges, sizeof(peer->ranges));
    peer->knows_us = hello->your_session == s->own.session;
    if (s->channels) {
        channel_hello_taken(s, peer, flags, renewed, via);
        if (!via && channel_binding(s, peer)->encrypts) /* its encrypted HELLO is still to come */
            peer->knows_us = false;
    }
    if (peer->version != WIRE_PACKET_VERSION_NEWEST) {
        peer->version = WIRE_PACKET_VERSION_NEWEST;
        session_path_forget(s, peer);
    }
    s->quiet_until_us = 0;
    session_heard(s, peer, now_us);
    if (flags & WIRE_HELLO_WANT_REPLY)
        answer(s, source, via, peer->stage, peer->session,
               peer->knows_us ? 0 : WIRE_HELLO_WANT_REPLY);
    *ret_peer = peer;
    return WIRE_DROP_NONE;
}

/* Whether a secured table refuses a plaintext HELLO or PONG without looking further. */
static bool refuses_plaintext(struct net_sessions *s, const struct wire_frame *frame,
                              struct net_address source) {
    bool required = s->channels->config.mode == SECURITY_REQUIRED;
    if (frame->kind == WIRE_HELLO && required) {
        const struct wire_hello *hello = (const void *)frame->payload;
        channel_missing(s, source, 0, !session_find(s, hello->session));
        if (frame->flags & WIRE_HELLO_SECURABLE)
            drop(s, WIRE_DROP_PLAINTEXT);
        else /* it will not accept the invitation, so an operator must know */
            refuse(s, WIRE_DROP_PLAINTEXT, source, hello);
        return true;
    }
    const struct net_peer *node = frame->kind == WIRE_PONG ? session_node_at(s, source) : NULL;
    if (!node || channel_allows_plaintext_to(s, node))
        return false;
    drop(s, WIRE_DROP_PLAINTEXT);
    return true;
}

/* A packet of session 0: HELLOs, PINGs of strangers, answers to probes; every other frame is
 * counted. What follows a PING or its answer only makes a probe long. */
static enum wire_drop receive_hello(struct net_sessions *s, size_t length_bytes,
                                    struct net_address source, struct channel *via, uint64_t now_us,
                                    struct net_received *received) {
    struct wire_frame frame;
    enum wire_drop reason = WIRE_DROP_NONE;
    int step;
    while ((step = wire_frame_next(&received->cursor, &frame, &reason)) != 0) {
        if (step < 0) {
            drop(s, reason);
            continue;
        }
        if (s->channels && !via) {
            if (frame.kind == WIRE_HANDSHAKE) { /* one per packet, which bounds the work */
                reason = channel_handshake_receive(s, &frame, source);
                return reason == WIRE_DROP_NONE ? reason : drop(s, reason);
            }
            if (refuses_plaintext(s, &frame, source))
                return WIRE_DROP_PLAINTEXT;
        }
        if (frame.kind == WIRE_HELLO)
            reason = take_hello(s, (const struct wire_hello *)frame.payload, frame.flags, source,
                                via, now_us, &received->peer);
        else if (frame.kind == WIRE_PING)
            return stranger_ping(s, &frame, length_bytes, source, via, now_us);
        else if (frame.kind == WIRE_PONG &&
                 session_path_pong(s, &frame, length_bytes, source, now_us))
            return WIRE_DROP_NONE;
        else if (frame.kind == WIRE_HANDSHAKE && !s->channels) /* the sender wants security */
            return refuse(s, WIRE_DROP_SEAL, source, &(struct wire_hello){0});
        else
            reason = drop(s, WIRE_DROP_HELLO_ONLY);
    }
    return received->peer || reason != WIRE_DROP_NONE ? reason : drop(s, WIRE_DROP_HELLO_ONLY);
}

static enum wire_drop receive_control(struct net_sessions *s, size_t length_bytes,
                                      struct net_address source, struct channel *via,
                                      uint64_t now_us, struct net_received *received,
                                      struct net_received *ret_received) {
    received->hello = true;
    enum wire_drop reason = receive_hello(s, length_bytes, source, via, now_us, received);
    received->cursor.at = received->cursor.end;
    /* The caller must learn of an accepted HELLO, even if a later frame was refused. */
    if (reason != WIRE_DROP_NONE && !received->peer)
        return reason;
    *ret_received = *received;
    return WIRE_DROP_NONE;
}

static inline void accept_data(struct net_sessions *s, struct net_peer *peer, const void *packet,
                               uint64_t now_us) {
    session_heard(s, peer, now_us);
    uint32_t takes_bytes = wire_packet_takes_bytes(packet);
    if (takes_bytes != peer->takes_bytes && takes_bytes)
        session_path_told(s, peer, takes_bytes);
}

/* Whether a secured table accepts plaintext data for this session; `peer` NULL: it is unknown. */
static bool accepts_plaintext(struct net_sessions *s, const struct net_peer *peer,
                              struct net_address source) {
    if (peer && channel_binding(s, peer)->bound) {
        channel_remind(s, peer, source);
        return MUTANT(plaintext_on_encrypted_session);
    }
    if (s->channels->config.mode == SECURITY_PERMISSIVE)
        return true;
    channel_missing(s, source, 0, false);
    return false;
}

/* Inlined twice, so that a table without security tests nothing more. */
static inline __attribute__((always_inline)) enum wire_drop
receive_plaintext(struct net_sessions *s, bool secured, const void *packet, size_t length_bytes,
                  struct net_address source, uint64_t now_us, struct net_received *ret_received) {
    struct net_received received = {0};
    enum wire_drop reason = wire_packet_open(packet, length_bytes, s->own.configuration_id,
                                             &received.header, &received.cursor);
    if (reason != WIRE_DROP_NONE) {
        if (!secured && channel_packet_is_encrypted(packet, length_bytes)) {
            if (s->own.role == WIRE_ROLE_NODE) /* a permissive peer returns to plaintext */
                session_ask(s, source, NULL, now_us);
            return drop(s, WIRE_DROP_SEAL);
        }
        if (reason == WIRE_DROP_VERSION)
            return refuse_version(s, source, ((const struct wire_packet_header *)packet)->version);
        return drop(s, reason);
    }
    if (received.header.stage != s->own.stage)
        return drop(s, WIRE_DROP_FRAME_ROLE);
    if (received.header.session == 0)
        return receive_control(s, length_bytes, source, NULL, now_us, &received, ret_received);
    struct net_peer *peer = session_find(s, received.header.session);
    if (secured && !accepts_plaintext(s, peer, source))
        return drop(s, WIRE_DROP_PLAINTEXT);
    if (!peer) {
        session_ask(s, source, NULL, now_us);
        return drop(s, WIRE_DROP_SESSION_UNKNOWN);
    }
    if (!net_address_equal(peer->address, source))
        return drop(s, WIRE_DROP_SESSION_ADDRESS);
    if (secured)
        channel_binding(s, peer)->plaintext_us = now_us;
    accept_data(s, peer, packet, now_us);
    received.peer = peer;
    *ret_received = received;
    return WIRE_DROP_NONE;
}

static __attribute__((noinline)) enum wire_drop
receive_secured(struct net_sessions *s, void *packet, size_t length_bytes,
                struct net_address source, uint64_t now_us, struct net_received *ret_received) {
    s->channels->now_us = now_us;
    if (!channel_packet_is_encrypted(packet, length_bytes))
        return receive_plaintext(s, true, packet, length_bytes, source, now_us, ret_received);
    struct channel *via;
    enum wire_drop reason = channel_decrypt(s, packet, length_bytes, source, &via);
    if (reason != WIRE_DROP_NONE)
        return drop(s, reason);
    const uint8_t *bytes = packet;
    struct net_received received = {
        .cursor = {bytes + wire_packet_header_bytes(WIRE_PACKET_VERSION_NEWEST),
                   bytes + length_bytes}};
    memcpy(&received.header, packet, sizeof received.header);
    if (received.header.session == 0)
        return receive_control(s, length_bytes, source, via, now_us, &received, ret_received);
    struct net_peer *peer = session_find(s, received.header.session);
    if (!peer || !channel_binding(s, peer)->bound)
        reason = WIRE_DROP_SESSION_UNKNOWN;
    else if (!net_address_equal(peer->address, source))
        reason = WIRE_DROP_SESSION_ADDRESS;
    else if (channel_binding(s, peer)->verified[0] != via->serial && !channel_adopt(s, peer, via))
        reason = WIRE_DROP_IDENTITY;
    if (reason != WIRE_DROP_NONE) {
        session_ask(s, source, via, now_us);
        return drop(s, reason);
    }
    accept_data(s, peer, packet, now_us);
    received.peer = peer;
    *ret_received = received;
    return WIRE_DROP_NONE;
}

enum wire_drop net_session_receive(struct net_sessions *s, void *packet, size_t length_bytes,
                                   struct net_address source, uint64_t now_us,
                                   struct net_received *ret_received) {
    if (s->channels)
        return receive_secured(s, packet, length_bytes, source, now_us, ret_received);
    return receive_plaintext(s, false, packet, length_bytes, source, now_us, ret_received);
}

/* ---- sending ---- */

static void hello_paced(struct net_peer *peer, uint64_t now_us) {
    peer->hello_at_us = now_us + peer->hello_delay_us;
    peer->hello_delay_us = session_backoff(peer->hello_delay_us);
}

bool session_route(const struct net_sessions *s, const struct net_peer *peer,
                   struct channel **ret_via) {
    *ret_via = s->channels ? channel_to(s, peer) : NULL;
    return !s->channels || *ret_via || channel_allows_plaintext_to(s, peer);
}

static inline bool may_send_via(struct net_sessions *s, struct net_peer *peer, struct channel *via,
                                uint64_t now_us) {
    if (!peer->knows_us && peer->role == WIRE_ROLE_GATEWAY && now_us >= peer->hello_at_us) {
        answer(s, peer->address, via, peer->stage, peer->session, WIRE_HELLO_WANT_REPLY);
        hello_paced(peer, now_us);
    }
    return s->own.configuration_id != 0;
}

static __attribute__((noinline)) bool may_send_secured(struct net_sessions *s,
                                                       struct net_peer *peer, uint64_t now_us) {
    struct channel *via;
    s->channels->now_us = now_us;
    if (session_route(s, peer, &via))
        return may_send_via(s, peer, via, now_us);
    channel_needed(s, peer);
    return false;
}

bool net_session_may_send(struct net_sessions *s, struct net_peer *peer, uint64_t now_us) {
    if (!peer->role) /* a node that was just dropped */
        return false;
    return s->channels ? may_send_secured(s, peer, now_us) : may_send_via(s, peer, NULL, now_us);
}

void net_session_request_hello(struct net_sessions *s, struct net_peer *gateway, uint64_t now_us) {
    assert(gateway->role == WIRE_ROLE_GATEWAY);
    gateway->knows_us = false;
    (void)net_session_may_send(s, gateway, now_us);
}

void net_session_packet_begin(struct net_sessions *s, const struct net_peer *peer,
                              struct wire_writer *writer, void *bytes, uint32_t room_bytes) {
    if (s->channels)
        channel_packet_begin(s, peer, writer, bytes, room_bytes);
    else
        session_data_begin(s, peer, writer, bytes, room_bytes);
}

uint32_t net_session_packet_end(struct net_sessions *s, struct wire_writer *writer) {
    if (s->channels)
        return channel_packet_end(s, writer);
    return wire_writer_end(writer, ++s->packet_number, s->own.configuration_id);
}

void session_control_begin(struct wire_writer *writer, void *bytes, uint32_t room_bytes,
                           uint8_t stage, const struct channel *via) {
    if (via)
        wire_writer_begin_4(writer, bytes, room_bytes, stage, 0, 0);
    else
        wire_writer_begin(writer, bytes, room_bytes, stage, 0);
}

uint32_t session_control_end(struct net_sessions *s, struct wire_writer *writer,
                             struct channel *via) {
    return via ? channel_encrypt(s, via, writer) : wire_writer_end(writer, ++s->packet_number, 0);
}

static uint32_t write_hello(struct net_sessions *s, void *bytes, struct channel *via, uint8_t stage,
                            uint32_t your_session, uint8_t flags) {
    struct wire_writer writer;
    session_control_begin(&writer, bytes, NET_HELLO_PACKET_BYTES + WIRE_SEAL_BYTES, stage, via);
    if (s->channels && !via)
        flags |= WIRE_HELLO_SECURABLE;
    if (s->own.role == WIRE_ROLE_GATEWAY)
        flags |= WIRE_HELLO_FOLLOWS_MEMBERS | WIRE_HELLO_LEVEL_10;
    if (s->own.takes_segments)
        flags |= WIRE_HELLO_SEGMENTS;
    if (s->own.has_leader && *s->own.has_leader)
        flags |= WIRE_HELLO_HAS_LEADER;
    struct wire_hello *hello =
        wire_writer_frame(&writer, WIRE_HELLO, flags, sizeof(struct wire_hello));
    assert(hello);
    *hello = (struct wire_hello){.session = s->own.session,
                                 .your_session = your_session,
                                 .role = s->own.role,
                                 .index = s->own.index,
                                 .stage = s->own.stage,
                                 .newest = WIRE_PACKET_VERSION_NEWEST,
                                 .incarnation = s->own.incarnation,
                                 .process_token = s->own.process_token,
                                 .configuration_id = s->own.configuration_id,
                                 .ranges = {s->own.ranges[0], s->own.ranges[1]}};
    memcpy(hello->cluster, s->own.cluster, sizeof hello->cluster);
    return session_control_end(s, &writer, via);
}

static uint32_t write_pong(struct net_sessions *s, void *bytes, struct channel *via,
                           const struct answer *a) {
    struct wire_writer writer;
    session_control_begin(&writer, bytes,
                          a->length_bytes ? a->length_bytes
                                          : NET_HELLO_PACKET_BYTES + WIRE_SEAL_BYTES,
                          a->stage, via);
    struct wire_pong *pong = wire_writer_frame(
        &writer, WIRE_PONG, s->channels ? WIRE_PONG_RUNNING : 0, sizeof(struct wire_pong));
    assert(pong);
    *pong = (struct wire_pong){
        .nonce = a->ping.nonce, .sent_ns = a->ping.sent_ns, .process_token = s->own.process_token};
    memcpy(pong->cluster, s->own.cluster, sizeof pong->cluster);
    if (a->length_bytes)
        session_fill_up(&writer);
    return session_control_end(s, &writer, via);
}

static __attribute__((noinline)) bool hello_next(struct net_sessions *s, uint64_t now_us,
                                                 void *bytes, uint32_t *ret_length_bytes,
                                                 struct net_address *ret_address) {
    if (s->channels) {
        s->channels->now_us = now_us;
        if (channel_handshake_next(s, bytes, ret_length_bytes, ret_address))
            return true;
    }
    while (s->answer_count) {
        const struct answer *a = &s->answers[s->answer_first];
        s->answer_first = (s->answer_first + 1) % ANSWERS_MAX;
        s->answer_count--;
        if (s->channels && a->via.channel && !channel_usable(s->channels, a->via))
            continue;
        *ret_address = a->address;
        *ret_length_bytes =
            a->pong ? write_pong(s, bytes, a->via.channel, a)
                    : write_hello(s, bytes, a->via.channel, a->stage, a->your_session, a->flags);
        return true;
    }
    if (now_us < s->quiet_until_us)
        return false;
    uint64_t next_us = UINT64_MAX;
    if (s->own.names || s->has_directory) {
        session_follow_nodes(s, now_us);
        next_us = now_us + NAMES_LOOK_US;
    }
    for (uint32_t i = 0; i < s->node_count; i++) {
        struct net_peer *peer = &s->peers[i];
        struct channel *via;
        if (peer->knows_us || !net_ipv4_unicast(peer->address.ipv4) ||
            !session_route(s, peer, &via))
            continue;
        if (now_us < peer->hello_at_us) {
            next_us = peer->hello_at_us < next_us ? peer->hello_at_us : next_us;
            continue;
        }
        hello_paced(peer, now_us);
        *ret_address = peer->address;
        *ret_length_bytes =
            write_hello(s, bytes, via, peer->stage, peer->session, WIRE_HELLO_WANT_REPLY);
        return true;
    }
    s->quiet_until_us = next_us;
    return false;
}

bool net_session_hello_next(struct net_sessions *s, uint64_t now_us, void *bytes,
                            uint32_t *ret_length_bytes, struct net_address *ret_address) {
    if (!s->channels && !s->answer_count && now_us < s->quiet_until_us)
        return false;
    return hello_next(s, now_us, bytes, ret_length_bytes, ret_address);
}
