/* Certificates for tests, including those that maroonctl would not issue. Every failure fails the test. */
#ifndef MAROON_TEST_CERTIFICATES_H
#define MAROON_TEST_CERTIFICATES_H

#include <gnutls/x509.h>

#include "security/security.h"

struct certificate {
    gnutls_x509_crt_t crt;
    gnutls_x509_privkey_t key;
    const struct certificate *issuer; /* NULL: a root */
};

struct certificate issue_ca(const struct certificate *issuer, const char *name);

/* The certificate is valid from `from_s` until `until_s`, both relative to now. */
struct certificate issue(const struct certificate *issuer, const char *uri, int from_s,
                         int until_s);
void certificate_free(struct certificate *certificate);

/* Writes an identity file that trusts the certificate's root, and `also_trusted` unless that is NULL.
 * Returns the path, which is valid until the next call. */
const char *identity_write(const char *name, const struct certificate *own,
                           const struct certificate *also_trusted);

/* The same, and opens it in `required` mode. Frees `own`. */
struct security *security_of(const char *name, enum identity_role role, struct certificate own,
                             const struct certificate *also_trusted);

/* Creates and removes the directory of the files. Standard error goes into a file there meanwhile. */
void certificates_begin(void);
void certificates_end(void);

/* The number of log lines so far that contain both texts. */
uint32_t logged(const char *first, const char *second);

#endif
