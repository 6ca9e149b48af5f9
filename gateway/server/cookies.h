/* Decides which requests may use cookies, and finds them (docs/how-to/secure-gateway.md).
 *
 * A browser adds cookies to a request whichever page caused it. server_route therefore clears HEAD_COOKIE unless
 * cookies_are_allowed; read cookies only from there, and send Set-Cookie only if it returns true.
 *
 * Threads: the loop's; cookies_find is pure.
 * Ownership: nothing is allocated. */
#ifndef MAROON_SERVER_COOKIES_H
#define MAROON_SERVER_COOKIES_H

#include <stdbool.h>
#include <stddef.h>

struct request;

bool cookies_are_allowed(const struct request *r);

/* Returns the value of the first cookie of this name in a Cookie header, or NULL. To find the next one, pass the end of that
 * value as `header`. */
const char *cookies_find(const char *header, const char *name, size_t *ret_length_bytes);

#endif
