/* The inside of channels.h.
 *
 *   channel_table.c      the pool of channels, and which peer uses which
 *   channel_packet.c     encryption, decryption and the replay window
 *   channel_handshake.c  the HANDSHAKE steps and the messages of the TLS engine
 *   channel_upkeep.c     when handshakes start: missing channels, invitations, rekeying, expiry
 *
 * A channel starts detached: it receives, but expires after NET_OLD_KEY_US. It is attached while a peer
 * sends on it, and is detached again when a newer channel replaces it. */
#ifndef MAROON_NET_CHANNEL_PRIVATE_H
#define MAROON_NET_CHANNEL_PRIVATE_H

#include "dataplane/net/channels.h"
#include "dataplane/net/session_private.h"

#define CHANNEL_NEVER UINT64_MAX
#define CHANNEL_INVITE_US 1000000 /* between handshakes that unauthenticated packets cause */
#define CHANNEL_STEPS_MAX 64
#define CHANNEL_CANCELS_MAX 128
#define CHANNEL_HANDSHAKES (WIRE_NODES_MAX + HANDSHAKES_PENDING_MAX)
/* RFC 6479 needs one word more than the window, and a power of two. */
#define CHANNEL_WINDOW_WORDS (2 * NET_REPLAY_WINDOW_PACKETS / 64)

struct channel {
    uint64_t serial; /* the order in which handshakes started; 0: the slot is free */
    uint32_t own_key, peer_key;
    struct net_address address;
    uint64_t expires_us, heard_us;
    uint64_t bytes;           /* in both directions */
    uint64_t sent_number;     /* 0: the next packet takes the table's number */
    uint64_t received_number; /* the highest that verified; 0: none yet */

    uint64_t made_us, renew_us;
    uint64_t hello_after_us, pong_after_us; /* rate limits of responses */
    uint32_t next_free;
    bool server, attached, refused;
    struct peer_identity identity;
    uint64_t window[CHANNEL_WINDOW_WORDS];
    struct packet_cipher send, receive;
};

/* The security state of one record of the session table. */
struct channel_binding {
    struct channel_ref sending;
    uint64_t
        verified[2]; /* serials of the last two channels that were allowed to use the session */
    uint64_t plaintext_us;
    uint32_t session; /* the last one that an encrypted HELLO introduced, even if it has ended */
    bool bound;       /* the current session belongs to `identity` */
    bool encrypts;    /* no plaintext data goes to the peer, even while it has no channel */
    bool securable;
    uint8_t suite, refusal;
    struct peer_identity identity;
};

/* The schedule of handshakes with one configured node. */
struct channel_link {
    struct net_address invited_from; /* client: where the next handshake goes, if `invited` */
    bool invited;
    bool silent; /* client: it has been reported as silent since its last channel */
    uint32_t retry_delay_us, invite_delay_us;
    uint64_t failed_us, retry_us;                /* client */
    uint64_t invited_after_us, restart_after_us; /* client: rate limits for INVITE */
    uint64_t invite_us;                          /* server: when it sends the next INVITE */
    /* Permissive gateway: whether the node ignores encrypted packets. */
    uint64_t checked_us, checked_number;
    bool unanswered;
};

enum handshake_phase {
    PHASE_FREE = 0,
    PHASE_ENDED,         /* server: free, but remembered so that duplicates start nothing */
    PHASE_STARTING,      /* the engine has START */
    PHASE_CLIENT_HELLO,  /* the client sends it; the server collects it */
    PHASE_SERVER_FLIGHT, /* server only: has sent it, and collects the client's flight */
    PHASE_FINISHING,     /* the engine has CONTINUE */
    PHASE_CLIENT_FLIGHT  /* client only: has keys, and waits for a packet that verifies */
};

struct channel_handshake {
    uint8_t phase;       /* enum handshake_phase */
    uint8_t request;     /* enum handshake_request_kind that the engine has yet to take; 0: none */
    uint8_t refusal;     /* ours in PHASE_ENDED, otherwise the peer's */
    uint8_t cookies;     /* client: how many it has received */
    bool server, member; /* member: the client has the address of a configured node */
    bool extra; /* server: the client's IP address already had a handshake when this one began */
    uint8_t in_pieces, in_mask, out_left;
    uint16_t in_bytes, out_bytes;
    uint32_t own_key, peer_key;
    uint32_t resend_delay_us;
    struct net_address address;
    uint64_t serial, deadline_us, sent_us, resend_us;
    uint8_t cookie[WIRE_COOKIE_BYTES];
};

struct channel_step { /* a step without a flight, waiting to be sent */
    struct net_address address;
    struct wire_handshake frame;
};

