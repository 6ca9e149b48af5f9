/* Says whose idempotency keys a request uses.
 *
 * An expired cookie leaves a request anonymous, so that its owner can sign in again. If its signature is valid, it still
 * selects its owner's keys, or a retry across the expiry would execute twice. It grants nothing else: nodes give no
 * caller's stored result to an anonymous call.
 *
 * Threads: the loop's. */
#ifndef MAROON_AUTH_KEY_OWNER_H
#define MAROON_AUTH_KEY_OWNER_H

struct request;

/* Returns a caller's id, or "" for the keys that all anonymous clients share. It lives as long as the request. */
const char *auth_key_owner(const struct request *r);

#endif
