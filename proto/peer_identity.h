/* What a certificate says about its holder, and why a certificate is refused.
 *
 * The certificate's URI name is maroon://CLUSTER/ROLES/NAME, where ROLES is a comma-separated list.
 * Threads: any; all functions are pure. */
#ifndef MAROON_PEER_IDENTITY_H
#define MAROON_PEER_IDENTITY_H

#include <stdbool.h>
#include <stdint.h>

#define IDENTITY_NAME_BYTES 64   /* 1 to 63 of [a-z0-9._-], starting with [a-z0-9], and a NUL */
#define IDENTITY_SERIAL_BYTES 41 /* up to 20 bytes in hexadecimal, and a NUL */
#define IDENTITY_ROLES_TEXT_BYTES 64
#define IDENTITY_NEVER_EXPIRES INT64_MAX

enum security_mode { SECURITY_OFF = 0, SECURITY_PERMISSIVE, SECURITY_REQUIRED };

enum identity_role {
    IDENTITY_ROLE_READ = 1,
    IDENTITY_ROLE_DATA = 2,
    IDENTITY_ROLE_OPERATE = 4,
    IDENTITY_ROLE_DEPLOY = 8,
    IDENTITY_ROLE_ADMIN = 16,
    IDENTITY_ROLE_NODE = 32,
    IDENTITY_ROLE_GATEWAY = 64
};

struct peer_identity {
    char name[IDENTITY_NAME_BYTES];
    char serial[IDENTITY_SERIAL_BYTES];
    uint32_t roles;    /* enum identity_role, as the certificate lists them */
    uint64_t ca_id;    /* of the trusted CA that its chain ends in: identity_ca_id */
    int64_t expires_s; /* Unix time at which the first certificate of the chain expires */
};

/* A REFUSED step carries these values, so they never change. */
enum identity_refusal {
    IDENTITY_ACCEPTED = 0,
    IDENTITY_NO_CERTIFICATE = 1,
    IDENTITY_WRONG_CA = 2,
    IDENTITY_WRONG_CLUSTER = 3,
    IDENTITY_WRONG_ROLE = 4,
    IDENTITY_EXPIRED = 5,
    IDENTITY_NOT_YET_VALID = 6,
    IDENTITY_REVOKED = 7,
    IDENTITY_MALFORMED = 8,  /* no valid maroon:// name, or a certificate unfit for TLS */
    IDENTITY_TLS_FAILED = 9, /* any other failure of the handshake */
    IDENTITY_REFUSAL_COUNT
};

/* For logs and labels: "wrong_ca". Any value is allowed; an unknown one gives "unknown". */
const char *identity_refusal_name(uint32_t refusal);

/* "off", "permissive" or "required". */
const char *security_mode_name(enum security_mode mode);

bool identity_name_is_valid(const char *name);

/* Parses "read,deploy". Returns 0 if the list is empty or names an unknown role. */
uint32_t identity_roles_parse(const char *text);
void identity_roles_format(uint32_t roles, char ret_text[IDENTITY_ROLES_TEXT_BYTES]);

/* Whether `roles` allow what needs one admin-port role: `admin` includes data, operate and deploy,
 * `node` includes data, and all of these include read. */
bool identity_roles_allow(uint32_t roles, enum identity_role needed);

#endif
