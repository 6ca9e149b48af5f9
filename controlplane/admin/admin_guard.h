/* admin_guard: authenticates the caller of a secured HTTP port and checks its role.
 *
 *   TLS with a certificate   the certificate's roles; the checks against browsers apply
 *   TLS without one          the token is the role `admin`
 *   plain HTTP               `required`: only routes that are open to it; `permissive` and `off`: the
 *                            rules of admin_access.h, but `permissive` refuses what needs `admin`
 *
 * It knows neither routes nor libmicrohttpd, so another server can use it.
 * Threads: any, but one at a time for each admin_tls. */
#ifndef MAROON_ADMIN_GUARD_H
#define MAROON_ADMIN_GUARD_H

#include <gnutls/abstract.h>

#include "controlplane/admin/admin_access.h"
#include "security/security.h"

#define ADMIN_ROLE_NONE ((enum identity_role)0) /* the route needs no identity */

/* The TLS state of one connection. */
struct admin_tls {
    gnutls_session_t session; /* NULL: plain HTTP */
    struct identity *identity;
    bool server_finished, client_finished; /* their parts of the handshake */
    int socket;
    uint8_t alert; /* with which the client ended the handshake; 0: none */
    char other_cluster[IDENTITY_NAME_BYTES]; /* that the client asked for; "": none */
    bool verified;                           /* the members below are set */
    enum identity_refusal refusal;
    struct peer_identity peer;
    char why[IDENTITY_ERROR_BYTES];
};

/* Configures a new server session, which has its socket, with the current identity. Call admin_tls_detach when the session
 * has ended, also after false. *ret_tls must not move until then. */
bool admin_tls_attach(struct admin_tls *ret_tls, struct security *security,
                      gnutls_session_t session);
void admin_tls_detach(struct admin_tls *tls);

/* A TLS server does not start without a source of certificates. This one has none, and admin_tls_attach
 * replaces it in each session. */
gnutls_certificate_retrieve_function2 admin_tls_no_certificate;

/* Why a client left without sending a request, as far as it told us. It does not use the session. */
const char *admin_tls_failure(const struct admin_tls *tls, char ret_text[IDENTITY_ERROR_BYTES]);

/* Whether a certificate that was accepted has lost its validity since the last check; then tls->why
 * gives the reason. */
bool admin_tls_lapsed(struct admin_tls *tls, struct security *security);

/* What a request needs. */
struct admin_demand {
    enum identity_role role;
    bool change;
    bool open_to_plain; /* also in `required` mode */
};

enum admin_proof {
    ADMIN_PROOF_NONE = 0,
    ADMIN_PROOF_CERTIFICATE,
    ADMIN_PROOF_TOKEN,
    ADMIN_PROOF_REFUSED /* a certificate that is not valid; its name proves nothing */
};

/* Returns 0, or the HTTP status to refuse with and the reason. With a certificate, the caller is
 * tls->peer. `security` is NULL if security is off. */
unsigned admin_guard_refuses(struct security *security, const struct admin_rules *rules,
                             const struct admin_demand *demand, struct admin_tls *tls,
                             const struct admin_caller *headers, enum admin_proof *ret_proof,
                             char ret_why[ADMIN_ACCESS_BYTES]);

#endif
