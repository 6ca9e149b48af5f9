#include "tests/sim/channels/stub_tls.h"

#include <sodium.h>

#define DIGEST_BYTES 16

enum flight_kind { CLIENT_HELLO = 1, SERVER_FLIGHT, CLIENT_FLIGHT };

/* A flight is this header, padding, and a digest of the transcript up to there. */
struct flight_header {
    uint64_t kind; /* enum flight_kind */
    uint64_t random[2];
    struct peer_identity identity;
};

static_assert(sizeof(struct flight_header) + DIGEST_BYTES <= STUB_TLS_FLIGHT_MIN_BYTES,
              "the shortest flight has room for both");

static void transcript_add(struct stub_tls_handshake *handshake, const uint8_t *bytes,
                           size_t length_bytes) {
    uint8_t digest[DIGEST_BYTES];
    crypto_shorthash_siphashx24(digest, bytes, length_bytes, handshake->transcript);
    memcpy(handshake->transcript, digest, sizeof digest);
}

static uint32_t flight_length(struct stub_tls *tls) {
    uint32_t bytes = sim_random_u32(&tls->random, STUB_TLS_FLIGHT_MIN_BYTES, tls->flight_max_bytes);
    uint32_t boundary = bytes - bytes % WIRE_HANDSHAKE_PIECE_BYTES;
    if (boundary == 0 || sim_random_below(&tls->random, 4) != 0)
        return bytes;
    boundary += sim_random_u32(&tls->random, 0, 1); /* the last piece is full, or has one byte */
    return sim_random_below(&tls->random, 4) == 0 || boundary > tls->flight_max_bytes
               ? tls->flight_max_bytes
               : boundary;
}

static void flight_write(struct stub_tls *tls, struct stub_tls_handshake *handshake,
                         enum flight_kind kind, struct handshake_event *event) {
    /* The server keeps no state before it has checked a cookie, so a ClientHello is one piece. */
    uint32_t bytes = kind == CLIENT_HELLO ? 230 : flight_length(tls);
    uint32_t signed_bytes = bytes - DIGEST_BYTES;
    struct flight_header header;
    memset(&header, 0, sizeof header);
    header.kind = kind;
    header.random[0] = sim_random_next(&tls->random);
    header.random[1] = sim_random_next(&tls->random);
    if (kind != CLIENT_HELLO)
        memcpy(&header.identity, tls->identity, sizeof header.identity);
    for (uint32_t at = 0; at < signed_bytes; at += sizeof(uint64_t)) {
        uint64_t padding = header.random[0] + at;
        memcpy(event->flight + at, &padding, sizeof padding);
    }
    memcpy(event->flight, &header, sizeof header);
    transcript_add(handshake, event->flight, signed_bytes);
    memcpy(event->flight + signed_bytes, handshake->transcript, DIGEST_BYTES);
    event->flight_bytes = (uint16_t)bytes;
}

static enum identity_refusal flight_read(struct stub_tls_handshake *handshake,
                                         enum flight_kind kind,
                                         const struct handshake_request *request,
                                         struct peer_identity *ret_peer) {
    struct flight_header header;
    assert(request->flight_bytes <= WIRE_FLIGHT_MAX_BYTES);
    if (request->flight_bytes < STUB_TLS_FLIGHT_MIN_BYTES)
        return IDENTITY_TLS_FAILED;
    size_t signed_bytes = (size_t)request->flight_bytes - DIGEST_BYTES;
    memcpy(&header, request->flight, sizeof header);
    transcript_add(handshake, request->flight, signed_bytes);
    if (header.kind != kind ||
        memcmp(request->flight + signed_bytes, handshake->transcript, DIGEST_BYTES) != 0)
        return IDENTITY_TLS_FAILED;
    *ret_peer = header.identity;
    return kind == CLIENT_HELLO || header.identity.roles & handshake->roles ? IDENTITY_ACCEPTED
                                                                            : IDENTITY_WRONG_ROLE;
}

static void export_keys(const struct stub_tls_handshake *handshake, struct handshake_event *event) {
    uint32_t context[3] = {handshake->stage,
                           handshake->server ? handshake->peer_key : handshake->own_key,
                           handshake->server ? handshake->own_key : handshake->peer_key};
    uint8_t keys[2 * PACKET_KEY_BYTES];
    crypto_generichash(keys, sizeof keys, (const uint8_t *)context, sizeof context,
                       handshake->transcript, sizeof handshake->transcript);
    memcpy(event->client_key, keys, PACKET_KEY_BYTES);
    memcpy(event->server_key, keys + PACKET_KEY_BYTES, PACKET_KEY_BYTES);
}

static struct stub_tls_handshake *handshake_find(struct stub_tls *tls, uint32_t own_key,
                                                 uint64_t now_us) {
    for (uint32_t i = 0; i < STUB_TLS_HANDSHAKES_MAX; i++) {
        struct stub_tls_handshake *handshake = &tls->handshakes[i];
        if (now_us - handshake->started_us > UINT64_C(2) * HANDSHAKE_TIMEOUT_US)
            handshake->own_key = 0;
        if (handshake->own_key == own_key)
            return handshake;
    }
    return NULL;
}

bool stub_tls_handle(struct stub_tls *tls, const struct handshake_request *request, uint64_t now_us,
                     struct handshake_event *ret_event, uint32_t *ret_peer_key) {
    assert(request->own_key != 0);
    struct stub_tls_handshake *handshake = handshake_find(tls, request->own_key, now_us);
    if (request->kind == HANDSHAKE_START && !handshake)
        handshake = handshake_find(tls, 0, now_us);
    if (!handshake)
        return false;
    if (request->kind == HANDSHAKE_CANCEL) {
        handshake->own_key = 0;
        return false;
    }
    enum identity_refusal refusal = IDENTITY_ACCEPTED;
    memset(ret_event, 0, offsetof(struct handshake_event, flight));
    ret_event->own_key = request->own_key;
    if (request->kind == HANDSHAKE_START) {
        *handshake = (struct stub_tls_handshake){.own_key = request->own_key,
                                                 .peer_key = request->peer_key,
                                                 .roles = request->roles,
                                                 .stage = request->stage,
                                                 .server = request->server,
                                                 .started_us = now_us};
        if (handshake->server)
            refusal = flight_read(handshake, CLIENT_HELLO, request, &ret_event->peer);
        if (refusal == IDENTITY_ACCEPTED) {
            ret_event->kind = HANDSHAKE_FLIGHT;
            flight_write(tls, handshake, handshake->server ? SERVER_FLIGHT : CLIENT_HELLO,
                         ret_event);
            return true;
        }
    } else {
        refusal = flight_read(handshake, handshake->server ? CLIENT_FLIGHT : SERVER_FLIGHT, request,
                              &ret_event->peer);
    }
    ret_event->kind = refusal == IDENTITY_ACCEPTED ? HANDSHAKE_DONE : HANDSHAKE_FAILED;
    ret_event->refusal = (uint8_t)refusal;
    if (refusal == IDENTITY_ACCEPTED) {
        if (!handshake->server) {
            handshake->peer_key = request->peer_key;
            flight_write(tls, handshake, CLIENT_FLIGHT, ret_event);
        }
        ret_event->suite = tls->suite;
        export_keys(handshake, ret_event);
        *ret_peer_key = handshake->peer_key;
    }
    handshake->own_key = 0;
    return true;
}
