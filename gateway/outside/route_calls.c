#include "gateway/outside/route_calls.h"

#include <pthread.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/log.h"
#include "gateway/outside/internal.h"
#include "proto/wire.h"
#include <maroon/error.h>

#define CALLER_HEADER "Maroon-Caller: "
#define BASE64 sodium_base64_VARIANT_ORIGINAL
#define WHY_BYTES 512

TAILQ_HEAD(route_calls, route_call);

static const char *const OUTCOMES[ROUTE_OUTCOMES] = {"done",        "failed", "threw",    "limited",
                                                     "unavailable", "lost",   "timed_out"};

static struct {
    pthread_mutex_t mutex;
    struct outside *open; /* NULL: calls are refused */
    struct route_calls calls;
} queue = {PTHREAD_MUTEX_INITIALIZER, NULL, TAILQ_HEAD_INITIALIZER(queue.calls)};

static struct route_calls sent = TAILQ_HEAD_INITIALIZER(sent);
static _Atomic uint32_t pending_count;
static _Atomic uint64_t totals[ROUTE_OUTCOMES];

/* ---- the end of a call ---- */

static void forget_body(struct route_call *call) {
    if (call->body)
        explicit_bzero(call->body, call->body_bytes);
    free(call->body);
    call->body = NULL;
    call->body_bytes = 0;
}

static void finish(struct route_call *call, enum route_outcome outcome) {
    call->outcome = outcome;
    atomic_fetch_add(&totals[outcome], 1);
    call->done(call->context);
    atomic_fetch_sub(&pending_count, 1);
}

/* `why` must have nothing of the request or the response. */
static void log_failure(const struct route_call *call, enum route_outcome outcome,
                        const char *why) {
    char text[WHY_BYTES];
    snprintf(text, sizeof text, "%s", why);
    if (call->of && call->of->services)
        secrets_hide(&call->of->services->secrets, text);
    if (outcome ==
        ROUTE_LIMITED) /* the log holds back repeats by line, so a flood hides no others */
        mrn_log_warning("route_action_limited", "action=%s/%s why=%s", call->service, call->method,
                        mrn_log_quote(text));
    else
        mrn_log_warning("route_action_failed", "action=%s/%s key=%s outcome=%s why=%s",
                        call->service, call->method, call->key, OUTCOMES[outcome],
                        mrn_log_quote(text));
}

static void fail(struct route_call *call, enum route_outcome outcome, const char *why) {
    log_failure(call, outcome, why);
    forget_body(call);
    finish(call, outcome);
}

static void leave_flight(struct route_call *call) {
    TAILQ_REMOVE(&sent, call, link);
    loop_timer_clear(call->of->loop, &call->timer);
}

static void abort_call(struct route_call *call, const char *why) {
    bool was_sent = http_call_was_sent(call->http);
    http_client_cancel(call->of->http, call->http);
    leave_flight(call);
    fail(call, was_sent ? ROUTE_LOST : ROUTE_UNAVAILABLE, why);
}

static bool is(const char *outcome, const char *wanted) {
    return outcome && !strcmp(outcome, wanted);
}

static enum route_outcome outcome_of(const struct http_answer *a) {
    const char *outcome = a->error ? NULL : http_answer_header(a, "Maroon-Outcome");
    if (!http_call_was_sent(a->call) || is(outcome, "not-started") || is(outcome, "outdated"))
        return ROUTE_UNAVAILABLE;
    if (is(outcome, "done"))
        return ROUTE_DONE;
    if (is(outcome, "failed") || is(outcome, "failed-final"))
        return ROUTE_FAILED;
    if (is(outcome, "unknown") || is(outcome, "unusable"))
        return ROUTE_THREW;
    return a->error == MRN_ERR_TIMEOUT ? ROUTE_TIMED_OUT : ROUTE_LOST;
}

static void on_reply(void *context, const struct http_answer *a) {
    struct route_call *call = context;
    enum route_outcome outcome = outcome_of(a);
    leave_flight(call);
    if (outcome > ROUTE_THREW) {
        char why[WHY_BYTES];
        snprintf(why, sizeof why, "the worker's address responded with %ld%s%.400s", a->status,
                 outcome == ROUTE_UNAVAILABLE ? ": " : "",
                 outcome == ROUTE_UNAVAILABLE && a->body ? a->body : "");
        fail(call, outcome, a->error ? a->text : why);
        return;
    }
    if (outcome == ROUTE_THREW)
        log_failure(call, outcome, "the worker's log has the exception");
    call->body_bytes = a->body_bytes;
    call->body = http_answer_take_body(a);
    finish(call, outcome);
}

static void check_accepted(void *context) {
    struct route_call *call = context;
    if (!http_call_was_sent(call->http))
        abort_call(call, "the worker is unreachable, or a computation blocks it");
}

/* ---- sending ---- */

/* Returns the limit that the call would exceed, or NULL. */
static const char *find_limit(const struct route_call *call, uint32_t action_max) {
    uint32_t total = 0, same = 0;
    for (const struct route_call *other = TAILQ_FIRST(&sent); other;
         other = TAILQ_NEXT(other, link)) {
        total++;
        same += other->method_key == call->method_key;
    }
    return same >= action_max
               ? "it has route-at-once requests in flight; raise that key, or add workers"
           : total >= call->total_max
               ? "route actions have a quarter of http-connections-max; raise that key"
               : NULL;
}