struct net_channels {
    struct net_channels_config config;
    uint64_t now_us;
    uint64_t passed_us;     /* of the last net_channels_pass */
    uint64_t due_us;        /* of handshakes and links */
    uint64_t sweep_us;      /* when the sweep over all channels continues */
    uint64_t next_sweep_us; /* the earliest deadline that this sweep has seen */
    uint64_t busy_until_us;
    uint32_t sweep_at, cookie_budget;
    bool flights_due, requests_due;
    uint32_t step_first, step_count, cancel_count;

    struct channel *pool;
    struct channel_binding *bindings; /* by peer number */
    /* By the low bits of our key number, which is drawn so that they are unique: 0, KEY_RESERVED, or
     * the channel's position + 1. */
    uint32_t *keys;
    uint32_t key_mask, pool_size, pool_used, first_free;
    uint64_t serial, renewed_serial, draws;

    struct net_channel_counters counters;
    uint64_t cookie_period; /* + 1; 0: no secrets yet */
    uint8_t cookie_secrets[2][32];
    struct channel_link links[WIRE_NODES_MAX];
    struct channel_step steps[CHANNEL_STEPS_MAX];
    uint32_t cancels[CHANNEL_CANCELS_MAX];
    /* Separate, so that INVITEs in response to data cannot crowd out the COOKIE that must follow. */
    struct session_limits cookie_limits, invite_limits;
    struct channel_handshake handshakes[CHANNEL_HANDSHAKES]; /* as a client first, by node number */
    struct {
        uint8_t in[WIRE_FLIGHT_MAX_BYTES], out[WIRE_FLIGHT_MAX_BYTES];
    } flights[CHANNEL_HANDSHAKES];
};

#define KEY_RESERVED UINT32_MAX

static inline struct channel_binding *channel_binding(const struct net_sessions *s,
                                                      const struct net_peer *peer) {
    return &s->channels->bindings[peer - s->peers];
}

static inline struct channel_ref channel_ref(struct channel *channel) {
    return (struct channel_ref){channel, channel ? channel->serial : 0};
}

/* NULL if the channel has closed or expired. */
static inline struct channel *channel_usable(const struct net_channels *all,
                                             struct channel_ref ref) {
    return ref.channel && ref.channel->serial == ref.serial && all->now_us < ref.channel->expires_us
               ? ref.channel
               : NULL;
}

/* The channel that packets to the peer take; NULL: there is none. */
static inline struct channel *channel_to(const struct net_sessions *s,
                                         const struct net_peer *peer) {
    return channel_usable(s->channels, channel_binding(s, peer)->sending);
}

static inline bool channel_allows_plaintext_to(const struct net_sessions *s,
                                               const struct net_peer *peer) {
    return s->channels->config.mode == SECURITY_PERMISSIVE && !channel_binding(s, peer)->encrypts;
}

/* The usable channel that receives on `key` from `source`, or NULL. */
static inline struct channel *channel_find(const struct net_channels *all, uint32_t key,
                                           struct net_address source) {
    uint32_t position = all->keys[key & all->key_mask] - 1;
    if (position >= all->pool_used)
        return NULL;
    struct channel *channel = &all->pool[position];
    return channel->own_key == key && net_address_equal(channel->address, source) &&
                   all->now_us < channel->expires_us
               ? channel
               : NULL;
}

static inline bool channel_is_client_of(const struct net_sessions *s, const struct net_peer *node) {
    return s->own.role == WIRE_ROLE_GATEWAY || s->own.index < node->index;
}

static inline void channel_due_at(uint64_t *due_us, uint64_t at_us) {
    if (at_us < *due_us)
        *due_us = at_us;
}

/* ---- channel_table.c ---- */

/* Secret bytes that depend only on the seed, `purpose` and `number`. */
void channel_derive(const struct net_channels *all, uint8_t purpose, uint64_t number,
                    uint8_t ret_bytes[32]);
uint32_t channel_random(struct net_channels *all);
uint32_t channel_key_reserve(struct net_channels *all);
/* Does nothing if the number has become a channel's. */
void channel_key_release(struct net_channels *all, uint32_t key);

/* Makes the detached channel of a finished handshake, evicting another if the pool is full. */
struct channel *channel_open(struct net_sessions *s, const struct channel_handshake *handshake,
                             const struct handshake_event *done);
void channel_close(struct net_channels *all, struct channel *channel);
/* The peer sends on the channel from now on, unless it has a newer one. */
void channel_attach(struct net_sessions *s, struct net_peer *peer, struct channel *channel);

/* The roles of which a peer of this table needs one. */
uint32_t channel_roles_wanted(const struct net_sessions *s);

/* Whether the channel's certificate allows a HELLO with this enum wire_role. */
bool channel_may_claim(const struct channel *via, uint8_t role);
/* Whether a HELLO may change `peer`, the record that it would change. `via` NULL: in plaintext. */
enum wire_drop channel_hello_allowed(const struct net_sessions *s, const struct net_peer *peer,
                                     const struct wire_hello *hello, const struct channel *via);
