#include "security/handshaker_tls.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PRIORITY(ciphers)                                                         \
    "NORMAL:-VERS-ALL:+VERS-TLS1.3:-GROUP-ALL:+GROUP-X25519:-CIPHER-ALL:" ciphers \
    "+CHACHA20-POLY1305:%NO_TICKETS:%DISABLE_TLS13_COMPAT_MODE"

struct handshaker_tls {
    gnutls_session_t session;
    struct security *security;
    struct identity *identity;
    bool server;
    uint8_t stage;
    uint32_t roles, own_key, peer_key;
    bool verified; /* the peer has signed the handshake, and its certificate is accepted */
    enum identity_refusal refusal;
    struct peer_identity peer;
    /* Valid during a step. */
    const uint8_t *input;
    size_t input_bytes;
    struct handshake_event *event;
    bool flight_too_long;
    char *why;
};

static ssize_t pull(gnutls_transport_ptr_t context, void *bytes, size_t room_bytes) {
    struct handshaker_tls *tls = context;
    size_t length = tls->input_bytes < room_bytes ? tls->input_bytes : room_bytes;
    if (!length) {
        gnutls_transport_set_errno(tls->session, EAGAIN);
        return -1;
    }
    memcpy(bytes, tls->input, length);
    tls->input += length;
    tls->input_bytes -= length;
    return (ssize_t)length;
}

static int pull_timeout(gnutls_transport_ptr_t context, unsigned timeout_ms) {
    (void)timeout_ms;
    return ((const struct handshaker_tls *)context)->input_bytes != 0;
}

static ssize_t push(gnutls_transport_ptr_t context, const void *bytes, size_t length) {
    struct handshaker_tls *tls = context;
    struct handshake_event *event = tls->event;
    if (length > sizeof event->flight - event->flight_bytes) {
        tls->flight_too_long = true;
        gnutls_transport_set_errno(tls->session, EIO);
        return -1;
    }
    memcpy(event->flight + event->flight_bytes, bytes, length);
    event->flight_bytes = (uint16_t)(event->flight_bytes + length);
    return (ssize_t)length;
}

/* GnuTLS calls this after the peer's CertificateVerify, so a client refuses before it sends its own
 * certificate. */
static int verify(gnutls_session_t session) {
    struct handshaker_tls *tls = gnutls_session_get_ptr(session);
    tls->refusal = security_verify(tls->security, session, tls->roles, &tls->peer, tls->why);
    tls->verified = tls->refusal == IDENTITY_ACCEPTED;
    return tls->verified ? 0 : GNUTLS_E_CERTIFICATE_ERROR;
}

static bool configure(struct handshaker_tls *tls, bool aes) {
    gnutls_session_t session = tls->session;
    unsigned char name[] = HANDSHAKER_ALPN;
    gnutls_datum_t alpn = {name, sizeof name - 1};
    gnutls_session_set_ptr(session, tls);
    gnutls_transport_set_ptr(session, tls);
    gnutls_transport_set_pull_function(session, pull);
    gnutls_transport_set_pull_timeout_function(session, pull_timeout);
    gnutls_transport_set_push_function(session, push);
    gnutls_session_set_verify_function(session, verify);
    gnutls_handshake_set_timeout(session, 0); /* the session table has the timers */
    gnutls_handshake_set_max_packet_length(session, 2 * (size_t)WIRE_FLIGHT_MAX_BYTES);
    if (tls->server) {
        gnutls_certificate_server_set_request(session, GNUTLS_CERT_REQUIRE);
        gnutls_certificate_send_x509_rdn_sequence(session, 1); /* 1: do not list our CAs */
    }
    return gnutls_priority_set_direct(session, aes ? PRIORITY("+AES-256-GCM:") : PRIORITY(""),
                                      NULL) == 0 &&
           gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE,
                                  identity_credentials(tls->identity)) == 0 &&
           gnutls_alpn_set_protocols(session, &alpn, 1, GNUTLS_ALPN_MANDATORY) == 0;
}

struct handshaker_tls *handshaker_tls_open(struct security *security, bool aes,
                                           const struct handshake_request *start) {
    struct handshaker_tls *tls = malloc(sizeof *tls);
    if (!tls)
        return NULL;
    *tls = (struct handshaker_tls){.security = security,
                                   .identity = security_identity(security),
                                   .server = start->server,
                                   .stage = start->stage,
                                   .roles = start->roles,
                                   .own_key = start->own_key,
                                   .peer_key = start->peer_key};
    /* A client sends its certificate whatever CAs the server names, so that the server can log it. */
    unsigned side = start->server ? GNUTLS_SERVER : GNUTLS_CLIENT | GNUTLS_FORCE_CLIENT_CERT;
    if (gnutls_init(&tls->session, side | GNUTLS_NONBLOCK | GNUTLS_NO_TICKETS) != 0)
        tls->session = NULL;
    if (tls->session && tls->identity && configure(tls, aes))
        return tls;
    handshaker_tls_close(tls);
    return NULL;
}