/* No header of the client's is passed on. */
static int send_request(struct route_call *call, const struct services_entry *service,
                        uint32_t timeout_ms) {
    char action[48], timeout[48], key[24 + ROUTE_CALLS_KEY_BYTES], *url;
    char caller[sizeof CALLER_HEADER + sodium_base64_ENCODED_LEN(MRN_CALLER_MAX_BYTES, BASE64)] =
        CALLER_HEADER;
    snprintf(action, sizeof action, "Maroon-Action: %u ROUTE", call->version);
    snprintf(timeout, sizeof timeout, "Connect-Timeout-Ms: %u", timeout_ms + OUTSIDE_CONNECT_MS);
    snprintf(key, sizeof key, "Idempotency-Key: %s", call->key);
    if (asprintf(&url, "%s/%s/%s", service->url, service->there, call->method) < 0)
        return MRN_ERR_NO_MEMORY;
    outside_destination_fill(url, strlen(service->url), DESTINATION_NONE);
    const struct http_tls tls = {service->ca_file, service->certificate_file, service->key_file};
    struct http_options options = {.url = url,
                                   .body = call->body,
                                   .body_bytes = call->body_bytes,
                                   .headers = {"Accept-Encoding: identity",
                                               "Content-Type: application/proto", action, timeout,
                                               key},
                                   .connect_timeout_ms = OUTSIDE_CONNECT_MS,
                                   .timeout_ms = timeout_ms,
                                   .answer_max_bytes = OUTSIDE_BODY_MAX_BYTES,
                                   .send_once = true,
                                   .await_continue = true,
                                   .cache_authorities = true,
                                   .proxy = service->proxy,
                                   .tls = &tls,
                                   .done = on_reply,
                                   .context = call};
    size_t count = 0;
    while (options.headers[count])
        count++;
    if (call->caller && call->caller->length_bytes) {
        sodium_bin2base64(caller + strlen(CALLER_HEADER), sizeof caller - strlen(CALLER_HEADER),
                          (const uint8_t *)call->caller->bytes, call->caller->length_bytes, BASE64);
        options.headers[count++] = caller;
    }
    struct otlp_headers trace;
    if (call->trace) {
        otlp_write_headers(call->trace, &trace);
        options.headers[count++] = trace.parent;
        if (*trace.state)
            options.headers[count++] = trace.state;
    }
    for (size_t i = 0; service->headers[i]; i++)
        options.headers[count++] = service->headers[i];
    int error = http_client_call(call->of->http, &options, &call->http);
    free(url);
    return error;
}

static void start(struct route_call *call) {
    const struct services_entry *service = services_find(call->of->services, call->service);
    if (!service) {
        fail(call, ROUTE_UNAVAILABLE,
             "outside-file has no section for the service; add the workers' url");
        return;
    }
    const struct policy policy = services_policy_of(service, call->method);
    call->method_key = wire_method_key(wire_name_id(call->service, strlen(call->service)),
                                       wire_name_id(call->method, strlen(call->method)));
    const char *limit = find_limit(call, policy.route_at_once);
    if (limit)
        fail(call, ROUTE_LIMITED, limit);
    else if (send_request(call, service, policy.timeout_ms))
        fail(call, ROUTE_UNAVAILABLE, "the workers' url is invalid, or there is no memory");
    else {
        forget_body(call);
        TAILQ_INSERT_TAIL(&sent, call, link);
        loop_timer_set(call->of->loop, &call->timer, OUTSIDE_CONNECT_MS, check_accepted, call);
    }
}

/* ---- the queue ---- */

void route_calls_submit(struct route_call *call) {
    atomic_fetch_add(&pending_count, 1);
    pthread_mutex_lock(&queue.mutex);
    struct outside *o = call->of = queue.open;
    if (o && TAILQ_EMPTY(&queue.calls))
        nodes_wake(o->nodes);
    if (o)
        TAILQ_INSERT_TAIL(&queue.calls, call, link);
    pthread_mutex_unlock(&queue.mutex);
    if (!o)
        fail(call, ROUTE_UNAVAILABLE, "the gateway is stopping, or has outside-file = off");
}

void route_calls_open(struct outside *o) {
    pthread_mutex_lock(&queue.mutex);
    queue.open = o;
    pthread_mutex_unlock(&queue.mutex);
}

void route_calls_send(void) {
    struct route_calls taken = TAILQ_HEAD_INITIALIZER(taken);
    pthread_mutex_lock(&queue.mutex);
    TAILQ_CONCAT(&taken, &queue.calls, link);
    pthread_mutex_unlock(&queue.mutex);
    for (struct route_call *call = TAILQ_FIRST(&taken), *next; call; call = next) {
        next = TAILQ_NEXT(call, link);
        start(call);
    }
}

void route_calls_close(void) {
    route_calls_open(NULL);
    route_calls_send();
}

bool route_calls_in_flight(void) {
    return !TAILQ_EMPTY(&sent);
}

void route_calls_abort(void) {
    while (!TAILQ_EMPTY(&sent))
        abort_call(TAILQ_FIRST(&sent), "the gateway stops; raise drain-s");
}

uint32_t route_calls_count(void) {
    return atomic_load(&pending_count);
}

void route_calls_write_totals(struct metric metric) {
    for (size_t i = 0; i < ROUTE_OUTCOMES; i++)
        metric_series(metric, "outcome", OUTCOMES[i], atomic_load(&totals[i]));
}
