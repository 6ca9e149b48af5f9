/* secrets: decides what is a secret, and masks it (docs/concepts/security.md, "Masked secrets").
 *
 * Only a worker knows its environment, so sdk/typescript/runtime/secrets.ts has the same rule in
 * TypeScript. Both must pass tests/unit/common/secrets.tsv.
 *
 * Threads: any; one for each `struct secrets`.
 * Ownership: a `struct secrets` holds copies, until secrets_end. */
#ifndef MAROON_SECRETS_H
#define MAROON_SECRETS_H

#include <stdbool.h>
#include <stddef.h>

/* Shorter ones would be found in any text. */
#define SECRETS_LEAST_BYTES 8

/* Replaces the value of a secret field. */
#define SECRETS_HIDDEN "(hidden)"

/* Whether a field, header, map key or variable with this name holds a secret. */
bool secrets_is_name(const char *name);
bool secrets_is_name_bytes(const void *name, size_t length_bytes);

/* Overwrites with asterisks what has the form of a credential: the user and password of a URL, the
 * token after "Bearer" or "Basic", and the value in `password=value`.
 * Call it after secrets_hide, which would not find a value that is partly overwritten. */
void secrets_hide_credentials(char *text);

/* Values that are known to be secret. Keep one that was replaced: a response may still quote it. */
struct secrets {
    char **texts; /* the longest first, as one may hold another */
    size_t count;
};

/* false: no memory. */
bool secrets_add(struct secrets *secrets, const char *text);
/* Erases a secret, if it is known. */
void secrets_remove(struct secrets *secrets, const char *text);
void secrets_end(struct secrets *secrets);

/* Overwrites each secret with asterisks. The text may have been cut in the middle of one. */
void secrets_hide(const struct secrets *secrets, char *text);

#endif
