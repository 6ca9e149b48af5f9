/* The encrypted channels of a session table (protocol.md §11).
 *
 * A channel is a pair of keys between two endpoints, tied to the address that it was made with. Once a
 * table is secured, the functions of session.h encrypt and decrypt, and net_session_hello_next also
 * returns the HANDSHAKE packets that are due. TLS itself runs elsewhere: the table only exchanges the
 * messages of proto/handshake.h with it.
 *
 * In each pass, before net_session_receive:
 *   net_channels_pass; net_channels_event for each event of the TLS engine
 * and at its end:
 *   net_channels_request_next until false
 *
 * Pure: no clock, allocation, logging or system call. Random numbers come from the seed.
 * Threads: the table's. Ownership: the memory is the caller's, and holds keys until net_channels_wipe. */
#ifndef MAROON_NET_CHANNELS_H
#define MAROON_NET_CHANNELS_H

#include "dataplane/net/session.h"
#include "proto/handshake.h"

#define NET_REPLAY_WINDOW_PACKETS 1024
#define NET_REKEY_US UINT64_C(3600000000)
#define NET_REKEY_BYTES (UINT64_C(64) << 30)
#define NET_OLD_KEY_US 10000000 /* how long a replaced key still receives */
#define NET_KEY_LIMIT_US (24 * NET_REKEY_US)
#define NET_KEY_LIMIT_BYTES (UINT64_C(256) << 30)
#define NET_COOKIE_SECRET_US 120000000
#define NET_COOKIES_PER_PASS 32

struct net_channels_config {
    enum security_mode mode; /* not SECURITY_OFF */
    uint8_t seed[32];        /* secret and random, for key numbers and cookies */
    /* For tests; 0: the constants above. */
    uint64_t rekey_us, rekey_bytes, key_limit_us, key_limit_bytes;
};

/* Bytes of memory for the channels of a table with this capacity. */
size_t net_channels_size(uint32_t capacity);

/* Secures a table, before its first packet. `memory` is zeroed and aligned to 64 bytes; only the parts
 * in use are touched. */
void net_channels_init(struct net_sessions *sessions, void *memory,
                       const struct net_channels_config *config);
void net_channels_wipe(struct net_sessions *sessions);

/* Runs the timers and renews the budget for cookies. Constant time while nothing is due. */
void net_channels_pass(struct net_sessions *sessions, uint64_t now_us);

void net_channels_event(struct net_sessions *sessions, const struct handshake_event *event,
                        uint64_t now_us);

/* Takes the next request for the TLS engine. Constant time if there is none. */
bool net_channels_request_next(struct net_sessions *sessions,
                               struct handshake_request *ret_request);

/* Whether the table waits for an event of the TLS engine or a flight of a peer, so that its thread
 * should not sleep for long. */
bool net_channels_busy(const struct net_sessions *sessions);

/* Our identity has changed: replaces every channel by a new handshake, spread over time. Each channel
 * stays in use until it is replaced. */
void net_channels_renew(struct net_sessions *sessions, uint64_t now_us);

/* Asks `check` about the peer of every channel. If the answer is not IDENTITY_ACCEPTED, the channel
 * closes at once, its sessions end, and the peer gets a REFUSED step with that reason. */
void net_channels_recheck(struct net_sessions *sessions, uint64_t now_us,
                          enum identity_refusal (*check)(void *context,
                                                         const struct peer_identity *identity,
                                                         struct net_address address),
                          void *context);

struct net_channel_facts {
    /* The certificate that the peer's session is bound to; NULL: it has no encrypted session. Valid
     * until the next call that changes the table. */
    const struct peer_identity *identity;
    uint8_t suite;   /* enum packet_suite */
    bool securable;  /* its plaintext HELLO says that it has an identity */
    uint8_t refusal; /* enum identity_refusal: why the last handshake with it failed */
    uint64_t
        plaintext_us; /* when its last plaintext packet was accepted; 0: never, or it has a channel since */
};

/* Also allowed on a table that is not secured. */
struct net_channel_facts net_channel_facts(const struct net_sessions *sessions,
                                           const struct net_peer *peer);

struct net_channel_counters {
    uint64_t handshakes, handshakes_failed;
    uint32_t channels, pending;
    /* The last REFUSED step that named one of our handshakes or channels. It is not authenticated. */
    uint64_t refusals_received;
    struct net_address refused_by;
    uint8_t refusal;       /* enum identity_refusal */
    uint32_t silent_nodes; /* a bit for each node that waits for net_channels_take_silent */
};

/* While silent_nodes is not 0: takes a node that did not respond to a handshake in `required` mode. Each
 * node is reported once, and again only after it has had a channel or has moved. */
struct net_address net_channels_take_silent(struct net_sessions *sessions);

/* The pointer is valid for the life of the table. */
const struct net_channel_counters *net_channel_counters(const struct net_sessions *sessions);

#endif
