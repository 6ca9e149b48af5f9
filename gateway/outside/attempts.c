/* One external call: fetches it from the nodes, and makes an attempt as the outcome table directs. */
#include "gateway/outside/internal.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/text.h"
#include "proto/actions.h"
#include "proto/parts.h"
#include "schema/schema.h"
#include <maroon/code.h>
#include <maroon/error.h>

#define LEARN_NS UINT64_C(5000000000)    /* gateways look for new versions every second */
#define LOG_GAP_NS UINT64_C(10000000000) /* between two failed requests of a service in the log */
#define HEADER_BYTES 1024
#define MISMATCH_PAUSE_MS 3000
#define TOLERATED_LEAD_SHARE 100 /* logical time may be ahead by this fraction of retry-for-s */
#define WAIT_FOR_DEFAULT_S 3600  /* with (maroon.semantics) = 2 */

static void attempt(void *context);

static void forget_token(struct outside_call *call) {
    if (call->token)
        explicit_bzero(call->token, strlen(call->token));
    free(call->token);
    call->token = NULL;
}

static void leave_pace(struct outside_call *call) {
    if (call->is_paced)
        pace_abandon(&call->queue->pace, &call->paced);
    call->is_paced = false;
}

void outside_call_set_stage(struct outside_call *call, enum outside_stage stage) {
    call->queue->calls[call->stage]--;
    call->queue->calls[stage]++;
    call->stage = stage;
    if (stage >= OUTSIDE_DECIDED)
        leave_pace(call);
}

void outside_call_abort(struct outside_call *call) {
    struct outside *o = call->of;
    nodes_forget(call->question);
    call->question = NULL;
    if (call->http)
        http_client_cancel(o->http, call->http);
    if (call->worker_probe)
        http_client_cancel(o->http, call->worker_probe);
    outside_request_end_span(call, MRN_CODE_UNKNOWN, 0);
    call->http = call->worker_probe = NULL;
    loop_timer_clear(o->loop, &call->timer);
    oauth_cancel(&call->token_waiter);
}

void outside_call_end(struct outside_call *call) {
    struct outside_queue *queue = call->queue;
    outside_call_abort(call);
    forget_token(call);
    leave_pace(call);
    outside_leases_remove(call);
    queue->calls[call->stage]--;
    if (call->external)
        maroon__v1__ask__free_unpacked(call->external, NULL);
    messages_release(&call->messages);
    free(call->response);
    free(call);
    queue->paused_until_ns = 0;     /* a full state may now have room for another claim */
    outside_claims_wake(queue->of); /* and the method that resumed may have made another call */
}

static bool may_send(const struct outside_call *call) {
    return !call->of->draining && outside_call_is_leased(call);
}

static uint64_t seconds_between(uint64_t since_us, uint64_t now_us) {
    return now_us > since_us ? (now_us - since_us) / 1000000 : 0;
}

static uint64_t age_by_own_clock_s(const struct outside_call *call) {
    const Maroon__V1__Ask *external = call->external;
    return seconds_between(external->first_claimed_us ? external->first_claimed_us
                                                      : external->begun_us,
                           clock_read_us(CLOCK_REALTIME));
}

/* Measured by the cluster's clock, so that a gateway whose clock is wrong holds nothing early or late. Our own
 * counts too if a gateway has found the cluster's clock ahead, because that one then misses outages. */
static void update_age(struct outside_call *call) {
    const Maroon__V1__Ask *external = call->external;
    const uint64_t now_us =
        call->fetched_us + (loop_now_ns(call->of->loop) - call->fetched_ns) / 1000;
    call->state.age_s = seconds_between(outside_first_attempt_us(call), now_us);
    call->state.waited_s = seconds_between(external->begun_us, now_us);

    const bool was_ahead =
        external->first_claimed_us != 0 && external->first_claimed_us < external->begun_us;
    if (was_ahead && age_by_own_clock_s(call) > call->state.age_s)
        call->state.age_s = age_by_own_clock_s(call);
}

/* The cluster's clock may lag after an outage, during which the service's keys expire anyway. Our own may
 * be the wrong one, so it only delays a retry. */
static bool is_expired_by_own_clock(const struct outside_call *call) {
    struct outcome_call state = call->state;
    state.age_s = age_by_own_clock_s(call);
    return outcome_before_attempt(&state, &call->policy) != OUTCOME_SEND;
}

