/* Reads and writes PEM files that hold private keys and certificates.
 *
 * Text between blocks, blocks of other types, CRLF and a UTF-8 byte order mark are ignored.
 * Threads: any; the file functions block.
 * Errors: 0 or an MRN_ERR_ code, with a message that starts with the path. */
#ifndef MAROON_SECURITY_PEM_H
#define MAROON_SECURITY_PEM_H

#include <gnutls/x509.h>

#include "security/identity.h"

#define PEM_FILE_MAX_BYTES 65536
#define PEM_KEYS_MAX 2
#define PEM_CERTIFICATES_MAX 16

/* NUL-terminated text that may hold a key. Start with {0}, and end with pem_text_free, which wipes it. */
struct pem_text {
    char *data;
    size_t bytes;
    bool failed; /* an append failed */
};

struct pem_blocks {
    gnutls_x509_privkey_t keys[PEM_KEYS_MAX];
    gnutls_x509_crt_t certificates[PEM_CERTIFICATES_MAX];
    unsigned key_count, certificate_count;
};

void pem_append(struct pem_text *text, const char *more);
void pem_append_certificate(struct pem_text *text, gnutls_x509_crt_t certificate);
void pem_append_key(struct pem_text *text, gnutls_x509_privkey_t key); /* as PKCS #8 */
void pem_text_free(struct pem_text *text);

/* Reads a regular file. Returns 0 or an errno value. */
int pem_read(const char *path, struct pem_text *ret_text);

/* Replaces the file atomically and durably. A new file gets `mode`; an existing one keeps its mode
 * and owner. */
int pem_write(const char *path, const struct pem_text *text, unsigned mode,
              char ret_error[IDENTITY_ERROR_BYTES]);

/* Adds the text's keys and certificates to `blocks`, which starts as {0} and must be freed even after an
 * error. A block that is cut off, damaged or encrypted is an error. */
int pem_parse(const char *path, const struct pem_text *text, struct pem_blocks *blocks,
              char ret_error[IDENTITY_ERROR_BYTES]);

/* pem_read and pem_parse. */
int pem_load(const char *path, struct pem_blocks *blocks, char ret_error[IDENTITY_ERROR_BYTES]);
void pem_blocks_free(struct pem_blocks *blocks);

/* Writes "PATH: message" without control characters, and returns `code`. `path` may be NULL. */
int pem_fail(int code, char ret_error[IDENTITY_ERROR_BYTES], const char *path, const char *format,
             ...) __attribute__((format(printf, 4, 5)));

/* The error for a result of pem_read. Returns MRN_ERR_IO. */
int pem_fail_to_read(int errno_value, char ret_error[IDENTITY_ERROR_BYTES], const char *path);

#endif