/* The HELLO has been applied to the peer; `renewed`: it introduced a new session. */
void channel_hello_taken(struct net_sessions *s, struct net_peer *peer, uint8_t flags, bool renewed,
                         struct channel *via);
/* Whether data on a channel other than the last may use the peer's session, and if so switches to it. */
bool channel_adopt(struct net_sessions *s, struct net_peer *peer, struct channel *via);

/* The record's session has ended; a new record starts; a node was added or has another address. */
void channel_session_ended(struct net_sessions *s, struct net_peer *peer);
void channel_peer_new(struct net_sessions *s, struct net_peer *peer);
void channel_node_moved(struct net_sessions *s, struct net_peer *node);

/* ---- channel_packet.c ---- */

/* Whether a packet has a version 4 header with a key number. */
static inline bool channel_packet_is_encrypted(const void *packet, size_t length_bytes) {
    const struct wire_packet_header *header = packet;
    const struct wire_packet_seal *seal = (const void *)(header + 1);
    return length_bytes >= sizeof *header + sizeof *seal && header->magic == WIRE_MAGIC &&
           header->version == WIRE_PACKET_VERSION_NEWEST && seal->key != 0;
}

/* Verifies and decrypts such a packet. Returns WIRE_DROP_NONE, or a reason that is not yet counted. */
enum wire_drop channel_decrypt(struct net_sessions *s, void *packet, size_t length_bytes,
                               struct net_address source, struct channel **ret_channel);
/* Numbers and encrypts a version 4 packet; returns its length. */
uint32_t channel_encrypt(struct net_sessions *s, struct channel *channel,
                         struct wire_writer *writer);
void channel_packet_begin(struct net_sessions *s, const struct net_peer *peer,
                          struct wire_writer *writer, void *bytes, uint32_t room_bytes);
uint32_t channel_packet_end(struct net_sessions *s, struct wire_writer *writer);

/* ---- channel_handshake.c ---- */

static inline bool channel_handshake_pending(const struct channel_handshake *handshake) {
    return handshake->phase > PHASE_ENDED;
}

/* Queues a step without a flight; it is lost if the queue is full. */
void channel_send_step(struct net_channels *all, struct net_address to, struct wire_handshake step);
void channel_send_refused(struct net_channels *all, struct net_address to, bool server,
                          uint32_t own_key, uint32_t peer_key, uint8_t reason);
void channel_handshake_start(struct net_sessions *s, uint32_t node_number, struct net_address to);
void channel_handshake_cancel(struct net_channels *all, struct channel_handshake *handshake);
/* The process at this address has restarted: cancels the handshakes in which it has sent a flight. If one
 * of them finished, we would encrypt with keys that the new process lacks, and may be unable to replace. */
void channel_handshakes_abandon(struct net_channels *all, struct net_address address);
/* A client resends its flight soon, instead of after its backoff. */
void channel_handshake_hurry(struct net_channels *all, struct channel_handshake *handshake);
/* The first packet on a client's channel has verified. */
void channel_handshake_confirmed(struct net_sessions *s, struct channel *channel);
void channel_handshake_timers(struct net_sessions *s);
/* Call before the timers, on a gateway whose last pass was `gap_us` ago. */
void channel_handshakes_resume(struct net_channels *all, uint64_t gap_us);
/* Takes a HANDSHAKE frame. Returns WIRE_DROP_NONE, or a reason that is not yet counted. */
enum wire_drop channel_handshake_receive(struct net_sessions *s, const struct wire_frame *frame,
                                         struct net_address source);
/* As net_session_hello_next, for HANDSHAKE packets. */
bool channel_handshake_next(struct net_sessions *s, void *bytes, uint32_t *ret_length_bytes,
                            struct net_address *ret_address);

/* ---- channel_upkeep.c ---- */

/* The node that is at this address, or else may be; NULL: none. */
struct net_peer *channel_node_near(struct net_sessions *s, struct net_address address);
void channel_timers(struct net_sessions *s);
void channel_invite_received(struct net_sessions *s, const struct wire_handshake *invite,
                             struct net_address source);
/* Responds to a packet that shows that its sender shares no channel with us: it had the unknown `key`, or
 * it was plaintext (0). `restarted`: it was the HELLO of an unknown session. */
void channel_missing(struct net_sessions *s, struct net_address source, uint32_t key,
                     bool restarted);
/* Responds to plaintext on the encrypted session of `peer`, which may be NULL if the session has ended. */
void channel_remind(struct net_sessions *s, const struct net_peer *peer, struct net_address source);
/* Data for the peer had to be dropped, because it has no channel. */
void channel_needed(struct net_sessions *s, const struct net_peer *peer);
/* Replaces the channel as soon as possible. */
void channel_renew_now(struct net_channels *all, struct channel *channel);

#endif