/* If logical time is ahead, both clocks would find the call too young after an outage. A small lead is not worth a
 * commit, and a read or a request without a key has no age limit. */
static bool needs_own_clock_stored(const struct outside_call *call) {
    const uint64_t lead_s =
        seconds_between(clock_read_us(CLOCK_REALTIME), call->external->first_claimed_us);
    return lead_s > call->policy.retry_for_s / TOLERATED_LEAD_SHARE && !call->state.reads &&
           !call->state.keyless;
}

static void on_clock_stored(void *context, const struct mrn_gateway_answer *a) {
    struct outside_call *call = context;
    call->question = NULL;
    Maroon__V1__ClaimResponse *response =
        a->error || a->code ? NULL
                            : maroon__v1__claim_response__unpack(NULL, a->length_bytes, a->bytes);
    if (!response) {
        loop_timer_set(call->of->loop, &call->timer, OUTSIDE_RESEND_MS, attempt, call);
        return;
    }

    const bool is_lease_lost = response->n_over > 0;
    maroon__v1__claim_response__free_unpacked(response, NULL);
    if (is_lease_lost) {
        outside_call_end(call);
        return;
    }
    call->external->first_claimed_us = clock_read_us(CLOCK_REALTIME);
    attempt(call);
}

/* The request is sent only once the time is stored, because this gateway may not survive the attempt. */
static void store_own_clock(struct outside_call *call) {
    Maroon__V1__ClaimRequest request = MAROON__V1__CLAIM_REQUEST__INIT;
    request.gateway = call->of->number;
    request.held = &call->id;
    request.n_held = 1;
    request.clock_us = clock_read_us(CLOCK_REALTIME);
    call->question = nodes_call(call->of->nodes, "Claim", &request, on_clock_stored, call);
    if (!call->question)
        loop_timer_set(call->of->loop, &call->timer, OUTSIDE_RESEND_MS, attempt, call);
}

/* ---- after an attempt ---- */

/* Logs the first failure of a service, and its recovery. */
static void log_service(struct outside_call *call, const struct outcome_verdict *v) {
    struct outside_queue *queue = call->queue;
    bool away = (v->class == OUTCOME_UNKNOWN && !v->unknowable) || v->class == OUTCOME_NOT_STARTED;
    if (!queue->limit || away == queue->away)
        return;
    queue->away = away;
    atomic_fetch_add(&call->of->counts.away, away ? 1 : UINT64_MAX);
    if (away)
        mrn_log_warning("outside_away", "service=%s why=%s do=\"its calls are retried\"",
                        queue->name, mrn_log_quote(v->message));
    else
        mrn_log_info("outside_back", "service=%s", queue->name);
}

/* Logs where a failed request went. The path's values and the response may be private, so the line
 * has only the template and the status. A refusal is an ordinary result. */
static void log_request(const struct outside_call *call, long status, enum outcome_class class) {
    struct services_entry *service = services_find(call->of->services, call->external->service);
    uint64_t now_ns = loop_now_ns(call->of->loop);
    if (class == OUTCOME_SUCCESS || class == OUTCOME_REFUSED || !service ||
        now_ns < call->queue->quiet_until_ns)
        return;
    call->queue->quiet_until_ns = now_ns + LOG_GAP_NS;
    const struct http_rule *route = call->messages.route;
    char url[512], request[1024], status_text[24] = "none";
    snprintf(url, sizeof url, "%s", service->shown_url);
    outside_destination_fill(url, strlen(url), call->queue->destination);
    if (call->format.rest)
        snprintf(request, sizeof request, "%s %s%s", http_rule_verb_name(route->verb), url,
                 route->path);
    else
        snprintf(request, sizeof request, "POST %s/%s/%s", url, service->there,
                 call->external->method);
    if (status)
        snprintf(status_text, sizeof status_text, "%ld", status);
    mrn_log_warning("outside_request_failed", "service=%s method=%s request=%s status=%s",
                    call->queue->name, call->external->method, mrn_log_quote(request), status_text);
}

/* Masks the attempt's own token, the service's recent tokens, and the secrets of the file in a message.
 * Responses are never masked: an inserted value may also be part of the application's data. */
