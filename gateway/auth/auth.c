#include "gateway/auth/auth.h"

#include <assert.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/clock.h"
#include "common/log.h"
#include "gateway/auth/address.h"
#include "gateway/auth/cache.h"
#include "gateway/auth/key_owner.h"
#include "gateway/auth/refresh.h"
#include "gateway/auth/token.h"
#include "gateway/server/connections.h"
#include "gateway/server/cookies.h"
#include "gateway/server/server.h"
#include "gateway/server/shares.h"
#include "proto/caller.h"
#include "proto/caller_denial.h"
#include "proto/wire.h"
#include "schema/access.h"
#include "schema/descriptors.h"

#define BLANKS " \t"
#define ROLE_MONITOR "monitor"
/* Bad signatures may take a twentieth of the loop's time for each address, and a quarter for all addresses together. */
#define ADDRESS_SHARE 20
#define TOTAL_SHARE 4

static struct { /* constant once the gateway serves */
    const char *path;
    struct auth_file *first_file; /* until auth_start */
    bool dev;
    bool required; /* there is an auth-file, and this is not the gateway of `app dev` */
    struct rate anonymous_rate;
    struct address_proxies proxies, tls_proxies;
    uint8_t token_salt[crypto_generichash_blake2b_SALTBYTES],
        rate_secret[crypto_shorthash_KEYBYTES];
} setup;

/* r->auth.failure points to one of these. */
struct failure {
    struct verdict verdict;
    char key_owner[MRN_CALLER_ID_MAX_BYTES + 1]; /* of an expired cookie, or "" */
};

static struct refresh_snapshot *snapshot; /* NULL without an auth-file */
static struct rates caller_rates, address_rates, bad_signatures;
static uint64_t bad_signatures_paid_ns; /* when the debt of all addresses together is paid */
static struct auth_facts counts;

static uint64_t unix_time_s(void) {
    return (uint64_t)clock_read(CLOCK_REALTIME_COARSE).tv_sec;
}

static uint64_t now_ns(void) {
    return clock_read_ns(CLOCK_MONOTONIC_COARSE);
}

/* ---- the process ---- */

bool auth_open(const struct config *config, char ret_error[AUTH_ERROR_BYTES]) {
    char error[INI_TEXT_BYTES];
    const char *bad_proxy = address_read_proxies(config->http_trusted_proxies, &setup.proxies);
    const char *entry =
        bad_proxy ? bad_proxy : address_read_proxies(config->http_tls_proxies, &setup.tls_proxies);
    setup.path = config->auth_file;
    setup.dev = config->auth_dev_tokens == CONFIG_ON;
    setup.required = *setup.path && !setup.dev;
    setup.anonymous_rate = (struct rate){config->http_anonymous_rate, 1};
    if (entry)
        snprintf(ret_error, AUTH_ERROR_BYTES,
                 "%s: \"%.*s\" is not an IP address or a network such as 10.0.0.0/8",
                 bad_proxy ? "http-trusted-proxies" : "http-tls-proxies",
                 (int)strcspn(entry, "," BLANKS), entry);
    else if (setup.dev && !config->http_is_loopback)
        snprintf(ret_error, AUTH_ERROR_BYTES,
                 "auth-dev-tokens lets any client choose its caller, so http-address must be a "
                 "loopback address, not %s",
                 config->http_address);
    else if (sodium_init() < 0)
        snprintf(ret_error, AUTH_ERROR_BYTES, "libsodium cannot start");
    else if (*setup.path && !(setup.first_file = auth_file_open(setup.path, error)))
        snprintf(ret_error, AUTH_ERROR_BYTES, "auth-file: %.500s", error);
    else
        return true;
    return false;
}

static void on_refreshed(struct request *r, enum refresh_outcome outcome) {
    r->auth.refresh = (uint8_t)outcome;
    server_resume(r);
}

bool auth_start(void) {
    struct auth_file *file = setup.first_file;
    setup.first_file = NULL;
    randombytes_buf(setup.token_salt, sizeof setup.token_salt);
    randombytes_buf(setup.rate_secret, sizeof setup.rate_secret);
    return !file || refresh_start(setup.path, file, setup.dev, on_refreshed);
}

void auth_stop(void) {
    refresh_stop();
}

