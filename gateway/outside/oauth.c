#include "gateway/outside/oauth.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "common/text.h"
#include "gateway/outside/form.h"
#include "proto/minmax.h"
#include <maroon/code.h>

#define NS_PER_MS UINT64_C(1000000)
#define CONNECT_MS 5000
#define TIMEOUT_MAX_MS 600000 /* all calls of the service wait for the token */
#define RESPONSE_MAX_BYTES 131072
#define LIFETIME_MAX_S 31536000.0
#define RENEW_AHEAD_MAX_MS 60000 /* or a quarter of the lifetime */
#define DROP_AHEAD_MAX_MS 5000   /* or a tenth: the token must still be valid when it arrives */
#define REQUEST_GAP_MS 200       /* bounds the load on an endpoint whose tokens do not work */
#define RENEW_GAP_MS 2000        /* after a failure, while the current token is still valid */
#define BASIC "Authorization: Basic "
#define URL_SHOWN_MAX_BYTES 160
#define STATUS "HTTP status "

struct oauth {
    char *proxy; /* NULL: none */
    struct loop *loop;
    struct http_client *http;
    char *url, *body, *authorization; /* of the token request; `authorization` may be empty */
    char shown_url[URL_SHOWN_MAX_BYTES + 1];
    char ca_file[SERVICES_PATH_BYTES], certificate_file[SERVICES_PATH_BYTES],
        key_file[SERVICES_PATH_BYTES];
    uint32_t timeout_ms;

    struct http_call *request; /* in flight */
    struct loop_timer timer;   /* starts the next request */
    uint64_t requested_ns;     /* when the last one started */
    struct oauth_waiter *waiters;

    char *token; /* NULL: there is none */
    uint64_t renew_ns, drop_ns;
    char *recent[OAUTH_TOKENS_MASKED]; /* a ring of the tokens in `secrets` */
    uint32_t recent_next;
    struct secrets secrets;
};

static void erase(char *text) {
    if (text)
        explicit_bzero(text, strlen(text));
    free(text);
}

/* ---- waiters ---- */

void oauth_cancel(struct oauth_waiter *waiter) {
    if (!waiter->link)
        return;
    *waiter->link = waiter->next;
    if (waiter->next)
        waiter->next->link = waiter->link;
    waiter->link = NULL;
}

/* A waiter that starts waiting again from its callback waits for the next request. */
static void wake(struct oauth *o, const struct outcome_verdict *failure) {
    struct oauth_waiter *woken = o->waiters;
    o->waiters = NULL;
    if (woken)
        woken->link = &woken;
    while (woken) {
        struct oauth_waiter *waiter = woken;
        oauth_cancel(waiter);
        waiter->done(waiter->context, failure);
    }
}

/* ---- tokens ---- */

static bool remember(struct oauth *o, const char *token) {
    if (strlen(token) < SECRETS_LEAST_BYTES)
        return true;
    for (size_t i = 0; i < OAUTH_TOKENS_MASKED; i++)
        if (o->recent[i] && !strcmp(o->recent[i], token))
            return true;
    char **slot = &o->recent[o->recent_next++ % OAUTH_TOKENS_MASKED];
    if (*slot)
        secrets_remove(&o->secrets, *slot);
    erase(*slot);
    *slot = strdup(token);
    return *slot && secrets_add(&o->secrets, token);
}

static bool is_header_safe(const char *token, size_t length_bytes) {
    for (size_t i = 0; i < length_bytes; i++)
        if ((unsigned char)token[i] <= ' ' || (unsigned char)token[i] > '~')
            return false;
    return length_bytes > 0 && length_bytes <= OAUTH_TOKEN_MAX_BYTES;
}

/* Some servers send expires_in as a string. Without it, a token is used until it gets a 401. */
static void set_lifetime(struct oauth *o, const json_t *expires_in) {
    double seconds = json_is_string(expires_in) ? strtod(json_string_value(expires_in), NULL)
                                                : json_number_value(expires_in);
    uint64_t ms =
        (uint64_t)(1000 * (seconds > 0 && seconds < LIFETIME_MAX_S ? seconds : LIFETIME_MAX_S));
    o->renew_ns = o->requested_ns + (ms - min_of(ms / 4, RENEW_AHEAD_MAX_MS)) * NS_PER_MS;
    o->drop_ns = o->requested_ns + (ms - min_of(ms / 10, DROP_AHEAD_MAX_MS)) * NS_PER_MS;
    /* The calls that waited get the token even if it took its whole lifetime to arrive. */
    if (o->drop_ns <= loop_now_ns(o->loop))
        o->drop_ns = loop_now_ns(o->loop) + 1;
}