static void mask(struct outside_call *call, char *text) {
    const struct services_entry *service =
        services_find(call->of->services, call->external->service);
    const struct secrets own = {&call->token,
                                call->token && strlen(call->token) >= SECRETS_LEAST_BYTES};
    const struct secrets *const all[] = {
        &own, service && service->tokens ? oauth_secrets(service->tokens) : &own,
        &call->of->services->secrets};
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++)
        secrets_hide(all[i], text);
    secrets_hide_credentials(text);
}

/* Returns the call to the nodes without an attempt. */
static void postpone(struct outside_call *call, const struct outcome_verdict *v) {
    outside_call_report(call, OUTCOME_SEND, v,
                        outcome_pause_ms(v, call->state.attempts, &call->policy));
}

static void decide(struct outside_call *call, struct outcome_verdict *v) {
    memcpy(call->last_failure, v->message, sizeof call->last_failure);
    update_age(call);
    const struct outcome_report report = outcome_conclude(&call->state, &call->policy, v);
    call->attempts -= !report.counts;
    if (report.awaits_worker) {
        snprintf(v->message, sizeof v->message, ACTIONS_NO_WORKER "%.400s", call->last_failure);
        text_clean_string(v->message);
    }
    outside_call_report(call, report.action, v, report.retry_after_ms);
}

static void conclude(struct outside_call *call, struct outcome_verdict *v) {
    struct outside_queue *queue = call->queue;
    if (call->state.action && v->class == OUTCOME_NOT_STARTED &&
        v->retry_after_ms > ACTIONS_PAUSE_MAX_MS)
        v->retry_after_ms = ACTIONS_PAUSE_MAX_MS; /* a proxy cannot know when a worker returns */
    if (call->is_paced)
        pace_end(&queue->pace, &call->paced, &call->policy, queue->waiting > 0,
                 outside_now_ms(call->of), v);
    call->is_paced = false;

    mask(call, v->message);
    if (!v->excused)
        log_service(call, v);
    decide(call, v);
}

/* A 401 did no work, and may only mean that the token was revoked. The attempt is repeated with a new
 * token, but not twice in a row. Returns whether it is. */
static bool retry_with_new_token(struct outside_call *call, const struct http_answer *a) {
    const struct services_entry *service =
        services_find(call->of->services, call->external->service);
    call->token_rejected = !call->token_rejected && call->token && service && service->tokens &&
                           !a->error && a->status == 401;
    if (!call->token_rejected)
        return false;
    outside_request_end_span(call, MRN_CODE_UNAUTHENTICATED, a->status);
    oauth_reject(service->tokens, call->token);
    call->attempts--;
    call->state.attempts--;
    loop_timer_set(call->of->loop, &call->timer, 0, attempt, call);
    return true;
}

/* Returns a header that may go into a message, or NULL. Secrets are masked before it is cut. */
static const char *masked_header(struct outside_call *call, const struct http_answer *a,
                                 const char *name, char buffer[HEADER_BYTES]) {
    const char *value = http_answer_header(a, name);
    if (!value)
        return NULL;
    snprintf(buffer, HEADER_BYTES, "%s", value);
    mask(call, buffer);
    return buffer;
}

/* Whether the response has no fields. */
static bool is_unread(const struct outside_call *call) {
    return call->messages.exact && !call->messages.method->output->n_fields;
}

static const char *header_at(const void *answer, const char *name, size_t index) {
    return http_answer_header_at(answer, name, index);
}

static bool is_conditional(const struct outside_call *call) {
    const ProtobufCMessageDescriptor *type = call->messages.method->input;
    return descriptors_header_field(type, "If-None-Match") ||
           descriptors_header_field(type, "If-Modified-Since");
}