void auth_facts(struct auth_facts *ret_facts) {
    struct refresh_facts refresh;
    refresh_facts(&refresh);
    *ret_facts = counts;
    ret_facts->key_fetches = refresh.fetched;
    ret_facts->failed_key_fetches = refresh.failed;
    ret_facts->issuers_without_keys = refresh.issuers_without_keys;
    ret_facts->file_refused = refresh.file_refused;
}

static void take_snapshot(void) {
    struct refresh_snapshot *newer = refresh_take();
    if (!newer)
        return;
    refresh_snapshot_free(snapshot);
    snapshot = newer;
}

/* ---- addresses ---- */

struct forwarded {
    struct in6_addr peer, client;
    bool tls;
};

/* The client may have written all but the last entry of X-Forwarded-Proto. */
static void read_forwarded(void *user, const char *name, const char *value) {
    struct forwarded *forwarded = user;
    if (!strcasecmp(name, "X-Forwarded-For"))
        address_forwarded(&setup.proxies, value, forwarded->peer, &forwarded->client);
    else if (!strcasecmp(name, "X-Forwarded-Proto")) {
        const char *comma = strrchr(value, ','), *last = comma ? comma + 1 : value;
        forwarded->tls = head_list_has(last, strlen(last), "https");
    }
}

static struct forwarded forwarded_of(const struct request *r) {
    struct in6_addr peer = r->transport->peer(r);
    struct forwarded forwarded = {peer, peer, false};
    const bool is_trusted = address_is_proxy(&setup.proxies, peer);
    if (is_trusted || address_is_proxy(&setup.tls_proxies, peer))
        r->transport->each(r, TRANSPORT_HEADER, read_forwarded, &forwarded);
    if (!is_trusted)
        forwarded.client = peer;
    return forwarded;
}

static struct in6_addr address_of(const struct request *r) {
    return forwarded_of(r).client;
}

bool auth_proxy_ended_tls(const struct request *r) {
    return forwarded_of(r).tls;
}

static uint64_t rate_key(const void *bytes, size_t length) {
    uint64_t key;
    crypto_shorthash((uint8_t *)&key, bytes, length, setup.rate_secret);
    return key;
}

static uint64_t address_key(const struct request *r) {
    struct in6_addr address = address_owner(address_of(r));
    return rate_key(&address, sizeof address);
}

uint16_t auth_holder(const struct request *r) {
    if (!setup.required)
        return SHARES_NOBODY;
    return shares_holder(r->auth.identity ? r->auth.identity->rate_key : address_key(r));
}

/* ---- the cost of bad signatures ---- */

struct check {
    uint64_t address_key, started_ns;
};

static bool begin_check(const struct request *r, struct check *ret_check, struct verdict *verdict) {
    ret_check->address_key = address_key(r);
    if (rates_debt_ns(&bad_signatures, ret_check->address_key, now_ns()) > RATES_SECOND_NS)
        return verdict_refuse(verdict, VERDICT_THROTTLED,
                              "this address has sent too many invalid signatures; try again later");
    counts.signature_checks++;
    ret_check->started_ns = clock_read_ns(CLOCK_THREAD_CPUTIME_ID);
    return true;
}

/* While all addresses together exceed their share, one failure makes an address wait for a second. */
static void end_check(const struct check *check, const struct verdict *verdict) {
    if (verdict->kind != VERDICT_SIGNATURE && verdict->kind != VERDICT_TOO_LARGE &&
        verdict->kind != VERDICT_EXPIRED)
        return;
    uint64_t cost_ns = clock_read_ns(CLOCK_THREAD_CPUTIME_ID) - check->started_ns, now = now_ns();
    bool crowded = bad_signatures_paid_ns > now + RATES_SECOND_NS;
    if (!crowded)
        bad_signatures_paid_ns =
            (bad_signatures_paid_ns > now ? bad_signatures_paid_ns : now) + TOTAL_SHARE * cost_ns;
    rates_add_debt(&bad_signatures, check->address_key,
                   ADDRESS_SHARE * cost_ns + (crowded ? 2 * RATES_SECOND_NS : 0), now);
}

/* ---- identifying ---- */

void auth_request_free(struct request *r) {
    auth_identity_release(r->auth.identity);
    free(r->auth.failure);
}

static void set_identity(struct request *r, struct auth_identity *identity) {
    assert(!r->auth.identity && !r->auth.failure); /* a request has one verdict */
    r->auth.identity = identity;
    r->caller = &identity->caller;
}