void handshaker_tls_close(struct handshaker_tls *tls) {
    if (!tls)
        return;
    if (tls->session)
        gnutls_deinit(tls->session);
    identity_release(tls->identity);
    free(tls);
}

static void put_little_endian(uint8_t *bytes, uint32_t value) {
    for (uint32_t i = 0; i < sizeof value; i++)
        bytes[i] = (uint8_t)(value >> 8 * i);
}

static bool export_keys(const struct handshaker_tls *tls, struct handshake_event *event) {
    assert(tls->verified); /* only an authenticated peer shares our packet keys */
    uint8_t context[9] = {tls->stage}, keys[2 * PACKET_KEY_BYTES];
    put_little_endian(context + 1, tls->server ? tls->peer_key : tls->own_key);
    put_little_endian(context + 5, tls->server ? tls->own_key : tls->peer_key);
    if (gnutls_prf_rfc5705(tls->session, sizeof HANDSHAKER_EXPORTER_LABEL - 1,
                           HANDSHAKER_EXPORTER_LABEL, sizeof context, (const char *)context,
                           sizeof keys, (char *)keys) != 0)
        return false;
    memcpy(event->client_key, keys, PACKET_KEY_BYTES);
    memcpy(event->server_key, keys + PACKET_KEY_BYTES, PACKET_KEY_BYTES);
    explicit_bzero(keys, sizeof keys);
    return true;
}

/* GNUTLS_ALPN_MANDATORY lets a peer pass that sends no ALPN at all. */
static bool agreed_on_protocol(const struct handshaker_tls *tls) {
    gnutls_datum_t name;
    return gnutls_alpn_get_selected_protocol(tls->session, &name) == 0 &&
           name.size == sizeof HANDSHAKER_ALPN - 1 &&
           memcmp(name.data, HANDSHAKER_ALPN, name.size) == 0;
}

/* Checks a handshake that GnuTLS has completed. Returns NULL and fills the event, or the problem. */
static const char *finish(const struct handshaker_tls *tls, struct handshake_event *event) {
    gnutls_cipher_algorithm_t cipher = gnutls_cipher_get(tls->session);
    if (!tls->verified)
        return "the peer was not authenticated";
    if (!agreed_on_protocol(tls))
        return "the peer does not offer the protocol " HANDSHAKER_ALPN;
    if (cipher != GNUTLS_CIPHER_AES_256_GCM && cipher != GNUTLS_CIPHER_CHACHA20_POLY1305)
        return "the cipher is not supported";
    if (!export_keys(tls, event))
        return "GnuTLS cannot export the keys";
    event->kind = HANDSHAKE_DONE;
    event->suite =
        cipher == GNUTLS_CIPHER_AES_256_GCM ? PACKET_AES_256_GCM : PACKET_CHACHA20_POLY1305;
    return NULL;
}

/* Returns NULL and sets the event's kind, or the problem. */
static const char *advance(struct handshaker_tls *tls, bool first) {
    int result = gnutls_handshake(tls->session);
    if (result == GNUTLS_E_CERTIFICATE_REQUIRED || result == GNUTLS_E_NO_CERTIFICATE_FOUND)
        tls->refusal = IDENTITY_NO_CERTIFICATE;
    if (tls->flight_too_long)
        return "this process's certificate chain is too long for a handshake";
    if (result != 0 && result != GNUTLS_E_AGAIN)
        return gnutls_strerror(result);
    if (tls->input_bytes)
        return "the peer's flight has trailing bytes";
    if (result == 0)
        return finish(tls, tls->event);
    if (!first || !tls->event->flight_bytes)
        return "the peer's flight is incomplete";
    if (tls->server && !agreed_on_protocol(tls))
        return "the peer does not offer the protocol " HANDSHAKER_ALPN;
    tls->event->kind = HANDSHAKE_FLIGHT;
    return NULL;
}

void handshaker_tls_step(struct handshaker_tls *tls, const struct handshake_request *request,
                         struct handshake_event *ret_event, char ret_why[IDENTITY_ERROR_BYTES]) {
    bool first = request->kind == HANDSHAKE_START;
    *ret_event = (struct handshake_event){.kind = HANDSHAKE_FAILED, .own_key = tls->own_key};
    ret_why[0] = '\0';
    if (!first && !tls->server)
        tls->peer_key = request->peer_key;
    tls->input = request->flight;
    tls->input_bytes = request->flight_bytes <= sizeof request->flight ? request->flight_bytes : 0;
    tls->event = ret_event;
    tls->why = ret_why;
    const char *problem = advance(tls, first);
    ret_event->peer = tls->peer;
    assert((problem != NULL) == (ret_event->kind == HANDSHAKE_FAILED));
    if (!problem)
        return;
    ret_event->flight_bytes = 0;
    ret_event->refusal =
        (uint8_t)(tls->refusal != IDENTITY_ACCEPTED ? tls->refusal : IDENTITY_TLS_FAILED);
    if (ret_event->refusal == IDENTITY_TLS_FAILED || !ret_why[0])
        snprintf(ret_why, IDENTITY_ERROR_BYTES, "%s", problem);
}