static void on_reply(void *context, const struct http_answer *a) {
    struct outside_call *call = context;
    char type[HEADER_BYTES], encoding[HEADER_BYTES], location[HEADER_BYTES];
    call->http = NULL;
    nodes_forget(call->question); /* whether anybody needs the response */
    call->question = NULL;
    loop_timer_clear(call->of->loop, &call->timer);
    if (retry_with_new_token(call, a))
        return;
    const struct outcome_reply reply = {
        .error = a->error,
        .status = a->status,
        .type = masked_header(call, a, "Content-Type", type),
        .encoding = masked_header(call, a, "Content-Encoding", encoding),
        .location = masked_header(call, a, "Location", location),
        .retry_after = http_answer_header(a, "Retry-After"),
        .date = http_answer_header(a, "Date"),
        .outcome = http_answer_header(a, "Maroon-Outcome"),
        .transaction = http_answer_header(a, "Maroon-Tx-Id"),
        .remaining = http_answer_header(a, "X-RateLimit-Remaining"),
        .reset = http_answer_header(a, "X-RateLimit-Reset"),
        .replayed = http_answer_header(a, "Idempotent-Replayed"),
        .body = a->body,
        .body_bytes = a->body_bytes,
        .ended_by_close = a->ended_by_close,
        .text = a->text,
        .wanted_type = call->format.proto ? "application/proto" : "application/json",
        .body_max_bytes = OUTSIDE_BODY_MAX_BYTES,
        .now_s = time(NULL),
        .rest = call->format.rest,
        .raw = call->format.rest &&
               rest_is_raw(call->messages.method->output, call->messages.route->response_body),
        .conditional = call->format.rest && is_conditional(call),
        .unread = is_unread(call),
        .keyless = !call->sent_key,
        .action = call->messages.action != NULL,
        .partition = call->queue->destination != DESTINATION_NONE,
        .has_queue_key = call->external->has_queue_key,
        .withheld = !http_call_was_sent(a->call)};
    const struct rest_head head = {a->status, header_at, a};
    struct outcome_verdict v;
    outcome_classify(&reply, &call->policy, &v);
    if (v.class == OUTCOME_SUCCESS)
        call->response =
            messages_response(&call->messages, a->body, a->body_bytes, &head, call->format,
                              nodes_limits(call->of->nodes), &call->response_bytes, &v);
    outside_request_end_span(call,
                             v.class == OUTCOME_SUCCESS ? MRN_CODE_OK
                             : v.code                   ? v.code
                                                        : MRN_CODE_UNKNOWN,
                             a->status);
    log_request(call, a->status, v.class);
    conclude(call, &v);
}

/* ---- an attempt ---- */

/* The durable call has ended, and its version with it. The request waits until some version declares
 * the method again; an error would reach nobody. */
static void return_undeclared(struct outside_call *call) {
    struct outcome_verdict v = {.code = MRN_CODE_UNIMPLEMENTED,
                                .retry_after_ms = call->policy.pause_max_ms};
    snprintf(v.message, sizeof v.message, "no application here declares %.100s/%.60s any more",
             call->external->service, call->external->method);
    mrn_log_warning("outside_not_declared",
                    "service=%s method=%s call=%" PRIu64
                    " do=\"activate a version that declares it: the gateway needs its types\"",
                    call->external->service, call->external->method, call->external->task);
    postpone(call, &v);
}

static void count_attempt(struct outside_call *call) {
    call->attempts++;
    call->state.attempts++;
}

/* Ends an attempt that sent nothing, and that a retry would not improve. */
static void turn_away(struct outside_call *call, uint32_t code, const char *why) {
    struct outcome_verdict v = {.class = OUTCOME_TURNED_AWAY, .code = code, .unsendable = true};
    snprintf(v.message, sizeof v.message, "cannot send %.100s/%.60s: %.300s",
             call->external->service, call->external->method, why);
    text_clean_string(v.message);
    count_attempt(call);
    decide(call, &v);
}

static void on_token(void *context, const struct outcome_verdict *failure) {
    struct outside_call *call = context;
    if (!failure) {
        attempt(call);
        return;
    }
    struct outcome_verdict v = *failure;
    count_attempt(call);
    conclude(call, &v);
}

/* Returns false if the attempt cannot be sent now; on_token or a timer then continues the call. */
static bool take_token(struct outside_call *call, const struct services_entry *service) {
    forget_token(call);
    if (!service->oauth.token_url)
        return true;
    call->token_waiter = (struct oauth_waiter){.done = on_token, .context = call};
    const char *token = oauth_token(service->tokens, &call->token_waiter);
    if (token && !(call->token = strdup(token)))
        loop_timer_set(call->of->loop, &call->timer, OUTSIDE_RESEND_MS, attempt, call);
    return call->token != NULL;
}

static void check_accepted(void *context) {
    struct outside_call *call = context;
    struct outcome_verdict v = {.class = OUTCOME_NOT_STARTED,
                                .code = MRN_CODE_UNAVAILABLE,
                                .message = "the worker is unreachable, or a computation blocks it"};
    if (http_call_was_sent(call->http))
        return;
    outside_call_abort(call);
    conclude(call, &v);
}