static void set_failure(struct request *r, const struct failure *failure) {
    assert(failure->verdict.kind != VERDICT_OK && !r->auth.identity); /* a refusal grants nothing */
    struct failure *copy = malloc(sizeof *copy);
    r->auth.no_memory = !copy;
    if (!copy)
        return;
    *copy = *failure;
    r->auth.failure = &copy->verdict;
}

/* Gives the request a copy of `found`. Returns NULL if there is no memory. */
static struct auth_identity *admit(struct request *r, const struct auth_identity *found) {
    assert(found->caller.length_bytes > 0); /* only a verified credential yields a caller */
    struct auth_identity *identity = malloc(sizeof *identity);
    r->auth.no_memory = !identity;
    if (!identity)
        return NULL;
    const char *id = caller_id(found->caller.bytes, found->caller.length_bytes);
    *identity = *found;
    identity->holders = 1;
    identity->rate_key = rate_key(id, strlen(id));
    set_identity(r, identity);
    return identity;
}

/* Returns the issuer whose keys the request should wait for, or NULL. */
static const char *check_jwt(struct request *r, const struct jwt *jwt, struct auth_identity *found,
                             struct verdict *verdict) {
    const struct jwks *keys = snapshot->keys[jwt->issuer->index];
    struct check check = {0};
    found->expires_s = jwt->expires_s;
    found->rate = jwt->issuer->rate;
    if (keys && begin_check(r, &check, verdict)) {
        (void)jwt_verify(jwt, keys, &found->caller, verdict);
        end_check(&check, verdict);
    }
    if (keys && (verdict->kind != VERDICT_UNKNOWN_KEY || r->auth.refresh == REFRESH_DONE))
        return NULL;
    (void)verdict_refuse(verdict, VERDICT_UNAVAILABLE,
                         "the gateway cannot get the current keys of the issuer %s; try again",
                         jwt->issuer->name);
    bool may_wait = r->auth.refresh == REFRESH_CHANGED && !r->crowded &&
                    connections_claim(r->slot, auth_holder(r));
    return may_wait ? jwt->issuer->name : NULL;
}

/* Returns true if the request waits. `ret_expired_id`, unless NULL, gets the id in an expired token whose signature is valid. */
static bool check_token(struct request *r, const char *token, size_t length,
                        struct verdict *verdict, char *ret_expired_id) {
    uint8_t hash[CACHE_HASH_BYTES];
    uint64_t now_s = unix_time_s();
    if (length > TOKEN_MAX_BYTES)
        return verdict_refuse(verdict, VERDICT_TOO_LARGE,
                              "the token has %zu bytes; the limit is %d", length, TOKEN_MAX_BYTES);
    r->auth.token = token;
    r->auth.token_bytes = (uint32_t)length;
    crypto_generichash_blake2b_salt_personal(hash, sizeof hash, (const uint8_t *)token, length,
                                             NULL, 0, setup.token_salt, NULL);
    struct auth_identity *identity = cache_find(hash, snapshot->generation, now_s);
    if (identity) {
        /* The cache outlasts neither the token nor the keys that verified it. */
        assert(now_s < identity->expires_s && identity->generation == snapshot->generation);
        set_identity(r, identity);
        return false;
    }
    struct auth_identity found = {.generation = snapshot->generation, .expires_s = UINT64_MAX};
    const struct auth_section *key = auth_file_find_key(snapshot->file, token, length);
    const char *awaited = NULL;
    if (key && auth_file_key_caller(key, &found.caller))
        found.rate = key->rate;
    else {
        struct jwt jwt;
        if (jwt_open(&jwt, snapshot->file, token, length, now_s, verdict) ||
            (ret_expired_id && verdict->kind == VERDICT_EXPIRED))
            awaited = check_jwt(r, &jwt, &found, verdict);
        jwt_close(&jwt);
        if (ret_expired_id && verdict->kind == VERDICT_EXPIRED)
            snprintf(ret_expired_id, MRN_CALLER_ID_MAX_BYTES + 1, "%s",
                     caller_id(found.caller.bytes, found.caller.length_bytes));
    }
    if (awaited) {
        server_suspend(r);
        refresh_wait(r, awaited);
        return true;
    }
    memcpy(found.token_hash, hash, sizeof hash);
    if (!verdict->kind && (identity = admit(r, &found)))
        cache_add(identity, now_s);
    return false;
}

