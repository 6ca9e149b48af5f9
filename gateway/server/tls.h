/* The server's certificate, and the TLS settings that HTTP/1.1 and HTTP/2 share.
 *
 * Threads: tls_start, tls_reload and tls_stop: main's; the rest: the loop's.
 * Ownership: a session keeps the certificate with which it started, until tls_detach.
 * Errors: files that cannot be used at the start are an error. Later they are logged, and the old certificate stays. */
#ifndef MAROON_SERVER_TLS_H
#define MAROON_SERVER_TLS_H

#include <gnutls/gnutls.h>
#include <stdbool.h>
#include <stdint.h>

#include "config/config.h"

struct certificate;

/* Loads the certificate, if there is one. `config` must outlive the server. */
bool tls_start(const struct config *config, char ret_error[CONFIG_ERROR_BYTES]);
/* Loads the files again if they have changed; call it regularly. */
void tls_reload(void);
/* After all sessions have ended. */
void tls_stop(void);

bool tls_is_enabled(void);
/* When the certificate expires, in Unix time; 0 without TLS. */
uint64_t tls_expiry_s(void);

/* Configures a new server session. Returns NULL if there is no memory. */
struct certificate *tls_attach(gnutls_session_t session);
/* Accepts NULL. */
void tls_detach(struct certificate *certificate);

#endif
