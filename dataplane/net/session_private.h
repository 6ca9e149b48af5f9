/* Inside of net_sessions, shared by session.c (the table) and session_receive.c (packets). */
#ifndef MAROON_NET_SESSION_PRIVATE_H
#define MAROON_NET_SESSION_PRIVATE_H

#include <assert.h>

#include "dataplane/net/session.h"

#define NONE UINT32_MAX
/* HELLOs and PONGs asked for by packets, not sent yet; more are dropped: they ask again */
#define ANSWERS_MAX 64
#define LIMITS_COUNT 256 /* recently answered unknown addresses, direct-mapped */

/* Refers to a channel (channel_private.h) for as long as its slot keeps this serial. */
struct channel_ref {
    struct channel *channel;
    uint64_t serial;
};

struct session_limits {
    struct {
        struct net_address address;
        uint64_t at_us;
    } slots[LIMITS_COUNT];
};

struct answer {
    struct channel_ref via; /* no channel: in plaintext */
    struct net_address address;
    uint32_t your_session;
    uint8_t stage;
    uint8_t flags;
    bool pong;             /* to a PING of session 0, which is `ping` */
    uint16_t length_bytes; /* of the PONG's packet: as long as a long probe; else 0 */
    struct wire_ping ping;
};

#define SESSION_PATH_LENGTHS 4
struct session_path { /* to a node */
    struct net_path known;
    uint64_t at_us;    /* when the next probe is due, or the round is over */
    uint64_t nonce;    /* of the round's first length; 0: no round is under way */
    uint64_t ended_us; /* the last round of the last look */
    uint32_t sent_bytes[SESSION_PATH_LENGTHS];
    uint8_t first, next;   /* lengths: where the round began, that goes next */
    uint8_t best;          /* the longest that was answered since the look began */
    uint8_t rounds, tries; /* in a row: answered, but not the longest; not answered */
};

struct session_addresses {         /* of a node; zero: it has none */
    struct net_address configured; /* may have a stand-in */
    struct net_address registered;
    uint64_t incarnation;  /* registered */
    uint64_t search_at_us; /* when the address that is not in use may get a HELLO */
    uint32_t search_delay_us;
    uint8_t returns_left;
    bool retired;               /* gateway: the previous cluster had no member at this seed */
    struct net_cluster cluster; /* gateway: configuration_id is 0 until a node has responded */
};

struct net_sessions {
    struct net_session_config own;
    uint64_t packet_number;
    struct net_channels *channels; /* NULL: security is off */
    struct net_peer *peers;        /* nodes first: WIRE_NODES_MAX, then gateways */
    uint32_t *slots;               /* number + 1 of a peer; 0: empty */
    uint32_t peer_max, slot_mask;
    uint32_t node_count, gateway_count; /* node_count includes dropped nodes */
    uint32_t oldest, newest, free;
    uint32_t answer_first, answer_count;
    uint64_t followed_us, grace_until_us; /* of session_follow_nodes */
    uint64_t quiet_until_us;              /* no node wants an unasked HELLO before; 0: not known */
    struct answer answers[ANSWERS_MAX];
    struct session_limits limits;
    struct session_path paths[WIRE_NODES_MAX];
    uint64_t probe_at_us, probes;
    struct session_addresses addresses[WIRE_NODES_MAX];
    struct net_address own_registered;
    bool has_directory;
    uint64_t previous_configuration_id; /* gateway: the last one that was not 0 */
    struct wire_lineage lineage;        /* gateway: of its cluster, or of the previous one */
    struct net_session_refusal refusal;
    uint64_t drops[WIRE_DROP_COUNT];
};

struct net_peer *session_find(struct net_sessions *sessions, uint32_t session);
/* Gives the peer another session (0: none) in the index too. */
void session_set(struct net_sessions *sessions, struct net_peer *peer, uint32_t session);
void session_heard(struct net_sessions *sessions, struct net_peer *peer, uint64_t now_us);
/* A record for a gateway; NULL when all are live. */
struct net_peer *session_gateway_new(struct net_sessions *sessions, uint64_t now_us);
struct net_peer *session_node_at(struct net_sessions *sessions, struct net_address address);
/* Whether the PONG, in a packet of `length_bytes`, answers a probe of ours. */
bool session_path_pong(struct net_sessions *sessions, const struct wire_frame *frame,
                       size_t length_bytes, struct net_address source, uint64_t now_us);
