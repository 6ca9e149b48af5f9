/* Authenticates requests, and decides which of them the gateway serves (docs/reference/auth-file.md).
 *
 * server_route identifies the caller of every request but a probe, and sets r->caller. That step never responds. Each route
 * then calls one of the auth_refuse functions, which also refuse a bad credential and apply the rate limits.
 *
 * Threads: open, start and stop: main's; auth_lease_ended and auth_withholds: any; the rest: the loop's.
 * Ownership: r->caller lives as long as the request, and does not change once the request has been admitted.
 * Errors: an auth_refuse function that returns true has made the response. */
#ifndef MAROON_GATEWAY_AUTH_H
#define MAROON_GATEWAY_AUTH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "gateway/auth/verdict.h"

#define AUTH_ERROR_BYTES 512

struct config;
struct mrn_gateway;
struct request;
struct schema_access;
struct target;

/* The part of a request that belongs to this module. */
struct auth_request {
    struct auth_identity *identity;
    struct verdict *failure; /* NULL unless the credential is bad */
    const char *token;       /* that the auth-file was asked about; points into a header */
    uint32_t token_bytes;
    uint8_t refresh; /* enum refresh_outcome of its last wait for keys */
    bool identified, counted, no_memory;
    bool bad_cookie; /* `failure` only explains why the request is anonymous */
};

/* ---- the process ---- */

/* Checks the configuration, and reads the auth-file. */
bool auth_open(const struct config *config, char ret_error[AUTH_ERROR_BYTES]);
/* Returns false if there is no memory or thread. */
bool auth_start(void);
/* Resumes the requests that wait for keys. */
void auth_stop(void);

struct auth_facts {
    uint64_t failures[VERDICT_COUNT];
    uint64_t limited_callers, limited_addresses, limited_shares, signature_checks;
    uint64_t key_fetches, failed_key_fetches, issuers_without_keys;
    bool file_refused;
};
void auth_facts(struct auth_facts *ret_facts);

/* ---- a request ---- */

/* For a request with an Authorization header or cookies. Returns true if it waits for an issuer's keys; route it again then. */
bool auth_identify(struct request *r);
void auth_request_free(struct request *r);

/* Whether any cookie is a credential, and whether this one is. Such a cookie must never reach a node. */
bool auth_uses_cookies(void);
bool auth_is_cookie(const char *name);

/* Whether the caller sent a token or an API key that the auth-file verifies. Anybody can make up a development token. */
bool auth_has_secret(const struct request *r);

/* Whether a trusted proxy says that the client used TLS. */
bool auth_proxy_ended_tls(const struct request *r);

/* Returns the holder (gateway/server/shares.h) for the request's caller, or for its address while it has no caller. Without an
 * auth-file, it returns SHARES_NOBODY. */
uint16_t auth_holder(const struct request *r);
/* Responds that this holder has used up its share of the limit with the given key. */
void auth_refuse_share(struct request *r, const char *limit);

enum auth_need {
    AUTH_ANYONE,  /* no credential, or a good one */
    AUTH_CALLER,  /* any caller: service lists, OpenAPI and reflection */
    AUTH_MONITOR, /* the role `monitor` */
    AUTH_OPERATOR /* the role `operator`: imports */
};

/* Without an auth-file, only http-anonymous-rate applies. */
bool auth_refuse(struct request *r, enum auth_need need);

/* Checks a call against its method's rules, as r->catalog has them. A newer version may admit it, so the request may wait
 * instead: the result is then true, and r->routes_again is set. */
bool auth_refuse_call(struct request *r, const struct target *target);

/* Verifies the signature of the section [webhook NAME] over r->body, which must still hold the bytes that were sent. On
 * success r->caller is "webhook:NAME", with the claim `event`. It may be called again for the same request. */
bool auth_refuse_webhook(struct request *r, const char *name);

/* Whether r->answer, of a query by id, is a result or a durable call that the caller may not see. */
bool auth_withholds(const struct request *r);
bool auth_refuse_result(struct request *r);

/* Adds WWW-Authenticate to a 401, also to one that comes from the nodes. */
void auth_add_challenge(struct request *r);

/* ---- streams ---- */

/* A stream must end when its credential expires, or when the file or keys that verified it change. */
struct auth_lease {
    uint64_t generation; /* 0: it never ends */
    uint64_t expires_s;
};
struct auth_lease auth_lease_of(const struct request *r);
bool auth_lease_ended(struct auth_lease lease);
/* Verifies the credential of a request whose lease has ended, without waiting for keys. Returns true, and gives the request a
 * new lease, if the credential still stands for the same caller. r->caller then points to an equal copy. */
bool auth_renew(struct request *r, struct verdict *ret_verdict);
/* Whether a method with these rules admits the request's caller. */
bool auth_admits(const struct request *r, const struct schema_access *allow);

#endif
