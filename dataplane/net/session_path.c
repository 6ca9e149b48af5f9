/* net_sessions: how long the packets are that reach a node (session.h).
 *
 * A probe is a packet of session 0 that PINGs fill up; whoever hears it answers the first of them,
 * and an address once in NET_HELLO_MIN_US. So probes of all lengths go at once, the longest first,
 * and what is answered is the longest that got through. That needs no timer: a shorter one that
 * arrives tells that the longer ones before it did not.
 *
 *   waiting --every few seconds, or at once when something that was sent did not arrive--> round
 *   round --the longest is answered--> waiting
 *         --a shorter one is--> round; after ROUNDS of them: the path takes no more --> waiting
 *         --none is, TRIES times--> waiting: that says nothing
 *
 * Packets that are longer than every link takes need a peer of version 4. Their probes come back in
 * full length, so a gateway learns of both ways and tells nodes, which ask no gateway: they go
 * before the others and have the answer for themselves. Such packets are suspended as soon as a
 * shorter probe is answered instead, or after TRIES rounds without a response: a pause of the peer
 * says nothing about the path. */
#include "dataplane/net/session_private.h"

#include <string.h>

#define ANSWER_US 500000 /* what takes longer is lost */
#define AGAIN_US 10000000
#define AGAIN_LONG_US 1000000             /* while long packets are sent */
#define DOUBT_US 100000                   /* no sooner, whatever is lost */
#define NEXT_US (NET_HELLO_MIN_US + 2000) /* between two that want an answer */
#define ROUNDS 6 /* in a row that lost the longest: chance does not do that */
#define TRIES 12
#define HEADERS_BYTES 28 /* IPv4 and UDP */

/* Their order is the enum's. */
enum length { LENGTH_LONG, LENGTH_LINKS, LENGTH_SENT, LENGTH_SHORT };
_Static_assert(LENGTH_SHORT + 1 == SESSION_PATH_LENGTHS, "a place for each");
#define SHORT_BYTES (576 - HEADERS_BYTES) /* every host takes these */

/* ---- what is sent ---- */

static uint16_t usual_bytes(const struct net_peer *peer) {
    return peer->version == WIRE_PACKET_VERSION_FIRST ? WIRE_PACKET_SENT_BYTES
                                                      : WIRE_PACKET_SENT_BYTES + WIRE_SEAL_BYTES;
}

void session_path_forget(struct net_sessions *s, struct net_peer *peer) {
    peer->packet_bytes = usual_bytes(peer);
    peer->takes_bytes = 0;
    if (peer->role == WIRE_ROLE_NODE) {
        s->paths[peer - s->peers] = (struct session_path){0};
        s->probe_at_us = 0;
    }
}

/* The longest that both ends take; 0: nothing that not every link does. */
static uint32_t long_bytes(const struct net_sessions *s, const struct net_peer *peer) {
    uint32_t bytes =
        peer->takes_bytes < s->own.payload_bytes ? peer->takes_bytes : s->own.payload_bytes;
    return bytes > NET_SESSION_PAYLOAD_BYTES ? bytes : 0;
}

void session_path_told(struct net_sessions *s, struct net_peer *peer, uint32_t takes_bytes) {
    session_path_forget(s, peer);
    peer->takes_bytes = (uint16_t)takes_bytes;
    if (peer->role != WIRE_ROLE_GATEWAY)
        return;
    if (long_bytes(s, peer))
        peer->packet_bytes = (uint16_t)long_bytes(s, peer);
    else if (takes_bytes < SHORT_BYTES) /* it says so, but no path is that narrow */
        peer->packet_bytes = SHORT_BYTES;
    else if (takes_bytes < peer->packet_bytes)
        peer->packet_bytes = (uint16_t)takes_bytes;
}

/* ---- probes ---- */

void session_fill_up(struct wire_writer *writer) {
    struct wire_frame_header frame;
    const uint8_t *first = writer->bytes + writer->header_bytes;
    void *at;
    memcpy(&frame, first, sizeof frame);
    while ((at = wire_writer_frame(writer, frame.kind, frame.flags, frame.length_bytes)) != NULL)
        memcpy(at, first + sizeof frame, frame.length_bytes);
}

static uint32_t write_probe(struct net_sessions *s, const struct net_peer *peer,
                            struct channel *via, void *bytes, uint32_t most_bytes, uint64_t nonce) {
    struct wire_writer writer;
    session_control_begin(&writer, bytes, most_bytes, peer->stage, via);
    struct wire_ping ping = {.nonce = nonce};
    memcpy(wire_writer_frame(&writer, WIRE_PING, 0, sizeof ping), &ping, sizeof ping);
    session_fill_up(&writer);
    return session_control_end(s, &writer, via);
}

static uint32_t probe_bytes(const struct net_sessions *s, const struct net_peer *peer,
                            enum length length, uint32_t most_bytes) {
    uint32_t bytes = 0;
    switch (length) {
    case LENGTH_LONG: bytes = long_bytes(s, peer); break;
    case LENGTH_LINKS: bytes = WIRE_PACKET_MAX_BYTES; break;
    case LENGTH_SENT: bytes = WIRE_PACKET_SENT_BYTES + WIRE_SEAL_BYTES; break;
    case LENGTH_SHORT: bytes = SHORT_BYTES; break;
    }
    return bytes < most_bytes ? bytes : most_bytes;
}

