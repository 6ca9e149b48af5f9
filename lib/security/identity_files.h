/* The two halves of identity_load, for the reloading thread, which parses only what has changed.
 *
 * Threads: any; reading blocks. */
#ifndef MAROON_SECURITY_IDENTITY_FILES_H
#define MAROON_SECURITY_IDENTITY_FILES_H

#include <limits.h>

#include "security/pem.h"

#define IDENTITY_DIGEST_BYTES 32

struct identity_files {
    struct identity_file {
        char path[PATH_MAX];
        struct pem_text text;
        int error; /* errno value */
    } file[3];     /* the PEM file; or tls.key, tls.crt and ca.crt */
    unsigned count;
    uint8_t digest[IDENTITY_DIGEST_BYTES]; /* of the contents and errors */
};

/* Never fails: identity_parse reports what could not be read. */
void identity_files_read(const char *path, struct identity_files *ret_files);
void identity_files_free(struct identity_files *files);

/* Returns as identity_load does. */
int identity_parse(const struct identity_files *files, struct identity **ret_identity,
                   char ret_error[IDENTITY_ERROR_BYTES]);

#endif