static void on_probed(void *context, const struct http_answer *a) {
    struct outside_call *call = context;
    const struct outcome_reply reply = {.error = a->error,
                                        .status = a->status,
                                        .type = http_answer_header(a, "Content-Type"),
                                        .retry_after = http_answer_header(a, "Retry-After"),
                                        .outcome = http_answer_header(a, "Maroon-Outcome"),
                                        .body = a->body,
                                        .body_bytes = a->body_bytes,
                                        .text = a->text,
                                        .now_s = time(NULL)};
    struct outcome_verdict v;
    call->worker_probe = NULL;
    call->worker_is_ready = outcome_classify_probe(&reply, &v);
    if (call->worker_is_ready) {
        attempt(call);
        return;
    }

    count_attempt(call);
    atomic_fetch_add(&call->of->counts.attempts, 1);
    if (retry_with_new_token(call, a))
        return;
    log_request(call, a->status, v.class);
    conclude(call, &v);
}

static void send_request(struct outside_call *call, const struct services_entry *service,
                         const struct outside_request *request) {
    assert(may_send(call));
    assert(!call->http && call->stage == OUTSIDE_SENDING); /* one attempt at a time */
    assert(outcome_before_attempt(&call->state, &call->policy) ==
           OUTCOME_SEND); /* sending is safe */
    const bool probes = outcome_needs_probe(&call->state) && !call->worker_is_ready;
    if (probes ? outside_request_probe(call, service, request, on_probed)
               : outside_request_send(call, service, request, on_reply)) {
        turn_away(call, MRN_CODE_INTERNAL, "the URL is invalid or too long");
        return;
    }
    if (probes)
        return;

    if (call->messages.action)
        loop_timer_set(call->of->loop, &call->timer, OUTSIDE_CONNECT_MS, check_accepted, call);
    count_attempt(call);
    atomic_fetch_add(&call->of->counts.attempts, 1);
}

static void send_attempt(struct outside_call *call, const struct services_entry *service) {
    struct outside_request request;
    char why[TRANSCODE_TEXT_BYTES];
    int error = outside_request_make(call, service, &request, why);
    if (error == MRN_ERR_NOT_FOUND)
        return_undeclared(call);
    else if (error == MRN_ERR_INVALID)
        turn_away(call, MRN_CODE_INVALID_ARGUMENT, why);
    else if (error)
        turn_away(call, MRN_CODE_INTERNAL, why);
    else if (take_token(call, service))
        send_request(call, service, &request);
    outside_request_free(&request);
}

/* ---- choosing the protocol ---- */

static void log_protocol(const struct outside_call *call, struct services_entry *service,
                         const char *why) {
    if (!service->told_protocol)
        mrn_log_warning("outside_protocol_mismatch", "service=%s method=%s why=%s", service->name,
                        call->external->method, mrn_log_quote(why));
    service->told_protocol = true;
}

/* Leaves the call to another gateway, or to this one after its file or its catalog has changed. */
static void leave(struct outside_call *call, const char *why) {
    struct outcome_verdict v = {.code = MRN_CODE_UNAVAILABLE, .retry_after_ms = MISMATCH_PAUSE_MS};
    snprintf(v.message, sizeof v.message, "%s", why);
    postpone(call, &v);
}

/* The error that a request in the wrong protocol gets could pass for a refusal of work that another
 * gateway has done. */
static void send_connect(struct outside_call *call, struct services_entry *service) {
    static const char why[] = "the method has a route, but the service has no `protocol` in "
                              "outside-file; add protocol = rest, or protocol = connect";
    if (call->messages.route && service->protocol == SERVICES_UNSTATED) {
        log_protocol(call, service, why);
        leave(call, why);
    } else
        send_attempt(call, service);
}

static void send_rest(struct outside_call *call, struct services_entry *service) {
    const struct http_rule *route = call->messages.route;
    if (!call->messages.catalog)
        return_undeclared(call);
    else if (!route || route->error) {
        const char *why = route ? route->error
                                : "the service has protocol = rest, but the method has no route; "
                                  "add option (google.api.http) to it, and rebuild the application";
        log_protocol(call, service, why);
        turn_away(call, MRN_CODE_UNIMPLEMENTED, why);
    } else
        send_attempt(call, service);
}

/* Another version may have other routes or JSON names, or be safe to repeat where the call's own is not. */
static bool lacks_version(const struct outside_call *call) {
    return call->messages.catalog && !call->messages.exact &&
           (call->messages.action || call->format.rest || call->external->task_version);
}

