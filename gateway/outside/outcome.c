#include "gateway/outside/outcome.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "common/mutant.h"
#include "common/text.h"
#include "proto/actions.h"
#include "proto/refusals.h"
#include "transcode/json_tokens.h"
#include <maroon/code.h>
#include <maroon/error.h>

#define RETRY_AFTER_MAX_S 3600
#define OUTAGE_ATTEMPTS 5
#define RETURN_PAUSE_MIN_MS 1000

static void classify(struct outcome_verdict *v, enum outcome_class class, uint32_t code) {
    v->class = class;
    v->code = code;
}

/* Compares a media type, ignoring its parameters. */
static bool type_is(const char *type, const char *wanted) {
    size_t length = strlen(wanted);
    return type && !strncasecmp(type, wanted, length) && strchr("; \t", type[length]);
}

/* REST services also use types such as application/problem+json. */
static bool has_json_type(const struct outcome_reply *r) {
    static const char suffix[] = "+json";
    size_t length = r->rest && r->type ? strcspn(r->type, "; \t") : 0;
    return type_is(r->type, "application/json") ||
           (length > strlen(suffix) && type_is(r->type + length - strlen(suffix), suffix));
}

static bool header_is(const char *value, const char *wanted) {
    return value && !strcasecmp(value, wanted);
}

static bool is_success(long status) {
    return status >= 200 && status <= 299;
}

/* ---- Retry-After ---- */

/* Accepts the three forms of RFC 9110, section 5.6.7. */
static bool parse_date(const char *text, int64_t *ret_s) {
    static const char *const forms[] = {"%a, %d %b %Y %H:%M:%S", "%a, %d-%b-%y %H:%M:%S",
                                        "%a %b %d %H:%M:%S %Y"};
    for (size_t i = 0; text && i < sizeof forms / sizeof forms[0]; i++) {
        struct tm time = {0};
        if (strptime(text, forms[i], &time)) {
            *ret_s = timegm(&time);
            return true;
        }
    }
    return false;
}

static bool is_out_of_quota(const struct outcome_reply *r) {
    return (r->status == 403 || r->status == 429) && header_is(r->remaining, "0");
}

/* Services also use this header for a duration, or for milliseconds. Those are ignored. */
static bool parse_reset(const struct outcome_reply *r, int64_t *ret_s) {
    *ret_s = r->reset && is_out_of_quota(r) ? strtoll(r->reset, NULL, 10) : 0;
    return *ret_s > 0 && *ret_s <= UINT32_MAX;
}

/* A date is measured against the service's own Date header, so the two clocks need not agree. */
static uint64_t retry_after_ms(const struct outcome_reply *r) {
    int64_t until_s, now_s = r->now_s;
    uint64_t seconds = 0;
    if (r->retry_after && *r->retry_after >= '0' && *r->retry_after <= '9')
        seconds = strtoull(r->retry_after, NULL, 10);
    else if (parse_date(r->retry_after, &until_s) || parse_reset(r, &until_s)) {
        (void)parse_date(r->date, &now_s);
        seconds = until_s > now_s ? (uint64_t)(until_s - now_s) : 0;
    }
    return 1000 * (seconds < RETRY_AFTER_MAX_S ? seconds : RETRY_AFTER_MAX_S);
}

/* ---- incomplete responses ---- */

/* Returns the body's root if it is `expected` to be JSON, and is an object or an array. The caller frees `all` in any case. */
static struct token *parse_body(const struct outcome_reply *r, bool expected,
                                struct json_tokens *all) {
    if (!json_tokens_parse(all, r->body, expected ? r->body_bytes : 0, JSON_TOKENS_DEPTH_MAX))
        return NULL;
    return all->tokens->kind == TOKEN_OBJECT || all->tokens->kind == TOKEN_ARRAY ? all->tokens
                                                                                 : NULL;
}

static bool is_json(const struct outcome_reply *r) {
    struct json_tokens all;
    bool valid = parse_body(r, true, &all) != NULL;
    json_tokens_free(&all);
    return valid;
}

