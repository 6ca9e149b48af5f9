/* Answers: results, errors, states of transactions. */
#include "gateway/server/server.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/text.h"
#include "gateway/client_system.h"
#include "gateway/rest/rest.h"
#include "gateway/server/cookies.h"
#include "gateway/server/failures.h"
#include "proto/wire.h"
#include "transcode/transcode.h"
#include <maroon/error.h>

void server_respond(struct request *r, unsigned status, const char *type, void *bytes,
                    size_t length) {
    response_clear(&r->response);
    r->response.status = status;
    r->response.type = type;
    r->response.body = bytes;
    r->response.body_bytes = length;
}

void server_respond_text(struct request *r, unsigned status, const char *type, const char *text) {
    char *copy = strdup(text);
    if (copy)
        server_respond(r, status, type, copy, strlen(copy));
}

void server_header(struct request *r, const char *name, const char *value) {
    if (server_has_response(r))
        response_add_header(&r->response, name, value);
}

/* `refused`: every retry with the same Idempotency-Key gets the same error. */
static void respond_error(struct request *r, uint32_t code, unsigned status, const char *message,
                          size_t length, bool refused) {
    char *text = malloc(length + 1);
    if (!text)
        return;
    if (length)
        memcpy(text, message, length);
    text[length] = 0;
    atomic_fetch_add(&r->server->errors, 1);
    server_respond(r, status, NULL, text, length);
    r->response.failed = true;
    r->response.code = code;
    r->reason = NULL;
    server_header(r, "Maroon-Outcome", refused ? "refused" : "none");
}

/* Clients match on reasons: docs/reference/http-api.md lists them, and they must not change. */
static const char *reason_of(unsigned status) {
    switch (status) {
    case 400: return "INVALID_REQUEST";
    case 401: return "UNAUTHENTICATED";
    case 403: return "ACCESS_DENIED";
    case 404: return "NOT_FOUND";
    case 405: return "HTTP_METHOD_NOT_ALLOWED";
    case 408:
    case 504: return "TIMEOUT";
    case 413: return "REQUEST_TOO_LARGE";
    case 415: return "UNSUPPORTED_CONTENT_TYPE";
    case 421: return "WRONG_PARTITION";
    case 426: return "UPGRADE_REQUIRED";
    case 429: return "RATE_LIMITED";
    case 431: return "HEADERS_TOO_LARGE";
    case 501:
    case 505: return "UNSUPPORTED";
    case 503: return "NOT_AVAILABLE";
    default: return status < 500 ? "INVALID_REQUEST" : "INTERNAL"; /* all other statuses */
    }
}

void server_refuse(struct request *r, enum mrn_code code, unsigned status, const char *message) {
    status = status ? status : mrn_code_http_status(code);
    respond_error(r, code, status, message, strlen(message), false);
    r->reason = reason_of(status);
}

void server_refuse_for_now(struct request *r, enum mrn_code code, const char *message) {
    server_refuse(r, code, 0, message);
    server_header(r, "Retry-After", "1");
}

/* ---- of a transaction ---- */

/* A transaction that times out in the window has no id yet, and is still sent. */
bool server_may_have_sent(const struct request *r) {
    return !r->query && !r->answer.no_room &&
           (r->answer.id != MRN_GATEWAY_ID_NONE || r->answer.error == MRN_ERR_TIMEOUT);
}

/* In every answer: printf would take longer than the header does. */
static void add_number(struct request *r, const char *name, uint64_t number) {
    char text[RESPONSE_NUMBER_BYTES];
    server_header(r, name, response_number(number, text));
}

void server_add_id(struct request *r) {
    char cluster[17];
    if (r->answer.id != MRN_GATEWAY_ID_NONE)
        add_number(r, "Maroon-Tx-Id", r->answer.id);
    if (!r->answer.epoch_seq)
        return;
    add_number(r, "Maroon-Epoch", r->answer.epoch_seq);
    uint64_t number = mrn_gateway_cluster(r->server->gateway);
    for (int i = 0; i < 16; i++)
        cluster[i] = "0123456789abcdef"[number >> (60 - 4 * i) & 15];
    cluster[16] = 0;
    server_header(r, "Maroon-Cluster", cluster);
}

