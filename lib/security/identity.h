/* An identity: a private key, its certificate chain and the trusted CAs, as `identity-file` names them.
 *
 * The path is a PEM file, or a directory with tls.key, tls.crt and ca.crt.
 * Threads: any. An identity does not change after identity_load.
 * Ownership: reference-counted. A TLS session must hold a reference while it uses the credentials. */
#ifndef MAROON_SECURITY_IDENTITY_H
#define MAROON_SECURITY_IDENTITY_H

#include <gnutls/gnutls.h>

#include "proto/wire_security.h"

#define IDENTITY_ERROR_BYTES 512
#define IDENTITY_HOSTS_BYTES 1024
#define IDENTITY_DNS_SUFFIX ".maroon.internal" /* follows the cluster's name in node certificates */

struct identity;

struct identity_facts {
    char cluster[IDENTITY_NAME_BYTES];
    struct peer_identity own; /* ca_id is 0 if the file does not trust its own certificate */
    uint64_t ca_ids
        [WIRE_TRUSTED_CAS_MAX]; /* in file order, then zeros; the first 8 bytes of SHA-256 of the CA's public key */
    uint32_t chain_bytes;  /* of the DER certificates that a handshake sends */
    uint32_t flight_bytes; /* upper bound for a flight with that chain, if it lists no CAs */
    int64_t starts_s;      /* Unix time from which the whole chain is valid */
    int64_t renew_s;       /* Unix time from which a certificate of the chain is about to expire */
    bool has_node_name;    /* CLUSTER.maroon.internal */
    char hosts[IDENTITY_HOSTS_BYTES]; /* other DNS names and addresses, separated by commas */
    /* NUL-terminated PEM, for libraries that load it themselves. */
    const char *key_pem, *chain_pem, *ca_pem;
};

/* Checks that the key matches the certificate, that the certificate has a maroon:// name, and that there
 * is a CA. An expired certificate loads, so that the peer can name the reason. Returns 0, MRN_ERR_IO,
 * MRN_ERR_INVALID or MRN_ERR_NO_MEMORY; the message names the path and the fix. */
int identity_load(const char *path, struct identity **ret_identity,
                  char ret_error[IDENTITY_ERROR_BYTES]);

struct identity *identity_retain(struct identity *identity);
void identity_release(struct identity *identity); /* NULL is allowed */

const struct identity_facts *identity_facts(const struct identity *identity);

/* The key, the chain and the CAs. They stay the identity's. */
gnutls_certificate_credentials_t identity_credentials(const struct identity *identity);

/* Verifies the chain that the peer of a TLS session sent against this identity's CAs, whatever
 * credentials the session has: signatures, validity now, cluster, and that it lists one of `roles`
 * (0: any). Revocation is not checked; security_verify does both. *ret_peer holds what could be read
 * even if the peer is refused, and then the message describes the certificate and what was expected. */
enum identity_refusal identity_verify(const struct identity *identity, gnutls_session_t session,
                                      uint32_t roles, struct peer_identity *ret_peer,
                                      char ret_error[IDENTITY_ERROR_BYTES]);

/* The same for DER certificates, of which the peer's own is the first. */
enum identity_refusal identity_verify_chain(const struct identity *identity,
                                            const gnutls_datum_t *chain, unsigned count,
                                            uint32_t roles, struct peer_identity *ret_peer,
                                            char ret_error[IDENTITY_ERROR_BYTES]);

#endif