/* Recognizes how OpenSSL and GnuTLS report a plain response to their handshake. */
static const char *tls_hint(const char *text) {
    return strstr(text, "wrong version number") || strstr(text, "packet length too long") ||
                   strstr(text, "unexpected TLS packet")
               ? "; if the server does not use TLS on this port, change the URL to http://"
               : "";
}

/* Returns true if the attempt ended without a complete response. */
static bool judge_incomplete(const struct outcome_reply *r, struct outcome_verdict *v) {
    /* The status alone classifies a long response, except that a JSON error may hold a code. */
    if (r->error == MRN_ERR_TOO_LARGE && (is_success(r->status) || !has_json_type(r)))
        return false;
    if (!r->error && (!r->ended_by_close || is_json(r)))
        return false;
    if (r->error)
        snprintf(v->message, sizeof v->message, "%s%s", r->text, tls_hint(r->text));
    else
        snprintf(v->message, sizeof v->message,
                 "HTTP status %ld: the response may be truncated, because it has neither a "
                 "Content-Length nor chunked encoding",
                 r->status);
    classify(v,
             r->error == MRN_ERR_UNAVAILABLE || r->withheld ? OUTCOME_NOT_STARTED : OUTCOME_UNKNOWN,
             r->error == MRN_ERR_TIMEOUT ? MRN_CODE_DEADLINE_EXCEEDED : MRN_CODE_UNAVAILABLE);
    return true;
}

/* ---- 2xx ---- */

static void judge_success(const struct outcome_reply *r, struct outcome_verdict *v) {
    bool has_body = r->body_bytes > (r->rest && !r->raw ? strspn(r->body, " \t\r\n") : 0);
    classify(v, OUTCOME_UNUSABLE, MRN_CODE_INTERNAL);
    if (r->error) {
        v->code = MRN_CODE_RESOURCE_EXHAUSTED;
        snprintf(v->message, sizeof v->message, "the response body is longer than %u bytes",
                 r->body_max_bytes);
    } else if (has_body && r->encoding && *r->encoding && !header_is(r->encoding, "identity"))
        snprintf(v->message, sizeof v->message,
                 "the response has Content-Encoding %.100s, not identity", r->encoding);
    else if (has_body && !r->raw &&
             !(r->rest ? has_json_type(r) : type_is(r->type, r->wanted_type)))
        snprintf(v->message, sizeof v->message, "the response has Content-Type %.100s, not %s",
                 r->type ? r->type : "(none)", r->wanted_type);
    else {
        classify(v, OUTCOME_SUCCESS, MRN_CODE_OK);
        v->has_body = has_body;
    }
}

/* ---- errors ---- */

/* Returns the code that the Connect protocol gives to a status without one. */
static uint32_t code_of_status(long status) {
    switch (status) {
    case 400: return MRN_CODE_INTERNAL;
    case 401: return MRN_CODE_UNAUTHENTICATED;
    case 403: return MRN_CODE_PERMISSION_DENIED;
    case 404: return MRN_CODE_UNIMPLEMENTED;
    case 429:
    case 502:
    case 503:
    case 504: return MRN_CODE_UNAVAILABLE;
    default: return MRN_CODE_UNKNOWN; /* all other statuses */
    }
}

/* What an error response says, in the terms of the outcome table. */
struct error {
    uint32_t code;
    bool leaves_outcome_open;
    /* It is the result of the work. An error about the request, such as 400 or 422, may instead come from
     * a rate limit or a check of the key, while an earlier attempt has succeeded. */
    bool is_decision;
};

static bool leaves_outcome_open(uint32_t code) {
    return code == MRN_CODE_UNKNOWN || code == MRN_CODE_INTERNAL || code == MRN_CODE_DATA_LOSS ||
           code == MRN_CODE_DEADLINE_EXCEEDED || code == MRN_CODE_CANCELED;
}