static void add_location(struct request *r) {
    char text[80];
    int end = snprintf(text, sizeof text, "/v1/tx/%" PRIu64, r->answer.id);
    if (r->answer.owner_mark) /* else it is a durable call that another gateway began */
        end += snprintf(text + end, sizeof text - (size_t)end, "?owner=%06" PRIx32,
                        r->answer.owner_mark);
    if (r->catalog && r->catalog->partitions > 1) /* ids repeat across partitions */
        snprintf(text + end, sizeof text - (size_t)end, "%cpartition=%u",
                 r->answer.owner_mark ? '&' : '?', r->catalog->partition);
    server_header(r, "Location", text);
}

static void answer_error(struct request *r) {
    bool has_id = r->answer.id != MRN_GATEWAY_ID_NONE && !r->query;
    switch (r->answer.error) {
    case MRN_ERR_FULL:
        limits_reached(LIMITS_WINDOW, server_limits(r->server).outstanding);
        /* Clients of Connect repeat what was `unavailable`, and nothing else. */
        server_refuse_for_now(r, r->connect ? MRN_CODE_UNAVAILABLE : MRN_CODE_RESOURCE_EXHAUSTED,
                              "too many transactions are in flight; try again");
        r->reason = "OVERLOADED";
        break;
    case MRN_ERR_OLD_CLUSTER:
        server_refuse_for_now(r, MRN_CODE_UNAVAILABLE, mrn_error_text(MRN_ERR_OLD_CLUSTER));
        break;
    case MRN_ERR_TOO_LARGE: server_refuse_too_large(r); break;
    case MRN_ERR_TIMEOUT:
        if (has_id && gateway_leaderless_us(r->server->gateway))
            server_refuse(r, MRN_CODE_DEADLINE_EXCEEDED, 0,
                          "no result yet: no leader is heard among the members or node-urls; the "
                          "transaction goes on, ask for it by its id");
        else if (has_id)
            server_refuse(r, MRN_CODE_DEADLINE_EXCEEDED, 0,
                          "no result yet; the transaction goes on, ask for it by its id");
        else if (r->query)
            server_refuse_for_now(r, MRN_CODE_UNAVAILABLE, "no node answers");
        else if (r->reads)
            server_refuse(r, MRN_CODE_DEADLINE_EXCEEDED, 0, "no node answered in time");
        else /* sealed off, and not sent again yet */
            server_refuse(r, MRN_CODE_DEADLINE_EXCEEDED, 0,
                          "no result yet; the transaction goes on");
        break;
    case MRN_ERR_CLOSED:
        server_refuse_for_now(r, MRN_CODE_UNAVAILABLE,
                              has_id ? "the gateway stops; the transaction goes on, ask for it by "
                                       "its id at another one"
                                     : "the gateway stops");
        r->reason = "GATEWAY_STOPPING";
        break;
    default: /* of enum mrn_error the few that the library gives */
        server_refuse_for_now(r, MRN_CODE_UNAVAILABLE,
                              "no node can be reached, or none grants a key range");
    }
    if (has_id) {
        r->reason = r->answer.error == MRN_ERR_TIMEOUT ? "TIMEOUT" : "OUTCOME_UNKNOWN";
        server_add_id(r);
        add_location(r);
    }
}

static void answer_async(struct request *r) {
    if (r->answer.outcome == WIRE_TX_EXECUTED) { /* the client fetches it like a late result */
        r->answer.method_key = r->method_key;
        server_on_late(r->server->gateway, &r->answer, r->caller ? r->caller->bytes : "");
    }

    char text[96];
    snprintf(text, sizeof text, "{\"id\":\"%" PRIu64 "\",\"state\":\"pending\"}", r->answer.id);
    server_respond_text(r, 202, "application/json", text);
    server_header(r, "Preference-Applied", "respond-async");
    server_add_id(r);
    add_location(r);
}

/* As the newest version that is known here has it. */
static void take_output(struct request *r) {
    const ProtobufCMessageDescriptor *output;
    struct catalog *newest = catalog_take_output(r->method_key, &output);
    if (!newest)
        return;
    catalog_give(r->catalog);
    r->catalog = newest;
    r->output = output;
    cookies_withhold(r);
}

