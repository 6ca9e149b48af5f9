/* The frames of secured clusters (protocol.md §11). wire_frame_next checks their lengths and values.
 *
 * A node's list of revoked names only grows, and its order holds for the life of the process. A gateway
 * keeps the union of all lists, and adds names at once, even if earlier ones are missing. TRUST
 * acknowledges the start of a list by a position, or by the size and digest of the gateway's set. The
 * digest does not depend on order, so a restarted node sends no names that the gateway already has.
 *
 * Threads: any. */
#ifndef MAROON_WIRE_SECURITY_H
#define MAROON_WIRE_SECURITY_H

#include "proto/peer_identity.h"
#include "proto/wire.h"

#define WIRE_HELLO_SECURABLE 2    /* flag of a plaintext HELLO: the sender has an identity */
#define WIRE_REVOKED_WANT_REPLY 1 /* flag of REVOKED: the gateway responds with TRUST */
#define WIRE_PONG_RUNNING 1 /* flag of a PONG of session 0: a secured node is past its start */

#define WIRE_COOKIE_BYTES 16
#define WIRE_HANDSHAKE_PIECE_BYTES 1100
#define WIRE_HANDSHAKE_PIECES_MAX 4
#define WIRE_FLIGHT_MAX_BYTES 4400
#define WIRE_TRUSTED_CAS_MAX 4
#define WIRE_REVOKED_NAMES_MAX_BYTES 1100

enum wire_handshake_step {
    WIRE_STEP_CLIENT_HELLO = 1,
    WIRE_STEP_COOKIE = 2,
    WIRE_STEP_SERVER_FLIGHT = 3,
    WIRE_STEP_CLIENT_FLIGHT = 4,
    WIRE_STEP_REFUSED = 5,
    WIRE_STEP_INVITE = 6
};

#pragma pack(push, 1)

/* HANDSHAKE, in a plaintext packet of session 0. TLS bytes follow in the steps that have a flight;
 * every piece but the last is WIRE_HANDSHAKE_PIECE_BYTES long. */
struct wire_handshake {
    uint8_t step;                    /* enum wire_handshake_step */
    uint8_t piece;                   /* from 0 */
    uint8_t pieces;                  /* 1 in a step without a flight */
    uint8_t reason;                  /* REFUSED: enum identity_refusal */
    uint32_t client_key, server_key; /* the number of the key that each side receives on */
    uint8_t cookie[WIRE_COOKIE_BYTES];
};

/* TRUST, encrypted only: a gateway reports what it has loaded. */
struct wire_trust {
    uint64_t ca_ids[WIRE_TRUSTED_CAS_MAX]; /* the CAs that it trusts, then zeros */
    uint64_t node_ca_id;     /* the CA of the node's certificate, on the gateway's channel to it */
    uint64_t node_token;     /* the process token of the node whose list revoked_next counts in */
    uint64_t revoked_digest; /* revocations_digest of all its revoked names, from any node */
    uint32_t revoked_count;  /* their number */
    uint32_t revoked_next;   /* the first name of the node's list that it has not received */
    uint32_t sequence;       /* increases with every TRUST that the gateway sends */
    uint8_t mode;            /* enum security_mode */
    uint8_t reserved[3];
};

/* REVOKED, encrypted only: a part of the node's list. NUL-terminated names follow. */
struct wire_revoked {
    uint32_t first, total;
    uint32_t acknowledged; /* the node knows that the gateway has the names before this one */
};

#pragma pack(pop)

WIRE_SIZE(wire_handshake, 28);
WIRE_SIZE(wire_trust, 72);
WIRE_SIZE(wire_revoked, 12);

#endif
