/* secrets: every secret that this gateway has put into a request, so that none leaves it towards the
 * nodes, whatever a service answers. A secret that was replaced stays known: an answer may still hold it.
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

/* Writes stars over each secret in `bytes`. Their length stays, so also messages in protobuf stay
 * whole. */
void secrets_hide(const struct secrets *secrets, void *bytes, size_t length_bytes);
/* The same in a text that may have been cut: it can end in the midst of a secret. */
void secrets_hide_cut(const struct secrets *secrets, char *text);

#endif
