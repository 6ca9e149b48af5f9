/* A cluster's certificate authority: it issues identities, and rotates to a new CA in three steps.
 *
 * An issued file holds the certificate, the trusted CAs from old to new, and the key, in this order. TLS
 * libraries expect the certificate first, and with the key last a truncated file never loads.
 * Threads: one at a time for each issuer.
 * Errors: 0 or an MRN_ERR_ code, with a message. */
#ifndef MAROON_SECURITY_ISSUER_H
#define MAROON_SECURITY_ISSUER_H

#include "security/identity.h"

#define ISSUER_HOSTS_MAX 16

struct issuer;

enum issuer_stage {
    ISSUER_STABLE,   /* one CA */
    ISSUER_TRUSTING, /* the old CA signs, and the new one is trusted too */
    ISSUER_SWITCHED  /* the new CA signs, and the old one is trusted too */
};

struct issuer_request {
    const char *name;
    uint32_t roles;      /* enum identity_role */
    const char *hosts;   /* DNS names and IP addresses, separated by commas; may be NULL */
    const char *cluster; /* NULL: the issuer's */
    int64_t starts_s;    /* Unix time */
    int64_t expires_s;   /* Unix time; 0 or IDENTITY_NEVER_EXPIRES: never */
    int64_t lifetime_s;  /* recorded for issuer_lifetime_s, if not 0; needs expires_s */
};

/* A new CA, in memory. */
int issuer_create(const char *cluster, struct issuer **ret_issuer,
                  char ret_error[IDENTITY_ERROR_BYTES]);
void issuer_destroy(struct issuer *issuer); /* NULL is allowed */

/* The whole state is one file, ca.key, so a step of a rotation is atomic. */
int issuer_load(const char *path, struct issuer **ret_issuer, char ret_error[IDENTITY_ERROR_BYTES]);
int issuer_save(const struct issuer *issuer, const char *path,
                char ret_error[IDENTITY_ERROR_BYTES]);

/* Writes the trusted CAs without their keys. */
int issuer_save_cas(const struct issuer *issuer, const char *path,
                    char ret_error[IDENTITY_ERROR_BYTES]);

/* Writes an identity with a new P-256 key, and atomically replaces any file at `path`. A request that is
 * not allowed returns MRN_ERR_INVALID. */
int issuer_issue(const struct issuer *issuer, const struct issuer_request *request,
                 const char *path, char ret_error[IDENTITY_ERROR_BYTES]);

/* The `lifetime_s` with which the identity was first issued; 0 if it records none. Its validity does not
 * show that, because it starts in 1970. */
int64_t issuer_lifetime_s(const struct identity *identity);

const char *issuer_cluster(const struct issuer *issuer);
enum issuer_stage issuer_stage(const struct issuer *issuer);

/* Moves to the next stage, in memory; after ISSUER_SWITCHED comes ISSUER_STABLE. */
int issuer_advance(struct issuer *issuer, char ret_error[IDENTITY_ERROR_BYTES]);

/* Whether one of the issuer's CAs signed the identity. */
bool issuer_has_signed(const struct issuer *issuer, const struct identity *identity);

/* Whether the CA that signs now did. */
bool issuer_is_signer(const struct issuer *issuer, const struct identity *identity);

/* Whether the identity has the signer and the trusted CAs of the issuer's stage. */
bool issuer_is_current(const struct issuer *issuer, const struct identity *identity);

/* Writes the identity as the stage requires. If the signer changes, it gets a new key and keeps its name,
 * roles, hosts and validity. */
int issuer_update(const struct issuer *issuer, const struct identity *identity, const char *path,
                  char ret_error[IDENTITY_ERROR_BYTES]);

#endif