/* Nothing is known of the way to the peer. */
void session_path_forget(struct net_sessions *sessions, struct net_peer *peer);
/* What a packet of the peer says that may be sent to it. */
void session_path_told(struct net_sessions *sessions, struct net_peer *peer, uint32_t takes_bytes);
/* Fills a packet of session 0 up with copies of its only frame. */
void session_fill_up(struct wire_writer *writer);
/* The record stands for another process from now on. */
void session_renew(struct net_sessions *sessions, struct net_peer *peer);
/* Sends HELLOs to the node, starting now, until it responds. */
void session_introduce(struct net_sessions *sessions, struct net_peer *node);

/* Starts a node's record, whose addresses and name are set. */
void session_node_begin(struct net_sessions *sessions, struct net_peer *node, uint8_t index,
                        struct net_address address);

/* ---- session_directory.c ---- */

/* Whether the address is the node's configured or registered one. */
bool session_may_be_at(const struct net_sessions *sessions, const struct net_peer *node,
                       struct net_address address);
/* The node is to be found there from now on. Its session stays: what it last said still holds. */
void session_move(struct net_sessions *sessions, struct net_peer *node, struct net_address address);
/* Resets the backoff of HELLOs to the node's other address. */
void session_search_again(struct net_sessions *sessions, const struct net_peer *node);
/* Follows the names of silent nodes, and looks for them at their other addresses. */
void session_follow_nodes(struct net_sessions *sessions, uint64_t now_us);
/* Another cluster may come next: keeps the addresses, but not who is there. */
void session_forget_directory(struct net_sessions *sessions);
/* A gateway with a directory accepts a node at the address of any node, because they may have swapped.
 * Returns the record of `index` in that case, otherwise NULL. */
struct net_peer *session_relocated_node(struct net_sessions *sessions, uint8_t index,
                                        struct net_address source);
/* Records a node's HELLO for net_session_seed. */
void session_note_cluster(struct net_sessions *sessions, const struct wire_hello *hello,
                          uint8_t flags, struct net_address source, uint64_t now_us);
/* Whether a HELLO from `source` may move the node there. */
enum wire_drop session_address_allowed(struct net_sessions *sessions, struct net_peer *node,
                                       const struct wire_hello *hello, struct net_address source,
                                       uint64_t now_us);
/* If `source` is the seed of another record, the two records swap their seeds. */
void session_claim_seed(struct net_sessions *sessions, struct net_peer *node,
                        struct net_address source);

/* ---- session_receive.c ---- */

/* Allows one response per address every NET_HELLO_MIN_US. */
bool session_limits_allow(struct session_limits *limits, struct net_address source,
                          uint64_t now_us);
/* Queues a HELLO or PONG; it is lost if the queue is full. */
void session_answer(struct net_sessions *sessions, const struct answer *answer);
/* Asks a sender for its HELLO, at a limited rate. `via` NULL: in plaintext. */
void session_ask(struct net_sessions *sessions, struct net_address source, struct channel *via,
                 uint64_t now_us);
/* Starts and finishes a packet of session 0. `via` NULL: in plaintext. */
void session_control_begin(struct wire_writer *writer, void *bytes, uint32_t room_bytes,
                           uint8_t stage, const struct channel *via);
uint32_t session_control_end(struct net_sessions *sessions, struct wire_writer *writer,
                             struct channel *via);
/* Whether anything may be sent to the peer, and on which channel; NULL: in plaintext. */
bool session_route(const struct net_sessions *sessions, const struct net_peer *peer,
                   struct channel **ret_via);

static inline uint32_t session_backoff(uint32_t delay_us) {
    return delay_us * 2 < NET_HELLO_MAX_US ? delay_us * 2 : NET_HELLO_MAX_US;
}

static inline void session_data_begin(const struct net_sessions *s, const struct net_peer *peer,
                                      struct wire_writer *writer, void *bytes,
                                      uint32_t room_bytes) {
    if (peer->version == WIRE_PACKET_VERSION_FIRST)
        wire_writer_begin(writer, bytes, room_bytes, peer->stage, s->own.session);
    else /* nodes find out themselves what reaches a node */
        wire_writer_begin_4(writer, bytes, room_bytes, peer->stage, s->own.session,
                            s->own.role == WIRE_ROLE_GATEWAY ? peer->packet_bytes
                                                             : (uint16_t)s->own.payload_bytes);
}

#endif