/* Returns OK if the body has no Connect code. */
static uint32_t code_in(struct token *body) {
    const char *name = token_string(token_member(body, "code"));
    uint32_t code = name ? MRN_CODE_COUNT - 1 : MRN_CODE_OK;
    while (code && strcmp(mrn_code_text(code), name) != 0)
        code--;
    return code;
}

static void describe_status(const struct outcome_reply *r, struct outcome_verdict *v) {
    snprintf(v->message, sizeof v->message, "HTTP status %ld%s%.200s", r->status,
             r->location ? ", to " : "", r->location ? r->location : "");
}

/* Reads {"code": "...", "message": "..."}. */
static struct error read_connect_error(const struct outcome_reply *r, struct outcome_verdict *v) {
    struct json_tokens all;
    struct token *body = parse_body(r, type_is(r->type, "application/json"), &all);
    if (all.duplicate)
        body = NULL;
    const char *message = token_string(token_member(body, "message"));
    uint32_t code = code_in(body);
    if (message)
        snprintf(v->message, sizeof v->message, "%s", message);
    else if (!code)
        describe_status(r, v);
    json_tokens_free(&all);
    return (struct error){.code = code ? code : code_of_status(r->status),
                          .leaves_outcome_open = leaves_outcome_open(code),
                          .is_decision =
                              code == MRN_CODE_FAILED_PRECONDITION || code == MRN_CODE_NOT_FOUND};
}

static uint32_t code_of_rest_status(long status) {
    switch (status) {
    case 400:
    case 422: return MRN_CODE_INVALID_ARGUMENT;
    case 401: return MRN_CODE_UNAUTHENTICATED;
    case 403: return MRN_CODE_PERMISSION_DENIED;
    case 404: return MRN_CODE_NOT_FOUND;
    case 409: return MRN_CODE_ABORTED;
    case 501:
    case 505: return MRN_CODE_FAILED_PRECONDITION;
    default: /* all other statuses */
        return status >= 500 ? MRN_CODE_UNAVAILABLE : MRN_CODE_FAILED_PRECONDITION;
    }
}

static struct token *element_at(struct token *array, unsigned long index) {
    for (struct token *at = array + 1; at < token_after(array); at = token_after(at))
        if (!index--)
            return at;
    return NULL;
}

/* Follows a path such as "errors.0.detail". Returns NULL unless it leads to a nonempty string. */
static const char *string_at(struct token *value, const char *path) {
    while (value && *path) {
        size_t length = strcspn(path, ".");
        char key[POLICY_PATH_BYTES];
        snprintf(key, sizeof key, "%.*s", (int)length, path);
        if (value->kind == TOKEN_ARRAY && strspn(path, "0123456789") == length)
            value = element_at(value, strtoul(key, NULL, 10));
        else
            value = token_member(value, key);
        path += length + (path[length] == '.');
    }
    return value && value->length_bytes ? token_string(value) : NULL;
}

static void read_rest_message(const struct outcome_reply *r, struct token *body, const char *path,
                              struct outcome_verdict *v) {
    /* Stripe and Google; RFC 9457; OAuth2; JSON:API; and the plain forms that many others use. */
    static const char *const paths[] = {
        "error.message",   "detail",           "error_description", "message",  "error",
        "errors.0.detail", "errors.0.message", "errors.0.title",    "errors.0", "title"};
    const char *message = *path ? string_at(body, path) : NULL;
    for (size_t i = 0; !message && i < sizeof paths / sizeof paths[0]; i++)
        message = string_at(body, paths[i]);
    size_t line_bytes = type_is(r->type, "text/plain") ? strcspn(r->body, "\r\n") : 0;
    if (message)
        snprintf(v->message, sizeof v->message, "%s", message);
    else if (line_bytes)
        snprintf(v->message, sizeof v->message, "HTTP status %ld: %.*s", r->status,
                 line_bytes < 400 ? (int)line_bytes : 400, r->body);
    else
        describe_status(r, v);
}

