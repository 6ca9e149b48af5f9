/* A stand-in for the TLS engine of proto/handshake.h.
 *
 * It keeps the properties of TLS that the session table relies on: the keys depend on fresh random
 * numbers of both sides and on the whole transcript, a changed flight fails the handshake, and the
 * key numbers enter only the key derivation. It does not resist an attacker who knows its format.
 *
 * Pure, and deterministic for a given seed. Threads: one per engine. */
#ifndef MAROON_SIM_STUB_TLS_H
#define MAROON_SIM_STUB_TLS_H

#include "proto/handshake.h"
#include "tests/sim/sim_random.h"

#define STUB_TLS_HANDSHAKES_MAX 128
#define STUB_TLS_FLIGHT_MIN_BYTES 200

struct stub_tls_handshake {
    uint32_t own_key; /* 0: the slot is free */
    uint32_t peer_key, roles;
    uint8_t stage;
    bool server;
    uint64_t started_us;
    uint8_t transcript[16];
};

struct stub_tls {
    struct sim_random random;
    const struct peer_identity *identity;
    uint8_t suite;             /* enum packet_suite */
    uint32_t flight_max_bytes; /* each flight has a random length up to this */
    struct stub_tls_handshake handshakes[STUB_TLS_HANDSHAKES_MAX];
};

/* Returns whether the request causes an event. For DONE, *ret_peer_key is the peer's key number. */
bool stub_tls_handle(struct stub_tls *tls, const struct handshake_request *request, uint64_t now_us,
                     struct handshake_event *ret_event, uint32_t *ret_peer_key);

#endif