/* The result, malloc'ed; NULL: it cannot be shown. False: a newer version may have its fields, the request is
 * suspended. */
static bool result_json(struct request *r, char **ret_json) {
    const struct mrn_gateway_answer *a = &r->answer;
    *ret_json = NULL;
    if (!r->output)
        take_output(r);
    int error = r->output
                    ? gateway_transcode_out_whole(r->output, a->bytes, a->length_bytes, ret_json)
                    : MRN_ERR_MISMATCH;
    if (error != MRN_ERR_MISMATCH)
        return true;
    if (server_look(r))
        return false;
    take_output(r);
    if (r->output && gateway_transcode_out(r->output, a->bytes, a->length_bytes, ret_json))
        *ret_json = NULL;
    return true;
}

/* HTTP clients and proxies retry 429 by themselves, so a limit that a retry would hit again is 422. */
static unsigned error_status(const struct mrn_gateway_answer *a) {
    if (mrn_gateway_is_misdirected(a))
        return 421;
    return a->permanent && a->code == MRN_CODE_RESOURCE_EXHAUSTED ? 422
                                                                  : mrn_code_http_status(a->code);
}

static void answer_failure(struct request *r) {
    const struct mrn_gateway_answer *a = &r->answer;
    struct failure_view view;
    failure_view(r, a, &view);
    const enum failure_origin origin = failure_origin(r);
    const char *message = (const char *)view.message.at;

    /* With the bug's own code, such as already_exists, the caller would take it for a refusal. */
    if (r->retries_bugs && (origin == FAILURE_BUG || origin == FAILURE_LIMIT)) {
        respond_error(r, MRN_CODE_INTERNAL, 500, message, pb_length(view.message), false);
        return;
    }

    const bool is_final =
        a->id != MRN_GATEWAY_ID_NONE && origin != FAILURE_CLUSTER && origin != FAILURE_LIMIT;
    respond_error(r, view.code,
                  view.code == a->code ? error_status(a) : mrn_code_http_status(view.code), message,
                  pb_length(view.message), is_final);
    rest_customize_error(r, view.status, view.body);
}

/* Returns NULL if the error is the method's own. */
static const char *reason_of_result(const struct mrn_gateway_answer *a) {
    if (!a->code)
        return "RESULT_NOT_JSON";
    if (a->code == UINT32_MAX)
        return "RESULT_EXPIRED";
    if (mrn_gateway_is_misdirected(a))
        return reason_of(421);
    if (a->no_room)
        return "NO_ROOM";
    if (a->code == MRN_CODE_RESOURCE_EXHAUSTED && (a->permanent || !a->epoch_seq))
        return "LIMIT_EXCEEDED";
    if (a->epoch_seq || a->id == MRN_GATEWAY_ID_NONE)
        return NULL;
    return a->code == MRN_CODE_UNKNOWN ? "OUTCOME_UNKNOWN" : "NOT_EXECUTED";
}

/* Returns true if a newer version may have the result's fields; the request is then suspended. */
static bool awaits_newer_output(struct request *r) {
    if (gateway_transcode_whole(r->output, r->answer.bytes, r->answer.length_bytes))
        return false;
    if (server_look(r))
        return true;
    take_output(r);
    return false;
}

static bool answer_route(struct request *r) {
    if (awaits_newer_output(r))
        return true;
    rest_respond(r);
    if (r->response.failed)
        r->reason = reason_of_result(&r->answer);
    server_add_id(r);
    return false;
}