/* A `code` in the body is the service's own, unless the service is a maroon cluster. */
static struct error read_rest_error(const struct outcome_reply *r, const struct policy *policy,
                                    struct outcome_verdict *v) {
    struct json_tokens all;
    struct token *body = parse_body(r, has_json_type(r), &all);
    uint32_t code = r->outcome ? code_in(body) : MRN_CODE_OK;
    const struct error error = {.code = code ? code : code_of_rest_status(r->status),
                                .leaves_outcome_open = leaves_outcome_open(code),
                                .is_decision = body && r->status == 402};
    read_rest_message(r, body, policy->error_message, v);
    json_tokens_free(&all);
    return error;
}

/* 499 and a 409 with Retry-After mean that the request is, or was, being processed. */
static bool is_rejected(const struct outcome_reply *r) {
    return r->status >= 400 && r->status < 499 && !(r->status == 409 && r->retry_after);
}

/* A maroon gateway that is stopping also sends 503 with Retry-After for transactions in flight. */
static bool is_not_started(const struct outcome_reply *r) {
    return r->status == 408 || r->status == 425 || r->status == 429 || is_out_of_quota(r) ||
           (r->retry_after && !r->transaction && (r->status == 503 || is_rejected(r)));
}

/* The request has reached the wrong partition, which knows nothing of earlier attempts. No `status` can
 * make that final. */
static bool is_misdirected(const struct outcome_reply *r) {
    return r->status == 421 && header_is(r->outcome, "none");
}

/* A maroon cluster has, or may have, executed a request with this key, and cannot return its result. No
 * `status` can make that final. */
static bool is_unknowable(const struct outcome_reply *r, const char *message) {
    return r->outcome &&
           (!strcmp(message, REFUSAL_KEY_REUSED) || !strcmp(message, REFUSAL_KEY_FORGOTTEN) ||
            !strcmp(message, REFUSAL_KEY_OTHER_CALLER));
}

/* The service has stored this error under the key, so every attempt has had the same result. */
static bool is_replayed(const struct outcome_reply *r) {
    return is_rejected(r) && header_is(r->replayed, "true");
}

static bool is_turned_away(const struct outcome_reply *r) {
    long status = r->status;
    return status == 301 || status == 307 || status == 308 || status == 501 || status == 505 ||
           is_rejected(r);
}

/* Without a key, the service judges a retry afresh: it may refuse a second DELETE because the first one
 * succeeded. Such a refusal speaks for the latest attempt only. */
static enum outcome_class class_of_refusal(const struct outcome_reply *r) {
    return r->keyless ? OUTCOME_TURNED_AWAY : OUTCOME_REFUSED;
}

static void judge_error(const struct outcome_reply *r, const struct policy *policy,
                        struct outcome_verdict *v) {
    const struct error error = r->rest ? read_rest_error(r, policy, v) : read_connect_error(r, v);
    uint32_t code = error.code;
    long index = r->status - POLICY_STATUS_FIRST;
    uint32_t declared = index >= 0 && index < POLICY_STATUS_COUNT ? policy->statuses[index] : 0;
    v->unknowable = is_unknowable(r, v->message);
    if (v->unknowable)
        classify(v, OUTCOME_UNKNOWN, code);
    else if (is_misdirected(r))
        classify(v, OUTCOME_NOT_STARTED, MRN_CODE_UNAVAILABLE);
    else if (declared == 1 + MRN_CODE_OK || (r->status == 304 && r->conditional)) {
        classify(v, OUTCOME_SUCCESS, MRN_CODE_OK);
        *v->message = '\0';
    } else if (declared && declared != POLICY_NOT_STARTED)
        classify(v, OUTCOME_REFUSED, declared - 1);
    else if (header_is(r->outcome, "refused"))
        classify(v, class_of_refusal(r), code);
    else if (error.leaves_outcome_open)
        classify(v, OUTCOME_UNKNOWN, code);
    else if (is_not_started(r) || (declared && !r->transaction))
        classify(v, OUTCOME_NOT_STARTED, MRN_CODE_UNAVAILABLE);
    else if ((error.is_decision || is_replayed(r)) && !header_is(r->outcome, "none"))
        classify(v, class_of_refusal(r), code);
    else
        classify(v, is_turned_away(r) ? OUTCOME_TURNED_AWAY : OUTCOME_UNKNOWN, code);
}