/* Long packets are filled no more. */
static void long_lost(struct net_peer *peer) {
    if (peer->packet_bytes > usual_bytes(peer))
        peer->packet_bytes = usual_bytes(peer);
}

static void look_end(struct session_path *path, uint64_t now_us, uint64_t again_us) {
    path->rounds = path->tries = 0;
    path->best = SESSION_PATH_LENGTHS;
    path->ended_us = now_us;
    path->at_us = now_us + again_us;
}

static void round_begin(struct net_sessions *s, const struct net_peer *peer,
                        struct session_path *path) {
    path->nonce = s->probes + 1;
    s->probes += SESSION_PATH_LENGTHS;
    path->next = path->first = long_bytes(s, peer) ? LENGTH_LONG : LENGTH_LINKS;
    if (!path->rounds)
        path->best = SESSION_PATH_LENGTHS;
}

/* Nobody has answered any. Returns whether to ask again now. */
static bool round_lost(struct net_peer *peer, struct session_path *path, uint64_t now_us) {
    path->nonce = 0;
    if (++path->tries < TRIES)
        return true;
    long_lost(peer);
    look_end(path, now_us, AGAIN_US); /* it hears nothing at all */
    return false;
}

bool net_session_probe_due(const struct net_sessions *s, uint64_t now_us) {
    return now_us >= s->probe_at_us;
}

bool net_session_probe_next(struct net_sessions *s, uint64_t now_us, void *bytes,
                            uint32_t most_bytes, uint32_t *ret_length_bytes,
                            struct net_address *ret_address) {
    s->probe_at_us = now_us + ANSWER_US / 5;
    for (uint32_t i = 0; i < s->node_count; i++) {
        struct net_peer *peer = &s->peers[i];
        struct session_path *path = &s->paths[i];
        struct channel *via = NULL;
        bool due = peer->session && net_ipv4_unicast(peer->address.ipv4) && now_us >= path->at_us &&
                   session_route(s, peer, &via);
        if (due && path->nonce && path->next == SESSION_PATH_LENGTHS)
            due = round_lost(peer, path, now_us);
        if (!due) {
            s->probe_at_us =
                path->at_us > now_us && path->at_us < s->probe_at_us ? path->at_us : s->probe_at_us;
            continue;
        }
        if (!path->nonce)
            round_begin(s, peer, path);
        uint8_t length = path->next++;
        path->sent_bytes[length] =
            write_probe(s, peer, via, bytes, probe_bytes(s, peer, (enum length)length, most_bytes),
                        path->nonce + length);
        path->at_us = length == LENGTH_LONG    ? now_us + NEXT_US
                      : length == LENGTH_SHORT ? now_us + ANSWER_US
                                               : now_us;
        *ret_length_bytes = path->sent_bytes[length];
        *ret_address = peer->address;
        s->probe_at_us = now_us; /* there may be more */
        return true;
    }
    return false;
}

void net_session_doubt_paths(struct net_sessions *s, uint64_t now_us) {
    for (uint32_t i = 0; i < s->node_count; i++) {
        struct session_path *path = &s->paths[i];
        uint64_t at_us = path->ended_us + DOUBT_US > now_us ? path->ended_us + DOUBT_US : now_us;
        if (path->nonce || path->rounds || path->at_us <= at_us)
            continue;
        path->at_us = at_us;
        s->probe_at_us = at_us < s->probe_at_us ? at_us : s->probe_at_us;
    }
}

bool session_path_pong(struct net_sessions *s, const struct wire_frame *frame, size_t length_bytes,
                       struct net_address source, uint64_t now_us) {
    struct wire_pong pong;
    struct net_peer *peer = session_node_at(s, source);
    struct session_path *path = peer ? &s->paths[peer - s->peers] : NULL;
    memcpy(&pong, frame->payload, sizeof pong);
    if (!path || !pong.nonce || pong.nonce > s->probes)
        return false;
    if (!path->nonce || pong.nonce < path->nonce || pong.nonce >= path->nonce + path->next)
        return true; /* late: its round is over */
    uint8_t length = (uint8_t)(pong.nonce - path->nonce);
    if (length == LENGTH_LONG && length_bytes <= NET_SESSION_PAYLOAD_BYTES)
        return false; /* it says nothing of the way back */
    path->nonce = 0;
    path->tries = 0;
    path->best = length < path->best ? length : path->best;
    s->probe_at_us = now_us;
    if (length != LENGTH_LONG)
        long_lost(peer);
    if (length != path->first && ++path->rounds < ROUNDS) {
        path->at_us = now_us + NEXT_US;
        return true;
    }
    path->known = (struct net_path){HEADERS_BYTES + path->sent_bytes[path->best],
                                    HEADERS_BYTES + path->sent_bytes[path->first]};
    peer->packet_bytes = usual_bytes(peer);
    if (path->best == LENGTH_LONG) /* what came back is a little shorter: its frames are longer */
        peer->packet_bytes = (uint16_t)length_bytes;
    else if (path->best ==
             LENGTH_SHORT) /* what fits goes on; longer frames go alone, and are lost */
        peer->packet_bytes = (uint16_t)path->sent_bytes[LENGTH_SHORT];
    look_end(path, now_us, path->best == LENGTH_LONG ? AGAIN_LONG_US : AGAIN_US);
    return true;
}

struct net_path net_session_path(const struct net_sessions *s, const struct net_peer *node) {
    assert(node->role == WIRE_ROLE_NODE);
    return s->paths[node - s->peers].known;
}
