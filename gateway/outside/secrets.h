/* secrets: every secret that this gateway has put into a request, so that none appears in an error
 * message or a log. A secret that was replaced stays known: a response may still quote it.
 *
 * Threads: one.
 * Ownership: copies, until secrets_end. */
#ifndef MAROON_OUTSIDE_SECRETS_H
#define MAROON_OUTSIDE_SECRETS_H

#include <stdbool.h>
#include <stddef.h>

/* Shorter ones would be found in any text. */
#define SECRETS_LEAST_BYTES 8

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