/* ---- actions ---- */

/* A response without one of the worker's outcomes comes from a proxy, or from another server. It can
 * prove that the action did not start, but it never ends a call. A 408 proves nothing, because some
 * proxies send it when a long attempt has left its connection idle. */
static void judge_worker(const struct outcome_reply *r, struct outcome_verdict *v) {
    if (header_is(r->outcome, "done")) {
        judge_success(r, v);
        return;
    }
    const struct error error = read_connect_error(r, v);
    v->outdated = header_is(r->outcome, "outdated");
    /* The action's `app` has thrown this, as it would in every later attempt. */
    v->unknowable =
        header_is(r->outcome, "unknown") &&
        (strstr(v->message, REFUSAL_KEY_FORGOTTEN) || strstr(v->message, REFUSAL_KEY_OTHER_CALLER));
    if (r->withheld || v->outdated || header_is(r->outcome, "not-started"))
        classify(v, OUTCOME_NOT_STARTED, MRN_CODE_UNAVAILABLE);
    else if (header_is(r->outcome, "failed"))
        classify(v, OUTCOME_TURNED_AWAY, error.code);
    else if (header_is(r->outcome, "failed-final"))
        classify(v, class_of_refusal(r), error.code);
    else if (header_is(r->outcome, "unusable"))
        classify(v, OUTCOME_UNUSABLE, MRN_CODE_INTERNAL);
    else if (!r->outcome && r->status != 408 && (is_not_started(r) || is_turned_away(r)))
        classify(v, OUTCOME_NOT_STARTED, MRN_CODE_UNAVAILABLE);
    else
        classify(v, OUTCOME_UNKNOWN, error.code);
}

void outcome_classify(const struct outcome_reply *r, const struct policy *policy,
                      struct outcome_verdict *v) {
    memset(v, 0, sizeof *v);
    if (r->unread && is_success(r->status) && !r->action) {
        classify(v, OUTCOME_SUCCESS, MRN_CODE_OK);
        return;
    }
    bool complete = !judge_incomplete(r, v);
    if (complete && r->action)
        judge_worker(r, v);
    else if (complete && is_success(r->status))
        judge_success(r, v);
    else if (complete)
        judge_error(r, policy, v);
    v->retry_after_ms = retry_after_ms(r);
    text_clean_string(v->message);

    const bool unknown = v->class == OUTCOME_UNKNOWN;
    v->throttled =
        (unknown || v->class == OUTCOME_NOT_STARTED) && (r->status == 429 || r->status == 503);
    v->of_key = r->has_queue_key && complete && !r->action && v->class == OUTCOME_NOT_STARTED;
    /* Every partition is known to recognize a retry, so its calls need not trust the proxies on the way. */
    v->may_be_resent = r->partition && r->outcome && !r->keyless && v->class == OUTCOME_NOT_STARTED;
    v->timed_out = r->error == MRN_ERR_TIMEOUT;
    /* A proxy reports its own broken connection as 502 or 503. */
    v->crashed = r->action && unknown && !r->outcome &&
                 (r->error == MRN_ERR_UNKNOWN_OUTCOME || r->status == 502 || r->status == 503);
}

bool outcome_classify_probe(const struct outcome_reply *r, struct outcome_verdict *v) {
    memset(v, 0, sizeof *v);
    if (r->outcome && !header_is(r->outcome, "not-started"))
        return true;

    if (!judge_incomplete(r, v))
        (void)read_connect_error(r, v);
    classify(v, OUTCOME_NOT_STARTED, MRN_CODE_UNAVAILABLE);
    v->retry_after_ms = retry_after_ms(r);
    text_clean_string(v->message);
    return false;
}

/* ---- the call ---- */

