/* One TLS 1.3 handshake over flights in memory, for handshaker.c (protocol.md §11).
 *
 * Threads: one per handshake. */
#ifndef MAROON_SECURITY_HANDSHAKER_TLS_H
#define MAROON_SECURITY_HANDSHAKER_TLS_H

#include "proto/handshake.h"
#include "security/security.h"

#define HANDSHAKER_ALPN "maroon/1"
#define HANDSHAKER_EXPORTER_LABEL "EXPORTER-maroon-packets"

struct handshaker_tls;

/* Uses the current identity until it is closed. `start` is the START request. NULL on failure. */
struct handshaker_tls *handshaker_tls_open(struct security *security, bool aes,
                                           const struct handshake_request *start);
void handshaker_tls_close(struct handshaker_tls *tls); /* NULL is allowed */

/* Takes the START request, and after a FLIGHT event the CONTINUE request. With a FAILED event, `peer`
 * holds what could be read of the certificate, and `ret_why` explains the refusal. */
void handshaker_tls_step(struct handshaker_tls *tls, const struct handshake_request *request,
                         struct handshake_event *ret_event, char ret_why[IDENTITY_ERROR_BYTES]);

#endif