static bool answer_call(struct request *r) {
    const struct mrn_gateway_answer *a = &r->answer;
    char *json = NULL;
    if (r->respond_async && (!a->code || failure_origin(r) == FAILURE_DECISION)) {
        answer_async(r);
        return false;
    }
    if (r->rest.route && !a->code)
        return answer_route(r);
    if (!a->code && cookies_must_be_withheld(r)) {
        /* An unknown field may be a cookie. JSON never shows one. */
        if (!r->json && r->output && awaits_newer_output(r))
            return true;
        cookies_withhold(r);
    }
    bool unchanged = !a->code && !r->cookies.length_bytes && server_is_unchanged(r);
    if (r->json && !a->code && !unchanged && !result_json(r, &json))
        return true;
    if (a->code == UINT32_MAX)
        server_refuse(r, MRN_CODE_DATA_LOSS, 0,
                      "the cluster no longer keeps the result of this call");
    else if (a->code)
        answer_failure(r);
    else if (json)
        server_respond(r, 200, "application/json", json, strlen(json));
    else if (r->json && !unchanged)
        server_refuse(r, MRN_CODE_INTERNAL, 0, "the result cannot be shown as JSON");
    else if (!unchanged) {
        server_respond(r, 200, "application/proto", (void *)(uintptr_t)a->bytes, a->length_bytes);
        r->answer.bytes = NULL;
    }
    if ((r->cookies.length_bytes || r->cookies.failed) && !r->response.failed)
        rest_send_cookies(r);
    if (r->response.failed)
        r->reason = r->route_call && a->code ? NULL : reason_of_result(a);
    if (a->no_room)
        server_header(r, "Retry-After", "1");
    server_add_id(r);
    if (a->code == MRN_CODE_UNKNOWN && !a->epoch_seq && !r->route_call) /* in doubt */
        add_location(r);
    return false;
}

/* ---- GET /v1/tx/<id> ---- */

static const char *state_text(const struct mrn_gateway_answer *a) {
    static const char *const states[] = {"unknown",  "pending", "committed", "executed",
                                         "rejected", "sealed",  "expired"};
    bool no_call = a->outcome == WIRE_TX_EXECUTED && a->code && !a->method_key;
    uint32_t outcome = no_call ? WIRE_TX_REJECTED : a->outcome;
    return outcome < sizeof states / sizeof states[0] ? states[outcome] : "unknown";
}

static bool answer_query(struct request *r) {
    const struct mrn_gateway_answer *a = &r->answer;
    bool executed = a->outcome == WIRE_TX_EXECUTED;
    bool is_from_page = r->head.values[HEAD_ORIGIN] || r->head.values[HEAD_FETCH_SITE];
    char *result = NULL;
    r->method_key = a->method_key;
    if (executed && !a->code && !result_json(r, &result))
        return true;
    size_t room = 256 + sizeof((struct failure_view *)0)->text +
                  (result ? strlen(result) : TEXT_ESCAPED_MAX(a->length_bytes));
    char *text = malloc(room);
    if (text) {
        size_t at = (size_t)snprintf(
            text, room, "{\"id\":\"%" PRIu64 "\",\"state\":\"%s\",\"epoch\":\"%" PRIu64 "\"", a->id,
            state_text(a), a->epoch_seq);
        if (result)
            at += (size_t)snprintf(text + at, room - at, ",\"result\":%s", result);
        else if (executed && !a->code && is_from_page) /* it may have a cookie */
            at += (size_t)snprintf(text + at, room - at, ",\"result\":null");
        else if (executed && !a->code) { /* its type is not known here */
            at += (size_t)snprintf(text + at, room - at, ",\"result\":null,\"resultProto\":\"");
            at += strlen(sodium_bin2base64(text + at, room - at, a->bytes, a->length_bytes,
                                           sodium_base64_VARIANT_ORIGINAL));
            text[at++] = '"';
        } else if (executed) {
            struct failure_view view;
            failure_view(r, a, &view);
            at += (size_t)snprintf(text + at, room - at, ",\"code\":\"%s\",\"message\":\"",
                                   mrn_code_text(view.code));
            at += text_escape(text + at, (const char *)view.message.at, pb_length(view.message));
            text[at++] = '"';
        }
        text[at++] = '}';
        server_respond(r, 200, "application/json", text, at);
    }
    free(result);
    server_add_id(r);
    return false;
}

bool server_answer(struct request *r) {
    buffers_release(&r->body_charge);
    if ((r->query && auth_refuse_result(r)) || (r->route_call && !server_take_action_result(r)))
        return false;
    if (r->answer.error)
        answer_error(r);
    else if (r->query && r->answer.outcome >= MRN_GATEWAY_WAITING)
        server_answer_task(r);
    else
        return r->query ? answer_query(r) : answer_call(r);
    return false;
}