enum outcome_action outcome_before_attempt(const struct outcome_call *call,
                                           const struct policy *policy) {
    if (call->held == OUTCOME_HELD_UNUSABLE && policy->on_unusable == POLICY_UNUSABLE_EMPTY)
        return OUTCOME_DELIVER_EMPTY;
    if (call->reads || call->forced || !call->in_doubt)
        return OUTCOME_SEND;
    bool expired = call->age_s >= policy->retry_for_s;
    /* This hold stays as it is: it records that the work was done. */
    if (call->held == OUTCOME_HELD_UNUSABLE &&
        (policy->on_unusable != POLICY_UNUSABLE_RETRY || expired || call->keyless))
        return OUTCOME_KEEP_HELD;
    if (!expired && !call->keyless)
        return OUTCOME_SEND;
    if (call->held)
        return OUTCOME_KEEP_HELD;
    return call->keyless ? OUTCOME_HOLD_KEYLESS : OUTCOME_HOLD_EXPIRED;
}

enum outcome_action outcome_after_attempt(struct outcome_call *call, const struct policy *policy,
                                          enum outcome_class class) {
    bool last = call->attempts >= policy->attempts;
    bool waits = class == OUTCOME_NOT_STARTED && call->waited_s < policy->wait_for_s;
    bool fails = (last && !waits) || class == OUTCOME_TURNED_AWAY;
    call->held = OUTCOME_NOT_HELD;
    call->forced = false;
    if (class == OUTCOME_SUCCESS || class == OUTCOME_REFUSED)
        return OUTCOME_DELIVER;
    if (class == OUTCOME_UNUSABLE && policy->on_unusable == POLICY_UNUSABLE_EMPTY)
        return OUTCOME_DELIVER_EMPTY;
    if (call->reads)
        return fails ? OUTCOME_DELIVER : OUTCOME_SEND;
    call->in_doubt |= class == OUTCOME_UNKNOWN || class == OUTCOME_UNUSABLE;
    if (!call->in_doubt)
        return fails ? OUTCOME_FAIL_IF_UNSENT : OUTCOME_SEND;
    enum outcome_action next = outcome_before_attempt(call, policy);
    if (class == OUTCOME_UNUSABLE &&
        (policy->on_unusable != POLICY_UNUSABLE_RETRY || next != OUTCOME_SEND))
        return OUTCOME_HOLD_UNUSABLE;
    return next == OUTCOME_SEND && last ? OUTCOME_RETURN : next;
}

uint64_t outcome_pause_ms(const struct outcome_verdict *v, uint32_t attempts,
                          const struct policy *policy) {
    uint32_t doublings = attempts > 1 ? attempts - 1 : 0;
    uint64_t pause_ms = (uint64_t)policy->pause_ms << (doublings < 24 ? doublings : 24);
    pause_ms = pause_ms < policy->pause_max_ms ? pause_ms : policy->pause_max_ms;
    return v->retry_after_ms > pause_ms ? v->retry_after_ms : pause_ms;
}

bool outcome_needs_probe(const struct outcome_call *call) {
    return call->action && !MUTANT(saga_probe_skipped);
}

/* ---- the report ---- */

/* The attempt does not count, and an operator's release stays valid. An outage limits the attempts while
 * workers are down; an outdated worker keeps serving other calls, so this one backs off by itself. */
static struct outcome_report await_worker(struct outcome_call *call, const struct policy *policy,
                                          const struct outcome_verdict *v) {
    const uint64_t pause_ms = v->outdated ? call->waited_s * 1000 / 4 : v->retry_after_ms;
    const struct outcome_verdict capped = {
        .retry_after_ms = pause_ms < ACTIONS_PAUSE_MAX_MS ? pause_ms : ACTIONS_PAUSE_MAX_MS};
    call->attempts--;
    return (struct outcome_report){.action = OUTCOME_SEND,
                                   .awaits_worker = true,
                                   .retry_after_ms = outcome_pause_ms(&capped, 0, policy)};
}

/* Lengthens the backoff by up to half. Calls that failed together would otherwise retry together, and
 * overload the service again after each pause. */
