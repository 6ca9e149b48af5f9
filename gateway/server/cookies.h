/* Decides which requests may use cookies, and finds them (docs/how-to/secure-gateway.md).
 *
 * A browser adds cookies to a request whichever page caused it. server_route therefore clears HEAD_COOKIE unless
 * cookies_are_allowed; read cookies only from there, and send Set-Cookie only if it returns true.
 *
 * A script must not read an HttpOnly cookie, so no body that may reach a browser has a Set-Cookie field.
 *
 * Threads: the loop's; cookies_find and cookies_remove are pure.
 * Ownership: the request owns r->cookies. */
#ifndef MAROON_SERVER_COOKIES_H
#define MAROON_SERVER_COOKIES_H

#include <stdbool.h>
#include <stddef.h>

#include <protobuf-c/protobuf-c.h>

struct buffer;
struct request;

bool cookies_are_allowed(const struct request *r);

/* Returns the value of the first cookie of this name in a Cookie header, or NULL. To find the next one, pass the end of that
 * value as `header`. */
const char *cookies_find(const char *header, const char *name, size_t *ret_length_bytes);

/* Removes the Set-Cookie fields from an encoded message, and appends them to `removed` unless that is NULL. Returns the new
 * length. */
size_t cookies_remove(const ProtobufCMessageDescriptor *type, uint8_t *message, size_t length_bytes,
                      struct buffer *removed);

/* Whether the whole result would be the body of a response that a browser may receive. */
bool cookies_must_be_withheld(const struct request *r);
/* If so, moves the Set-Cookie fields of r->answer to r->cookies. Call it again when r->output changes. */
void cookies_withhold(struct request *r);

#endif