static void leave_for_version(struct outside_call *call) {
    static const char why[] =
        "the gateway knows no version of the application that matches the request";
    const uint64_t now_ns = loop_now_ns(call->of->loop);
    if (now_ns >= call->queue->quiet_until_ns) {
        call->queue->quiet_until_ns = now_ns + LOG_GAP_NS;
        mrn_log_warning("outside_version_unknown",
                        "service=%s call=%" PRIu64 " version=%" PRIu64
                        " why=%s do=\"if this persists, upgrade the nodes and the gateway\"",
                        call->external->service, call->external->task, call->external->task_version,
                        mrn_log_quote(why));
    }
    leave(call, why);
}

/* Workers remember no keys, so only the action's declaration makes a retry safe. */
static void apply_action_settings(struct outside_call *call, const struct services_entry *service) {
    const struct schema_method *action = call->messages.action;
    call->format = (struct messages_format){.proto = true};
    call->policy = services_policy_of_action(service, call->external->method);
    call->sent_key = action->idempotent;
    call->state.action = true;
    call->state.reads = action->reads;
    call->state.keyless = !action->idempotent;
    call->queue->has_unrepeatable_actions |= !action->idempotent && !action->reads;
}

static void apply_settings(struct outside_call *call, const struct services_entry *service) {
    bool rest = service->protocol == SERVICES_REST;
    const struct http_rule *route = call->messages.route;
    enum http_rule_verb verb = rest && route && !route->error ? route->verb : HTTP_RULE_POST;
    call->format = (struct messages_format){
        .proto = service->proto, .rest = rest, .style = {service->form, service->json_names}};
    call->policy = services_policy_of(service, call->external->method);
    outside_destination_limit_retries(call, service);
    if (!call->policy.has_wait_for_s && call->messages.semantics >= 2)
        call->policy.wait_for_s = WAIT_FOR_DEFAULT_S;
    if (is_unread(call)) /* releases a call that an earlier release held */
        call->policy.on_unusable = POLICY_UNUSABLE_EMPTY;
    call->sent_key = *service->key_header;
    call->state.reads = call->messages.reads || verb == HTTP_RULE_GET;
    call->state.keyless = !call->sent_key && verb != HTTP_RULE_PUT && verb != HTTP_RULE_DELETE;
}

/* Returns false if the service has no room for the call's method. */
static bool join_pace(struct outside_call *call) {
    const char *method = call->external->method;
    if (call->is_paced)
        return true;
    call->is_paced =
        pace_begin(&call->queue->pace, wire_name_id(method, strlen(method)),
                   outcome_is_unrepeatable(&call->state), outside_now_ms(call->of), &call->paced);
    return call->is_paced;
}

/* An operator's retry does not wait. */
static bool is_paused(struct outside_call *call) {
    return call->is_paced && !call->state.forced &&
           pace_is_paused(&call->queue->pace, &call->paced, outside_now_ms(call->of));
}

static void wait_out_pause(struct outside_call *call) {
    struct outcome_verdict v = {.code = MRN_CODE_UNAVAILABLE};
    snprintf(v.message, sizeof v.message, "%s",
             *call->external->message ? call->external->message
                                      : "the service has asked for a pause with Retry-After");
    outside_call_report(call, OUTCOME_SEND, &v, OUTCOME_OUTAGE_PAUSE_MAX_MS);
}

static void attempt(void *context) {
    struct outside_call *call = context;
    struct services_entry *service = services_find(call->of->services, call->external->service);
    if (!service || !may_send(call)) {
        outside_call_give_back(call);
        return;
    }
    outside_call_set_stage(call, OUTSIDE_SENDING);
    if (call->messages.action)
        apply_action_settings(call, service);
    else
        apply_settings(call, service);
    update_age(call);
    enum outcome_action action = outcome_before_attempt(&call->state, &call->policy);
    if (action != OUTCOME_SEND)
        outside_call_report(call, action, NULL, 0);
    else if (is_expired_by_own_clock(call))
        leave(call, "the call is older than retry-for-s by the gateway's clock, but not by the "
                    "cluster's; check the gateway's clock and maroonctl clock show");
    else if (needs_own_clock_stored(call))
        store_own_clock(call);
    else if (!join_pace(call))
        outside_call_give_back(call);
    else if (is_paused(call))
        wait_out_pause(call);
    else if (lacks_version(call))
        leave_for_version(call);
    else if (call->messages.action)
        send_attempt(call, service);
    else if (call->format.rest)
        send_rest(call, service);
    else
        send_connect(call, service);
}