/* Returns NULL, or what is wrong with the response. */
static const char *take_token(struct oauth *o, const json_t *response) {
    const json_t *member = json_object_get(response, "access_token");
    const char *token = json_string_value(member);
    const char *type = json_string_value(json_object_get(response, "token_type"));
    if (!token)
        return "the response is not JSON with an access_token";
    if (!is_header_safe(token, json_string_length(member)))
        return "the access_token is empty, longer than 16 KiB, or not printable ASCII";
    if (type && strcasecmp(type, "Bearer") != 0)
        return "the token_type is not Bearer";
    erase(o->token);
    o->token = remember(o, token) ? strdup(token) : NULL;
    set_lifetime(o, json_object_get(response, "expires_in"));
    return o->token ? NULL : "the gateway is out of memory";
}

/* ---- the token request ---- */

/* `status` is 0 without a response. The message omits the URL's query, which may be private. */
static void fail(struct oauth *o, long status, const char *why, uint64_t retry_after_ms) {
    struct outcome_verdict v = {.class = OUTCOME_NOT_STARTED,
                                .code = MRN_CODE_UNAVAILABLE,
                                .retry_after_ms = retry_after_ms};
    char status_text[40] = "";
    if (status && strncmp(why, STATUS, strlen(STATUS)) != 0)
        snprintf(status_text, sizeof status_text, STATUS "%ld: ", status);
    snprintf(v.message, sizeof v.message, "cannot get an OAuth2 token from %.*s: %s%.270s",
             (int)strcspn(o->shown_url, "?"), o->shown_url, status_text, why);
    text_clean_string(v.message);
    o->renew_ns = loop_now_ns(o->loop) + RENEW_GAP_MS * NS_PER_MS;
    wake(o, &v);
}

static void on_failure(struct oauth *o, const struct http_answer *a) {
    const struct policy none = {0};
    const struct outcome_reply reply = {.error = a->error,
                                        .status = a->status,
                                        .type = http_answer_header(a, "Content-Type"),
                                        .retry_after = http_answer_header(a, "Retry-After"),
                                        .date = http_answer_header(a, "Date"),
                                        .body = a->body,
                                        .body_bytes = a->body_bytes,
                                        .text = a->text,
                                        .body_max_bytes = RESPONSE_MAX_BYTES,
                                        .now_s = time(NULL),
                                        .rest = true};
    struct outcome_verdict v;
    outcome_classify(&reply, &none, &v);
    fail(o, a->status, v.message, v.retry_after_ms);
}

static void on_response(void *context, const struct http_answer *a) {
    struct oauth *o = context;
    o->request = NULL;
    if (a->error || a->status < 200 || a->status > 299) {
        on_failure(o, a);
        return;
    }
    json_t *response = json_loadb(a->body, a->body_bytes, JSON_DECODE_INT_AS_REAL, NULL);
    const char *error = take_token(o, response);
    json_decref(response);
    if (error)
        fail(o, a->status, error, 0);
    else
        wake(o, NULL);
}

static void send_request(void *context) {
    struct oauth *o = context;
    const struct http_tls tls = {o->ca_file, o->certificate_file, o->key_file};
    const struct http_options options = {
        .url = o->url,
        .body = o->body,
        .body_bytes = strlen(o->body),
        .headers = {"Content-Type: application/x-www-form-urlencoded", "Accept: application/json",
                    "Accept-Encoding: identity", SERVICES_USER_AGENT,
                    *o->authorization ? o->authorization : NULL},
        .connect_timeout_ms = min_of(o->timeout_ms, CONNECT_MS),
        .timeout_ms = o->timeout_ms,
        .answer_max_bytes = RESPONSE_MAX_BYTES,
        .proxy = o->proxy,
        .tls = &tls,
        .done = on_response,
        .context = o};
    o->requested_ns = loop_now_ns(o->loop);
    if (http_client_call(o->http, &options, &o->request))
        fail(o, 0, "the request cannot be built; check oauth-token-url", 0);
}

const char *oauth_token(struct oauth *o, struct oauth_waiter *waiter) {
    uint64_t now_ns = loop_now_ns(o->loop), since_ms = (now_ns - o->requested_ns) / NS_PER_MS;
    bool usable = o->token && now_ns < o->drop_ns;
    if ((!usable || now_ns >= o->renew_ns) && !o->request && !o->timer.set)
        loop_timer_set(o->loop, &o->timer, REQUEST_GAP_MS - min_of(since_ms, REQUEST_GAP_MS),
                       send_request, o);
    if (usable)
        return o->token;
    waiter->next = o->waiters;
    waiter->link = &o->waiters;
    if (waiter->next)
        waiter->next->link = &waiter->next;
    o->waiters = waiter;
    return NULL;
}

