/* Gets access tokens by the OAuth2 client credentials grant (RFC 6749, section 4.4).
 *
 * A `struct oauth` belongs to one service, and has at most one token request in flight. It requests a
 * token only when a call needs one. Shortly before a token expires, calls keep using it while the next
 * one is requested.
 *
 * Threads: the loop's.
 * Ownership: settings are copied. A waiter is the caller's, and must be canceled before it is freed. */
#ifndef MAROON_OUTSIDE_OAUTH_H
#define MAROON_OUTSIDE_OAUTH_H

#include "common/http/http_client.h"
#include "gateway/outside/outcome.h"
#include "gateway/outside/services.h"

#define OAUTH_TOKEN_MAX_BYTES 16384
#define OAUTH_TOKENS_MASKED 8 /* the most recent ones of each service */

struct oauth;

/* All zeros: it is not waiting. */
struct oauth_waiter {
    struct oauth_waiter *next, **link;
    /* `failure` is NULL if oauth_token is worth calling again. Its message is not masked yet. */
    void (*done)(void *context, const struct outcome_verdict *failure);
    void *context;
};

/* Returns NULL if there is no memory. Adds the encoded forms of the client secret to `secrets`. */
struct oauth *oauth_open(struct loop *loop, struct http_client *http,
                         const struct services_entry *service, struct secrets *secrets);

/* Hands over to the `struct oauth` that replaces this one after a reload, if any, and frees it. The
 * successor masks the old tokens, and keeps the current one if the credentials are the same. Waiters
 * are called back at once, so the new settings must be in effect. NULL does nothing. */
void oauth_close(struct oauth *oauth, struct oauth *successor);

/* Returns a token, valid until the loop runs again. If there is none, returns NULL and calls the waiter
 * back later. */
const char *oauth_token(struct oauth *oauth, struct oauth_waiter *waiter);
void oauth_cancel(struct oauth_waiter *waiter);

/* The service answered 401 to this token. Does nothing if a newer one has replaced it. */
void oauth_reject(struct oauth *oauth, const char *token);

/* Returns the recent tokens, for masking. */
const struct secrets *oauth_secrets(const struct oauth *oauth);

#endif