/* ---- fetching the call ---- */

static void fetch_task(void *context);

/* A gateway may learn of a new version a little later than the version's first call. */
static void on_task(void *context, const struct mrn_gateway_answer *a) {
    struct outside_call *call = context;
    uint64_t now_ns = loop_now_ns(call->of->loop);
    call->question = NULL;
    Maroon__V1__TaskFacts *facts =
        a->error || a->code ? NULL
                            : maroon__v1__task_facts__unpack(NULL, a->length_bytes, a->bytes);
    bool too_long = !a->error && a->code == MRN_CODE_RESOURCE_EXHAUSTED;
    if (!facts && !too_long && (a->error || a->code != MRN_CODE_NOT_FOUND)) {
        loop_timer_set(call->of->loop, &call->timer, OUTSIDE_RESEND_MS, fetch_task, call);
        return;
    }
    const Maroon__V1__TaskLine unknown = MAROON__V1__TASK_LINE__INIT;
    const Maroon__V1__TaskLine *task = facts ? facts->line : too_long ? &unknown : NULL;
    /* A call that never waited, or whose result was forgotten, has no stage. */
    bool ended = !task || task->stage == MAROON__V1__STAGE__STAGE_ENDED ||
                 (facts && task->stage == MAROON__V1__STAGE__STAGE_UNKNOWN);
    if (facts && facts->line && *call->external->task_method) /* it differs after a checkpoint */
        facts->line->version = call->external->task_version;
    messages_release(&call->messages);
    bool exact = messages_find(call->external, ended ? NULL : task, &call->messages);
    if (facts)
        maroon__v1__task_facts__free_unpacked(facts, NULL);
    call->lookup_ns = call->lookup_ns ? call->lookup_ns : now_ns;
    if (exact || now_ns - call->lookup_ns >= LEARN_NS)
        attempt(call);
    else
        loop_timer_set(call->of->loop, &call->timer, OUTSIDE_RESEND_MS, fetch_task, call);
}

static void fetch_task(void *context) {
    struct outside_call *call = context;
    Maroon__V1__TaskKey key = MAROON__V1__TASK_KEY__INIT;
    key.id = call->external->task;
    call->question = nodes_read(call->of->nodes, "Show", &key, on_task, call);
    if (!call->question)
        loop_timer_set(call->of->loop, &call->timer, OUTSIDE_RESEND_MS, fetch_task, call);
}

/* The Ask usually names the version, which saves the read. */
static void find_types(struct outside_call *call) {
    Maroon__V1__TaskLine task = MAROON__V1__TASK_LINE__INIT;
    task.method = call->external->task_method;
    task.version = call->external->task_version;
    if (*task.method && messages_find(call->external, &task, &call->messages))
        attempt(call);
    else
        fetch_task(call);
}

/* ---- fetching a long request ---- */

static void fetch_part(void *context);

static void on_part(void *context, const struct mrn_gateway_answer *a) {
    struct outside_call *call = context;
    ProtobufCBinaryData *request = &call->external->request;
    call->question = NULL;
    if (!a->error && a->code == MRN_CODE_NOT_FOUND) { /* nobody needs it any more */
        outside_call_end(call);
        return;
    }
    Maroon__V1__PartResponse *part =
        a->error || a->code ? NULL
                            : maroon__v1__part_response__unpack(NULL, a->length_bytes, a->bytes);
    bool usable = part && part->data.len > 0 &&
                  part->data.len <= call->external->long_request_bytes - request->len;
    if (usable) {
        memcpy(request->data + request->len, part->data.data, part->data.len);
        request->len += part->data.len;
    }
    if (part)
        maroon__v1__part_response__free_unpacked(part, NULL);
    if (!usable)
        loop_timer_set(call->of->loop, &call->timer, OUTSIDE_RESEND_MS, fetch_part, call);
    else if (request->len < call->external->long_request_bytes)
        fetch_part(call);
    else
        find_types(call);
}