void oauth_reject(struct oauth *o, const char *token) {
    if (!o->token || strcmp(o->token, token) != 0)
        return;
    erase(o->token);
    o->token = NULL;
}

const struct secrets *oauth_secrets(const struct oauth *o) {
    return &o->secrets;
}

/* ---- settings ---- */

static char *escaped(const char *text) {
    struct buffer out = {0};
    form_escape(&out, text, strlen(text));
    return json_write_end(&out);
}

static void add_pair(struct buffer *form, const char *prefix, const char *value) {
    buffer_add_text(form, prefix);
    form_escape(form, value, strlen(value));
}

static char *make_body(const struct services_oauth *settings) {
    struct buffer form = {0};
    buffer_add_text(&form, "grant_type=client_credentials");
    if (settings->scope)
        add_pair(&form, "&scope=", settings->scope);
    if (settings->audience)
        add_pair(&form, "&audience=", settings->audience);
    if (settings->in_body) {
        add_pair(&form, "&client_id=", settings->client_id);
        add_pair(&form, "&client_secret=", settings->client_secret);
    }
    return json_write_end(&form);
}

/* RFC 6749, section 2.3.1: both parts are form-encoded first. */
static char *make_authorization(const struct services_oauth *settings) {
    struct buffer pair = {0};
    add_pair(&pair, "", settings->client_id);
    add_pair(&pair, ":", settings->client_secret);
    char *text = json_write_end(&pair);
    if (!text)
        return NULL;
    size_t bytes = sodium_base64_encoded_len(strlen(text), sodium_base64_VARIANT_ORIGINAL);
    char *header = malloc(sizeof BASIC + bytes);
    if (header)
        sodium_bin2base64(stpcpy(header, BASIC), bytes, (const uint8_t *)text, strlen(text),
                          sodium_base64_VARIANT_ORIGINAL);
    erase(text);
    return header;
}

static bool mask_credentials(const struct oauth *o, const char *secret, struct secrets *secrets) {
    char *encoded = escaped(secret);
    bool masked = encoded && secrets_add(secrets, secret) && secrets_add(secrets, encoded) &&
                  (!*o->authorization || secrets_add(secrets, o->authorization + strlen(BASIC)));
    erase(encoded);
    return masked;
}

struct oauth *oauth_open(struct loop *loop, struct http_client *http,
                         const struct services_entry *service, struct secrets *secrets) {
    const struct services_oauth *settings = &service->oauth;
    struct oauth *o = calloc(1, sizeof *o);
    if (!o)
        return NULL;
    o->loop = loop;
    o->http = http;
    o->url = strdup(settings->token_url);
    o->proxy = service->proxy ? strdup(service->proxy) : NULL;
    snprintf(o->shown_url, sizeof o->shown_url, "%s", settings->shown_url);
    o->body = make_body(settings);
    o->authorization = settings->in_body ? strdup("") : make_authorization(settings);
    o->timeout_ms = min_of(services_policy_of(service, "").timeout_ms, TIMEOUT_MAX_MS);
    memcpy(o->ca_file, service->ca_file, sizeof o->ca_file);
    memcpy(o->certificate_file, service->certificate_file, sizeof o->certificate_file);
    memcpy(o->key_file, service->key_file, sizeof o->key_file);
    if (o->url && o->body && !o->proxy == !service->proxy && o->authorization &&
        mask_credentials(o, settings->client_secret, secrets))
        return o;
    oauth_close(o, NULL);
    return NULL;
}

static void hand_over(struct oauth *o, struct oauth *successor) {
    for (uint32_t i = 0; i < OAUTH_TOKENS_MASKED; i++) {
        const char *token = o->recent[(o->recent_next + i) % OAUTH_TOKENS_MASKED];
        if (token)
            (void)remember(successor, token);
    }
    if (successor->token || strcmp(o->url, successor->url) != 0 ||
        strcmp(o->body, successor->body) != 0 ||
        strcmp(o->authorization, successor->authorization) != 0)
        return;
    successor->token = o->token;
    successor->renew_ns = o->renew_ns;
    successor->drop_ns = o->drop_ns;
    o->token = NULL;
}

void oauth_close(struct oauth *o, struct oauth *successor) {
    if (!o)
        return;
    if (o->request)
        http_client_cancel(o->http, o->request);
    loop_timer_clear(o->loop, &o->timer);
    if (successor)
        hand_over(o, successor);
    wake(o, NULL);
    for (size_t i = 0; i < OAUTH_TOKENS_MASKED; i++)
        erase(o->recent[i]);
    secrets_end(&o->secrets);
    erase(o->token);
    erase(o->body);
    erase(o->authorization);
    erase(o->url);
    erase(o->proxy);
    free(o);
}