/* Returns what follows the scheme of an Authorization header, or NULL unless that is Bearer or an issuer's `scheme`. */
static const char *after_scheme(const char *header) {
    header += strspn(header, BLANKS);
    size_t length = strcspn(header, BLANKS);
    bool known = (length == 6 && !strncasecmp(header, "Bearer", 6)) ||
                 (snapshot && auth_file_has_scheme(snapshot->file, header, length));
    return known ? header + length + strspn(header + length, BLANKS) : NULL;
}

/* Returns true if the request waits. */
static bool check_authorization(struct request *r, struct verdict *verdict) {
    const char *token = after_scheme(r->head.values[HEAD_AUTHORIZATION]);
    size_t length = token ? strlen(token) : 0;
    while (length && strchr(BLANKS, token[length - 1]))
        length--;
    if (setup.dev && length && !strncmp(token, TOKEN_DEV_PREFIX, strlen(TOKEN_DEV_PREFIX))) {
        struct auth_identity found = {.expires_s = UINT64_MAX};
        if (token_read_dev(token, length, &found.caller, verdict))
            (void)admit(r, &found);
        return false;
    }
    if (setup.dev && (!snapshot || snapshot->file->issuer_count + snapshot->file->key_count == 0))
        return false; /* Nothing can verify the header, so it is ignored, as without an auth-file. */
    if (!length || head_differs(&r->head, HEAD_AUTHORIZATION))
        return verdict_refuse(verdict, VERDICT_MALFORMED,
                              "send one Authorization header, of the form `Bearer TOKEN`");
    return check_token(r, token, length, verdict, NULL);
}

/* Returns true if the request waits. An invalid cookie counts as absent, so that its owner can sign in again. One that could
 * not be checked may be valid, so it fails the request. */
static bool check_cookies(struct request *r, struct failure *failure) {
    struct verdict *verdict = &failure->verdict;
    for (uint32_t i = 0; snapshot && i < snapshot->file->issuer_count; i++) {
        const char *name = snapshot->file->issuers[i]->cookie;
        size_t length = 0, other_bytes = 0;
        const char *token = name ? cookies_find(r->head.values[HEAD_COOKIE], name, &length) : NULL;
        if (!token)
            continue;
        verdict->kind = VERDICT_OK;
        if (cookies_find(token + length, name,
                         &other_bytes)) /* A sibling domain may have set one. */
            (void)verdict_refuse(verdict, VERDICT_MALFORMED,
                                 "the request has several cookies named %.60s; delete them", name);
        else if (check_token(r, token, length, verdict,
                             r->head.values[HEAD_KEY] ? failure->key_owner : NULL))
            return true;
        if (!verdict->kind || verdict->kind == VERDICT_UNAVAILABLE ||
            verdict->kind == VERDICT_THROTTLED)
            return false;
    }
    r->auth.bad_cookie = verdict->kind != VERDICT_OK;
    return false;
}

bool auth_identify(struct request *r) {
    if ((!setup.required && !setup.dev) || r->auth.identified || !strcmp(r->method, "OPTIONS"))
        return false;
    struct failure failure;
    failure.verdict.kind = VERDICT_OK;
    *failure.key_owner = '\0';
    take_snapshot();
    if (r->head.values[HEAD_AUTHORIZATION] ? check_authorization(r, &failure.verdict)
                                           : check_cookies(r, &failure))
        return true;
    r->auth.identified = true;
    if (failure.verdict.kind)
        set_failure(r, &failure);
    return false;
}

const char *auth_key_owner(const struct request *r) {
    if (r->caller)
        return caller_id(r->caller->bytes, r->caller->length_bytes);
    return r->auth.failure ? ((const struct failure *)r->auth.failure)->key_owner : "";
}

bool auth_uses_cookies(void) {
    take_snapshot();
    return snapshot && snapshot->file->has_cookies;
}

bool auth_is_cookie(const char *name) {
    return auth_uses_cookies() && auth_file_has_cookie(snapshot->file, name);
}

bool auth_has_secret(const struct request *r) {
    return r->auth.identity && r->auth.identity->generation;
}

/* ---- refusing ---- */

static void refuse_for(struct request *r, const char *message, uint32_t wait_s) {
    char seconds[12];
    snprintf(seconds, sizeof seconds, "%" PRIu32, wait_s);
    server_refuse(r, MRN_CODE_RESOURCE_EXHAUSTED, 0, message);
    server_header(r, "Retry-After", seconds);
}