static void fetch_part(void *context) {
    struct outside_call *call = context;
    Maroon__V1__PartRequest request = MAROON__V1__PART_REQUEST__INIT;
    request.ask = call->id;
    request.offset_bytes = (uint32_t)call->external->request.len;
    call->question = nodes_read(call->of->nodes, "Part", &request, on_part, call);
    if (!call->question)
        loop_timer_set(call->of->loop, &call->timer, OUTSIDE_RESEND_MS, fetch_part, call);
}

/* The request is freed with the Ask. */
static void fetch_long_request(struct outside_call *call) {
    Maroon__V1__Ask *external = call->external;
    free(external->request.data);
    external->request = (ProtobufCBinaryData){0, NULL};
    if (external->long_request_bytes <= PARTS_MESSAGE_BYTES)
        external->request.data = malloc(external->long_request_bytes);
    if (external->request.data)
        fetch_part(call);
    else
        outside_call_give_back(call);
}

/* ---- fetching the Ask ---- */

static void fetch_ask(void *context);

/* With a low max-transaction-bytes, a method can make a request that no node can return. */
static void fail_unfetched(struct outside_call *call) {
    struct outcome_verdict v = {.class = OUTCOME_TURNED_AWAY, .code = MRN_CODE_RESOURCE_EXHAUSTED};
    snprintf(
        v.message, sizeof v.message,
        "the external request is too large for a max-transaction-bytes of %u: raise it to 65536",
        nodes_limits(call->of->nodes).transaction_bytes);
    mrn_log_warning("outside_request_too_large", "why=%s", mrn_log_quote(v.message));
    call->external = maroon__v1__ask__unpack(NULL, 0, NULL);
    if (call->external)
        outside_call_report(call, OUTCOME_FAIL_IF_UNSENT, &v, 0);
    else
        outside_call_end(call);
}

static void on_ask(void *context, const struct mrn_gateway_answer *a) {
    struct outside_call *call = context;
    call->question = NULL;
    if (!a->error && a->code == MRN_CODE_RESOURCE_EXHAUSTED) {
        fail_unfetched(call);
        return;
    }
    if (a->error || (a->code && a->code != MRN_CODE_NOT_FOUND)) {
        loop_timer_set(call->of->loop, &call->timer, OUTSIDE_RESEND_MS, fetch_ask, call);
        return;
    }
    Maroon__V1__Ask *external = call->external =
        a->code ? NULL : maroon__v1__ask__unpack(NULL, a->length_bytes, a->bytes);
    if (!external || external->id != call->id) { /* nobody needs it any more */
        outside_call_end(call);
        return;
    }
    if (!external->level) { /* see read_waiting; a claim may cross the move to a restored cluster */
        outside_call_give_back(call);
        return;
    }
    call->fetched_us = a->logical_time_us;
    call->fetched_ns = loop_now_ns(call->of->loop);
    call->state = (struct outcome_call){.id = call->id,
                                        .in_doubt = external->in_doubt,
                                        .held = outside_hold_of(external),
                                        .forced = external->released,
                                        .attempts = external->attempts};
    /* In the reason for a hold, this would suggest that the work was not done. */
    if (strncmp(external->message, ACTIONS_NO_WORKER, strlen(ACTIONS_NO_WORKER)) != 0)
        snprintf(call->last_failure, sizeof call->last_failure, "%s", external->message);
    if (external->long_request_bytes)
        fetch_long_request(call);
    else
        find_types(call);
}

static void fetch_ask(void *context) {
    struct outside_call *call = context;
    Maroon__V1__AskKey key = MAROON__V1__ASK_KEY__INIT;
    key.id = call->id;
    call->question = nodes_read(call->of->nodes, "Asked", &key, on_ask, call);
    if (!call->question)
        loop_timer_set(call->of->loop, &call->timer, OUTSIDE_RESEND_MS, fetch_ask, call);
}

void outside_call_begin(struct outside_queue *queue, uint64_t id, uint64_t claimed_ns,
                        bool has_room, const struct mrn_gateway_answer *external) {
    struct outside_call *call = calloc(1, sizeof *call);
    if (!call) /* its lease expires, and another gateway claims it */
        return;
    call->of = queue->of;
    call->queue = queue;
    call->id = id;
    call->claimed_ns = claimed_ns;
    queue->calls[OUTSIDE_FETCHING]++;
    outside_leases_add(call);
    if (!has_room || !may_send(call))
        outside_call_give_back(call);
    else if (external)
        on_ask(call, external);
    else
        fetch_ask(call);
}
