/* Log lines about refused handshakes and closed channels, each with its fix. A line is written at most
 * once in REFUSAL_LOG_QUIET_US for each kind, reason and IP address.
 *
 * Threads: one per struct refusal_log, which starts zeroed. Not for dataplane threads. */
#ifndef MAROON_SECURITY_REFUSAL_LOG_H
#define MAROON_SECURITY_REFUSAL_LOG_H

#include "proto/peer_identity.h"

#define REFUSAL_LOG_QUIET_US UINT64_C(60000000)
#define REFUSAL_LOG_RECENT_COUNT 64

struct security;

enum refusal_kind {
    REFUSAL_OF_PEER = 1, /* we refused the peer's handshake */
    REFUSAL_BY_PEER,     /* the peer sent a REFUSED step */
    REFUSAL_OF_CHANNEL,  /* we closed a channel, because its certificate is no longer accepted */
    REFUSAL_SILENCE      /* a node did not respond to our handshake */
};

struct refusal_notice {
    uint8_t kind;    /* enum refusal_kind */
    uint8_t refusal; /* enum identity_refusal; from a peer, any value */
    uint16_t port;
    uint32_t ipv4;
    struct peer_identity peer; /* as far as it is known */
};

struct refusal_log {
    struct refusal_notice recent[REFUSAL_LOG_RECENT_COUNT];
    uint64_t logged_us[REFUSAL_LOG_RECENT_COUNT];
};

/* `why`: the details of a REFUSAL_OF_PEER. Returns whether the line was due. */
bool refusal_log_write(struct refusal_log *log, struct security *security,
                       const struct refusal_notice *notice, const char *why, uint64_t now_us);

#endif