/* Takes one token for each request, however often it is routed. */
static bool refuse_excess(struct request *r) {
    const struct auth_identity *identity = r->auth.identity;
    const struct rate rate = identity ? identity->rate : setup.anonymous_rate;
    if (!rate.count || r->auth.counted)
        return false;
    r->auth.counted = true;
    uint32_t wait_s = identity ? rates_take(&caller_rates, identity->rate_key, rate, now_ns())
                               : rates_take(&address_rates, address_key(r), rate, now_ns());
    if (!wait_s)
        return false;
    char text[160], address[INET6_ADDRSTRLEN];
    struct in6_addr client = address_of(r);
    snprintf(text, sizeof text,
             "%s may send %" PRIu32 " requests per %s%s; retry after %" PRIu32 " s",
             identity ? "this caller" : "this address", rate.count,
             rate.period_s == 1    ? "second"
             : rate.period_s == 60 ? "minute"
                                   : "hour",
             identity ? "" : " without a valid credential", wait_s);
    refuse_for(r, text, wait_s);
    ++*(identity ? &counts.limited_callers : &counts.limited_addresses);
    mrn_log_info(
        "rate_limited", "address=%s caller=%s", address_format(&client, address),
        mrn_log_quote(identity ? caller_id(r->caller->bytes, r->caller->length_bytes) : ""));
    return true;
}

void auth_refuse_share(struct request *r, const char *limit) {
    char text[160], address[INET6_ADDRSTRLEN];
    struct in6_addr client = address_of(r);
    snprintf(text, sizeof text,
             "this client has used up its share of %s; retry when some of its requests have ended",
             limit);
    refuse_for(r, text, 1);
    r->reason = "SHARE_EXCEEDED";
    counts.limited_shares++;
    mrn_log_info(
        "share_exceeded", "limit=%s address=%s caller=%s", limit, address_format(&client, address),
        mrn_log_quote(r->caller ? caller_id(r->caller->bytes, r->caller->length_bytes) : ""));
}

static void refuse_credential(struct request *r, const struct verdict *failure) {
    char address[INET6_ADDRSTRLEN];
    struct in6_addr client = address_of(r);
    counts.failures[failure->kind]++;
    mrn_log_at(setup.dev ? MRN_LOG_WARNING : MRN_LOG_INFO, "credential_refused",
               "reason=%s address=%s why=%s", verdict_name(failure->kind),
               address_format(&client, address), mrn_log_quote(failure->text));
    if (failure->kind == VERDICT_UNAVAILABLE)
        server_refuse_for_now(r, MRN_CODE_UNAVAILABLE, failure->text);
    else if (failure->kind == VERDICT_THROTTLED)
        refuse_for(r, failure->text, 1);
    else
        server_refuse(r, MRN_CODE_UNAUTHENTICATED, 0, failure->text);
}

static bool refuse_unadmitted(struct request *r) {
    if (refuse_excess(r))
        return true;
    if (r->auth.no_memory)
        server_refuse_for_now(r, MRN_CODE_UNAVAILABLE,
                              "the gateway has no memory to check the credential; try again");
    else if (r->auth.failure && !r->auth.bad_cookie)
        refuse_credential(r, r->auth.failure);
    else
        return false;
    return true;
}

static bool matches(const struct request *r, const char *rule) {
    return caller_matches_rule(r->caller ? r->caller->bytes : "",
                               r->caller ? r->caller->length_bytes : 0, rule);
}

/* The client learns its roles, but only the log says how the auth-file arrived at them. The token is read again, so that
 * admitted requests and the cache pay nothing for this. */
static void log_lost_roles(const struct request *r) {
    if (!auth_has_secret(r) || !r->auth.token)
        return;
    struct jwt jwt;
    struct verdict verdict;
    char why[JWT_EXPLANATION_BYTES];
    if (jwt_open(&jwt, snapshot->file, r->auth.token, r->auth.token_bytes, unix_time_s(),
                 &verdict) &&
        jwt_explain_roles(&jwt, why))
        mrn_log_at(setup.dev ? MRN_LOG_WARNING : MRN_LOG_INFO, "token_roles_ignored",
                   "caller=%s issuer=%s why=%s",
                   mrn_log_quote(caller_id(r->caller->bytes, r->caller->length_bytes)),
                   jwt.issuer->name, mrn_log_quote(why));
    jwt_close(&jwt);
}

