/* What one X.509 certificate says, and the path from a certificate to a trusted CA.
 *
 * Threads: any; nothing here changes a certificate. Ownership: certificates stay the caller's. */
#ifndef MAROON_SECURITY_CERTIFICATE_H
#define MAROON_SECURITY_CERTIFICATE_H

#include <gnutls/x509.h>

#include "security/identity.h"

#define CERTIFICATE_URI_PREFIX "maroon://"
#define CERTIFICATE_PATH_MAX 8
#define CERTIFICATE_TIME_BYTES 32
#define CERTIFICATE_TEXT_BYTES 128

struct certificate_list {
    gnutls_x509_crt_t const *items;
    unsigned count;
};

struct certificate_path {
    gnutls_x509_crt_t items[CERTIFICATE_PATH_MAX]; /* the leaf, and then each one's issuer */
    unsigned count;
    gnutls_x509_crt_t ca; /* the trusted CA that signed the last item; NULL: none */
    unsigned status;      /* if a trusted CA has the issuer's name: gnutls_certificate_status_t */
    int64_t starts_s, expires_s; /* the time in which the items and the CA are all valid */
    /* When the first of them has less than 30 days, and less than a quarter of its lifetime, left. */
    int64_t renew_s;
};

/* Follows the issuers of chain.items[0] through the rest of `chain`, which may be in any order and hold
 * unrelated certificates, until one of `cas` verifies the path. It does not compare times with now. */
void certificate_find_path(struct certificate_list chain, struct certificate_list cas,
                           struct certificate_path *ret_path);

/* Reads the name, roles, serial and cluster, and checks that the certificate is fit to be an identity.
 * Returns NULL, or a sentence that says what is wrong. What could not be read is empty. */
const char *certificate_read_identity(gnutls_x509_crt_t certificate, struct peer_identity *ret_peer,
                                      char ret_cluster[IDENTITY_NAME_BYTES]);

/* Whether a TLS client would accept the certificate as CLUSTER.maroon.internal. */
bool certificate_has_node_name(gnutls_x509_crt_t certificate, const char *cluster);

/* Its other DNS names and IP addresses, separated by commas. Those that do not fit are left out. */
void certificate_hosts(gnutls_x509_crt_t certificate, char ret_hosts[IDENTITY_HOSTS_BYTES]);

bool certificate_cluster_is_valid(const char *cluster); /* as the key `cluster` */
bool certificate_is_ca(gnutls_x509_crt_t certificate);
bool certificate_is_self_signed(gnutls_x509_crt_t certificate);
bool certificate_has_key(gnutls_x509_crt_t certificate, gnutls_x509_privkey_t key);

/* The first 8 bytes of SHA-256 of the DER public key, big-endian. 0 without memory. */
uint64_t certificate_key_id(gnutls_x509_crt_t certificate);

int64_t certificate_expires_s(gnutls_x509_crt_t certificate); /* or IDENTITY_NEVER_EXPIRES */
/* The length of its private key usage period (see issuer_lifetime_s); 0 if it has none. */
int64_t certificate_recorded_lifetime_s(gnutls_x509_crt_t certificate);

/* These return ret_text, which holds no control characters. */
const char *certificate_subject(gnutls_x509_crt_t certificate,
                                char ret_text[CERTIFICATE_TEXT_BYTES]);
const char *certificate_issuer(gnutls_x509_crt_t certificate,
                               char ret_text[CERTIFICATE_TEXT_BYTES]);

/* "2027-03-01T12:00:00Z", or "never". */
const char *certificate_format_time(int64_t time_s, char ret_text[CERTIFICATE_TIME_BYTES]);

#endif
