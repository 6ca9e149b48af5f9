/* The messages between a session table, which moves TLS flights over UDP, and the TLS engine, which
 * reads and writes them (security/handshaker.h, or a stub in the simulator).
 *
 *   client: START            -> FLIGHT (the ClientHello)
 *           CONTINUE(flight) -> DONE (keys, and its last flight) or FAILED
 *   server: START(flight)    -> FLIGHT or FAILED
 *           CONTINUE(flight) -> DONE (keys) or FAILED
 *
 * The table gives each flight to the engine once and whole, and resends from its own copy. The engine
 * forgets a handshake after DONE, FAILED or CANCEL, and after twice HANDSHAKE_TIMEOUT_US. Either side
 * ignores a message for a handshake that it does not know, and bears the loss of any message.
 * Ownership: messages are copied; whoever has used keys wipes its copy. */
#ifndef MAROON_HANDSHAKE_H
#define MAROON_HANDSHAKE_H

#include "proto/packet_cipher.h"
#include "proto/wire_security.h"

#define HANDSHAKE_TIMEOUT_US 5000000
#define HANDSHAKES_PENDING_MAX 64 /* per table, as a server */
#define HANDSHAKES_PER_ADDRESS_MAX 8

enum handshake_request_kind { HANDSHAKE_START = 1, HANDSHAKE_CONTINUE, HANDSHAKE_CANCEL };

struct handshake_request {
    uint8_t kind;  /* enum handshake_request_kind */
    bool server;   /* our side */
    uint8_t stage; /* enum wire_stage of the server's port */
    /* The number that we receive on, which also names the handshake; and the peer's number, which a
     * client knows only in CONTINUE. */
    uint32_t own_key, peer_key;
    uint32_t roles; /* the peer's certificate must list one of these: enum identity_role */
    uint32_t ipv4;  /* the peer's address, for the log */
    uint16_t port;
    uint16_t flight_bytes;
    uint8_t flight[WIRE_FLIGHT_MAX_BYTES];
};

enum handshake_event_kind { HANDSHAKE_FLIGHT = 1, HANDSHAKE_DONE, HANDSHAKE_FAILED };

struct handshake_event {
    uint8_t kind;    /* enum handshake_event_kind */
    uint8_t refusal; /* FAILED: enum identity_refusal. The engine has logged it */
    uint8_t suite;   /* DONE: enum packet_suite */
    uint32_t own_key;
    uint8_t client_key[PACKET_KEY_BYTES],
        server_key[PACKET_KEY_BYTES]; /* DONE: each side sends with its own */
    struct peer_identity peer;        /* DONE */
    uint16_t flight_bytes;
    uint8_t flight[WIRE_FLIGHT_MAX_BYTES];
};

#endif
