/* Keys with which route actions sign tokens.
 *
 * Threads: one. Errors: printed on stderr. */
#ifndef MAROON_CTL_SIGNING_KEY_H
#define MAROON_CTL_SIGNING_KEY_H

#include <stdbool.h>

struct ctl_options;

/* Makes an ES256 key, and writes its public part to a JSON Web Key Set, after the file's keys if `keeps`.
 * Returns the private key as a JSON Web Key on one line, which the caller frees, or NULL. */
char *ctl_signing_key_make(const char *jwks_path, bool keeps);

/* `key signing JWKS_FILE` */
int ctl_key_signing(const struct ctl_options *options);

#endif