static bool forbid(struct request *r, const char *text) {
    counts.failures[VERDICT_FORBIDDEN]++;
    log_lost_roles(r);
    server_refuse(r, MRN_CODE_PERMISSION_DENIED, 0, text);
    return true;
}

/* Responds 401 to an anonymous request, and otherwise 403. */
static bool deny(struct request *r, const char *what) {
    char text[512];
    if (r->caller) {
        snprintf(text, sizeof text, "the caller %.63s may not %s",
                 caller_id(r->caller->bytes, r->caller->length_bytes), what);
        return forbid(r, text);
    }
    if (r->auth.bad_cookie && r->auth.failure) {
        refuse_credential(r, r->auth.failure);
        return true;
    }
    counts.failures[VERDICT_MISSING]++;
    if (setup.dev && r->head.values[HEAD_AUTHORIZATION]) /* auth_identify has ignored it */
        snprintf(text, sizeof text,
                 "a credential is needed to %s, and this one cannot be verified because no issuer "
                 "or API key is configured; add one to auth.conf in the project, or send "
                 "`Authorization: Bearer dev:NAME:ROLE`",
                 what);
    else
        snprintf(text, sizeof text,
                 "an anonymous caller may not %s; send `Authorization: Bearer %s`", what,
                 setup.dev ? "dev:NAME:ROLE" : "TOKEN");
    server_refuse(r, MRN_CODE_UNAUTHENTICATED, 0, text);
    return true;
}

bool auth_refuse(struct request *r, enum auth_need need) {
    if (refuse_unadmitted(r))
        return true;
    if (!setup.required || need == AUTH_ANYONE)
        return false;
    if (need == AUTH_OPERATOR)
        return !matches(r, CALLER_ROLE_OPERATOR) &&
               deny(r, "import rows, which needs the role " CALLER_ROLE_OPERATOR);
    if (need == AUTH_MONITOR)
        return !matches(r, ROLE_MONITOR) &&
               deny(r, "read this page, which needs the role " ROLE_MONITOR);
    return !r->caller && deny(r, "read this page");
}

/* Returns NULL if the catalog does not have the service. */
static const struct schema_access *rules_of(const struct request *r, const struct target *target) {
    const struct catalog_service *service = catalog_find(r->catalog, target->service);
    return service ? &service->allow[target->method - service->descriptor->methods] : NULL;
}

bool auth_admits(const struct request *r, const struct schema_access *allow) {
    for (uint32_t i = 0; i < allow->count; i++)
        if (matches(r, allow->rules[i]))
            return true;
    return !allow->count && (!setup.required || matches(r, SCHEMA_ALLOW_AUTHENTICATED));
}

/* An anonymous client may not list the services, so it does not learn their rules either. */
static bool deny_call(struct request *r, const struct target *target) {
    const struct schema_access *allow = rules_of(r, target);
    if (r->caller && allow && allow->count) {
        char text[CALLER_DENIAL_BYTES];
        caller_describe_denial(r->caller->bytes, r->caller->length_bytes, target->service,
                               target->method->name, allow->rules, allow->count, text);
        return forbid(r, text);
    }
    char what[200];
    snprintf(what, sizeof what, "call %.120s/%.60s", target->service, target->method->name);
    return deny(r, what);
}

/* A route action that binds Authorization checks unknown schemes itself, and its caller is anonymous. */
static void leave_scheme_to_action(struct request *r, const struct target *target) {
    const char *header = r->head.values[HEAD_AUTHORIZATION];
    if (!header || !r->route || !server_route_action(r, target) || after_scheme(header) ||
        !descriptors_header_field(target->method->input, "Authorization"))
        return;
    free(r->auth.failure);
    r->auth.failure = NULL;
}

/* Nodes enforce the rules too. Refusing here keeps such calls out of the log. */
bool auth_refuse_call(struct request *r, const struct target *target) {
    struct mrn_gateway *gateway = r->server->gateway;
    if (r->auth.failure)
        leave_scheme_to_action(r, target);
    if (refuse_unadmitted(r))
        return true;
    if (!setup.required && !setup.dev && !server_route_action(r, target)) /* no node checks those */
        return false;
    const struct schema_access *allow = rules_of(r, target);
    if (allow && auth_admits(r, allow))
        return false;
    struct mrn_gateway_facts facts;
    mrn_gateway_facts(gateway, &facts);
    if (facts.ready && !r->crowded && server_look(r))
        return r->routes_again = true;
    return deny_call(r, target);
}

