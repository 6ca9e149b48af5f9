/* Authenticates requests, and decides which of them the gateway serves (docs/reference/auth-file.md).
 *
 * server_route identifies the caller before it looks at the path, and sets r->caller. That step never responds. Each route
 * then calls one of the auth_refuse functions, which also refuse a bad credential and apply the rate limits.
 *
 * Threads: the loop's.
 * Ownership: r->caller lives as long as the request, and does not change.
 * Errors: an auth_refuse function that returns true has made the response. */
#ifndef MAROON_GATEWAY_AUTH_H
#define MAROON_GATEWAY_AUTH_H

#include <stdbool.h>

struct request;

enum auth_need {
    AUTH_ANYONE, /* no credential, or a good one */
    AUTH_CALLER, /* any caller: service lists, OpenAPI and reflection */
    AUTH_MONITOR /* the role `monitor` */
};

/* Refuses nothing if the gateway has no auth-file. */
bool auth_refuse(struct request *r, enum auth_need need);

/* Verifies the signature of the section [webhook NAME] over r->body, which must still hold the bytes that were sent. On
 * success r->caller is "webhook:NAME", with the claim `event`. It may be called again for the same request. */
bool auth_refuse_webhook(struct request *r, const char *name);

#endif