static uint64_t jittered_pause_ms(const struct outcome_call *call, const struct policy *policy,
                                  const struct outcome_verdict *v) {
    const uint64_t share = (call->id * UINT64_C(0x9e3779b97f4a7c15)) >> 48; /* of 2^16 */
    struct policy own = *policy;
    own.pause_ms += (uint32_t)((policy->pause_ms / 2 * share) >> 16);
    return outcome_pause_ms(v, call->attempts, &own);
}

struct outcome_report outcome_conclude(struct outcome_call *call, const struct policy *policy,
                                       const struct outcome_verdict *v) {
    if (call->action && v->class == OUTCOME_NOT_STARTED && call->waited_s < policy->wait_for_s)
        return await_worker(call, policy, v);

    call->attempts -= v->excused;
    call->may_be_done |= !call->reads && (v->class == OUTCOME_UNKNOWN ||
                                          v->class == OUTCOME_UNUSABLE || v->may_be_resent);
    call->in_doubt |= call->may_be_done;
    struct outcome_report report = {.action = outcome_after_attempt(call, policy, v->class),
                                    .counts = !v->excused};
    if (v->unknowable && !call->reads)
        report.action = OUTCOME_HOLD_UNKNOWABLE;
    if (report.action == OUTCOME_SEND || report.action == OUTCOME_RETURN)
        report.retry_after_ms = jittered_pause_ms(call, policy, v);
    if (report.action == OUTCOME_RETURN && report.retry_after_ms < RETURN_PAUSE_MIN_MS)
        report.retry_after_ms = RETURN_PAUSE_MIN_MS;
    return report;
}

enum outcome_wire outcome_to_wire(const struct outcome_call *call, enum outcome_action action,
                                  const struct outcome_verdict *v) {
    const bool fault =
        v && (v->unsendable || v->class == OUTCOME_UNKNOWN || v->class == OUTCOME_UNUSABLE);
    const enum outcome_wire doubt = v && v->crashed ? OUTCOME_WIRE_CRASHED : OUTCOME_WIRE_UNKNOWN;
    switch (action) {
    case OUTCOME_SEND: return call->may_be_done ? doubt : OUTCOME_WIRE_LEFT;
    case OUTCOME_RETURN: return doubt;
    case OUTCOME_DELIVER: return fault ? OUTCOME_WIRE_FAULT : OUTCOME_WIRE_ANSWERED;
    case OUTCOME_DELIVER_EMPTY: return OUTCOME_WIRE_ANSWERED;
    case OUTCOME_FAIL_IF_UNSENT: return fault ? OUTCOME_WIRE_FAULT : OUTCOME_WIRE_NOT_DONE;
    case OUTCOME_HOLD_UNUSABLE:
    case OUTCOME_HOLD_EXPIRED:
    case OUTCOME_HOLD_KEYLESS:
    case OUTCOME_HOLD_UNKNOWABLE:
    case OUTCOME_KEEP_HELD: break;
    }
    return OUTCOME_WIRE_UNKNOWN;
}

/* ---- outages ---- */

/* The pause between probes equals the length of the outage so far, so it doubles. */
void outcome_outage_add(struct outcome_outage *outage, const struct policy *policy,
                        enum outcome_class class, uint64_t now_ms) {
    if (class != OUTCOME_NOT_STARTED) {
        *outage = (struct outcome_outage){0};
        return;
    }
    if (outage->attempts++ == 0)
        outage->since_ms = now_ms;
    uint64_t length_ms = now_ms - outage->since_ms;
    uint64_t pause_ms = length_ms > policy->pause_ms ? length_ms : policy->pause_ms;
    pause_ms = pause_ms < policy->pause_max_ms ? pause_ms : policy->pause_max_ms;
    pause_ms = pause_ms < OUTCOME_OUTAGE_PAUSE_MAX_MS ? pause_ms : OUTCOME_OUTAGE_PAUSE_MAX_MS;
    outage->probing = outage->attempts >= OUTAGE_ATTEMPTS && length_ms / 1000 < policy->wait_for_s;
    outage->probe_ms = now_ms + pause_ms;
}