/* ---- webhooks ---- */

static const char *find_header(const void *user, const char *name) {
    return server_find_header(user, name);
}

static void check_webhook(struct request *r, const char *name) {
    const struct webhook_request request = {find_header, r, r->body, r->body_bytes};
    struct verdict verdict = {0};
    struct auth_identity found = {.expires_s = UINT64_MAX};
    struct check check = {0};
    take_snapshot();
    const struct auth_section *section =
        snapshot ? auth_file_find(snapshot->file, AUTH_WEBHOOK, name) : NULL;
    if (!section)
        (void)verdict_refuse(
            &verdict, VERDICT_UNKNOWN_KEY,
            "the gateway has no secret for this webhook; add [webhook %.60s] to its auth-file",
            name);
    else if (begin_check(r, &check, &verdict)) {
        found.rate = section->rate;
        (void)webhook_verify(&section->webhook, name, &request, unix_time_s(), &found.caller,
                             &verdict);
        end_check(&check, &verdict);
    }
    if (verdict.kind)
        set_failure(r, &(struct failure){.verdict = verdict});
    else
        (void)admit(r, &found);
}

/* The signature is the only credential of a webhook, so an Authorization header counts for nothing. */
bool auth_refuse_webhook(struct request *r, const char *name) {
    const char *verified =
        r->caller ? schema_rule_webhook(caller_id(r->caller->bytes, r->caller->length_bytes))
                  : NULL;
    if (verified && !strcmp(verified, name)) /* The body may have been decoded since. */
        return false;
    auth_request_free(r);
    r->caller = NULL;
    r->auth = (struct auth_request){.identified = true, .counted = r->auth.counted};
    check_webhook(r, name);
    return refuse_unadmitted(r);
}

/* ---- results ---- */

bool auth_withholds(const struct request *r) {
    const struct mrn_gateway_answer *answer = &r->answer;
    bool has_content =
        answer->outcome == WIRE_TX_EXECUTED || answer->outcome >= MRN_GATEWAY_WAITING;
    return answer->withheld || (setup.required && has_content && !answer->has_caller &&
                                !matches(r, CALLER_ROLE_OPERATOR));
}

bool auth_refuse_result(struct request *r) {
    if (!auth_withholds(r))
        return false;
    counts.failures[VERDICT_FORBIDDEN]++;
    server_refuse(r, MRN_CODE_PERMISSION_DENIED, 0,
                  "only the transaction's own caller, or one with the role " CALLER_ROLE_OPERATOR
                  ", may see its result");
    return true;
}

void auth_add_challenge(struct request *r) {
    bool invalid = r->auth.failure && r->head.values[HEAD_AUTHORIZATION];
    server_header(r, "WWW-Authenticate",
                  invalid ? "Bearer realm=\"maroon\", error=\"invalid_token\""
                          : "Bearer realm=\"maroon\"");
}

/* ---- streams ---- */

struct auth_lease auth_lease_of(const struct request *r) {
    const struct auth_identity *identity = r->auth.identity;
    return identity ? (struct auth_lease){identity->generation, identity->expires_s}
                    : (struct auth_lease){0};
}

bool auth_lease_ended(struct auth_lease lease) {
    return lease.generation &&
           (lease.generation != refresh_generation() || unix_time_s() >= lease.expires_s);
}

bool auth_renew(struct request *r, struct verdict *ret_verdict) {
    struct auth_identity *old = r->auth.identity;
    ret_verdict->kind = VERDICT_OK;
    take_snapshot();
    r->auth.identity = NULL;
    r->auth.refresh = REFRESH_DONE; /* so that it does not wait */
    bool waits = check_token(r, r->auth.token, r->auth.token_bytes, ret_verdict, NULL);
    assert(!waits);
    const struct auth_identity *renewed = r->auth.identity;
    if (!renewed) {
        set_identity(r, old);
        return ret_verdict->kind
                   ? false
                   : verdict_refuse(ret_verdict, VERDICT_UNAVAILABLE,
                                    "the gateway has no memory to check the credential");
    }
    bool same = renewed->caller.length_bytes == old->caller.length_bytes &&
                !memcmp(renewed->caller.bytes, old->caller.bytes, old->caller.length_bytes);
    auth_identity_release(old);
    return same || verdict_refuse(ret_verdict, VERDICT_UNAVAILABLE,
                                  "the auth-file now gives this credential other roles or claims; "
                                  "connect again");
}
