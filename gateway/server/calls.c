/* Calls and questions: from their headers to the library, and back. */
#include "gateway/server/server.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/clock.h"
#include "gateway/auth/key_owner.h"
#include "gateway/client_system.h"
#include "gateway/rest/fill.h"
#include "gateway/rest/patch.h"
#include "gateway/rest/rest.h"
#include "gateway/server/results.h"
#include "gateway/server/tracing.h"
#include "gateway/server/waits.h"
#include "gateway/watch/watch.h"
#include "proto/caller_key.h"
#include "proto/wire.h"
#include "proto/wire_hash.h"
#include "schema/schema.h"
#include "transcode/fingerprint.h"
#include "transcode/transcode.h"
#include <maroon/error.h>

#define SERVICE_BYTES 128

/* ---- the library calls back ---- */

void server_take_answer(struct request *r, const struct mrn_gateway_answer *answer) {
    free((void *)(uintptr_t)r->answer.bytes);
    r->answer = *answer;
    uint8_t *copy = malloc(answer->length_bytes ? answer->length_bytes : 1);
    if (copy && answer->length_bytes)
        memcpy(copy, answer->bytes, answer->length_bytes);
    if (!copy) { /* it is executed, but cannot be shown */
        r->answer.code = UINT32_MAX;
        r->answer.length_bytes = 0;
    }
    r->answer.bytes = copy;
}

static void on_answer(void *user, const struct mrn_gateway_answer *answer) {
    struct request *r = user;
    server_take_answer(r, answer);
    server_resume(r);
}

/* The library refused at once. */
static void answer_now(struct request *r, int error) {
    free((void *)(uintptr_t)r->answer.bytes);
    r->answer = (struct mrn_gateway_answer){.id = MRN_GATEWAY_ID_NONE, .error = error};
    server_resume(r);
}

static void on_state(void *user, const struct mrn_gateway_answer *answer) {
    struct request *r = user;
    server_take_answer(r, answer);
    bool silent = answer->error == MRN_ERR_TIMEOUT; /* nodes may answer before its time is over */
    bool ended = (answer->error && !silent) ||
                 (answer->outcome > WIRE_TX_COMMITTED && answer->outcome < MRN_GATEWAY_WAITING);
    if (ended || auth_withholds(r))
        server_resume(r);
    else if (answer->outcome >= MRN_GATEWAY_WAITING)
        server_await_task(r);
    else if (!waits_add(r))
        server_resume(r);
}

void server_on_late(void *user, const struct mrn_gateway_answer *answer, const char *caller_id) {
    struct mrn_gateway *gateway = user;
    bool begun = answer->code == WIRE_CODE_BEGUN && answer->length_bytes == sizeof answer->id &&
                 !memcmp(answer->bytes, &answer->id, sizeof answer->id);
    /* Else the nodes know what became of it; of a durable call with a key only under its first id. */
    if (answer->epoch_seq && answer->code != UINT32_MAX && !begun)
        results_put(mrn_gateway_cluster(gateway), answer, caller_id);
    waits_wake(answer->id);
}

/* ---- headers ---- */

struct preference {
    const char *name, *found; /* what follows the name */
};

static void look_for(void *user, const char *name, const char *value) {
    struct preference *p = user;
    const char *at = strcasecmp(name, "Prefer") ? NULL : value;
    while (at && *at && !p->found) {
        at += strspn(at, " \t,");
        size_t length = strcspn(at, ",;= \t");
        if (length == strlen(p->name) && !strncasecmp(at, p->name, length))
            p->found = at + length;
        at += strcspn(at, ",");
    }
}

/* "Prefer: respond-async, wait=10" (RFC 7240), also in several headers. NULL: not preferred. */
static const char *preference(const struct request *r, const char *name) {
    struct preference p = {name, NULL};
    if (r->head.values[HEAD_PREFER])
        r->transport->each(r, TRANSPORT_HEADER, look_for, &p);
    return p.found;
}

/* Returns 0 if the preference is absent, or has no number. */
static uint64_t preferred_number(const struct request *r, const char *name) {
    const char *value = preference(r, name);
    value = value ? value + strspn(value, " \t=\"") : "";
    return *value >= '0' && *value <= '9' ? strtoull(value, NULL, 10) : 0;
}

/* "wait=10": until when; 0: not at all. */
static uint64_t wait_until_ms(const struct request *r) {
    uint64_t seconds = preferred_number(r, "wait");
    seconds = seconds < WAITS_MAX_S ? seconds : WAITS_MAX_S;
    return seconds ? clock_now_ms() + seconds * 1000 : 0;
}

/* Two keys: nobody knows which one a repeat would carry. */
static const char *key_fault(const struct request *r, const char *key) {
    if (!*key || strlen(key) > SERVER_KEY_MAX_BYTES)
        return "Idempotency-Key must have 1 to 255 bytes";
    return head_differs(&r->head, HEAD_KEY) ? "several headers Idempotency-Key that differ" : NULL;
}

/* Returns false, with the answer made, when a header asks for what is not done here. */
static bool check_headers(struct request *r, struct mrn_gateway_request *call) {
    const char *key = r->head.values[HEAD_KEY];
    const char *fault = key ? key_fault(r, key) : NULL;
    if (!server_check_protocol(r, &call->timeout_us))
        return false;
    if (fault) {
        server_refuse(r, MRN_CODE_INVALID_ARGUMENT, 0, fault);
        return false;
    }
    call->key = key;
    call->key_bytes = key ? strlen(key) : 0;
    r->respond_async = preference(r, "respond-async") != NULL;
    r->retries_bugs = preference(r, "retry-bugs") != NULL;
    return true;
}

/* ---- calls ---- */

bool server_target_find(struct request *r, const char *path, struct target *ret_target,
                        const char **ret_why) {
    char name[SERVICE_BYTES];
    const char *slash = strrchr(path, '/');
    *ret_why = "no such path; calls are POST /package.Service/Method or a route that /v1/services "
               "lists, the gateway's own paths "
               "/healthz /readyz /metrics /v1/status /v1/services /v1/openapi.json /v1/monitor "
               "/v1/tx/ID";
    if (!slash || slash == path || (size_t)(slash - path - 1) >= sizeof name)
        return false;
    memcpy(name, path + 1, (size_t)(slash - path - 1));
    name[slash - path - 1] = 0;
    catalog_give(r->catalog);
    r->catalog = catalog_take();
    const struct catalog_service *s = catalog_find(r->catalog, name);
    const ProtobufCMethodDescriptor *m =
        s ? protobuf_c_service_descriptor_get_method_by_name(s->descriptor, slash + 1) : NULL;
    if (m && s->internal[m - s->descriptor->methods])
        m = NULL;
    if (s || strchr(name, '.')) /* otherwise the client probably meant a REST route */
        *ret_why = s ? "the service has no such method" : "no such service";
    if (m && http_rule_webhook(&s->allow[m - s->descriptor->methods])) {
        *ret_why = "the method is a webhook, which only its REST route can call";
        m = NULL;
    }
    const ProtobufCMethodDescriptor *watched = m ? s->watches[m - s->descriptor->methods] : NULL;
    if (watched)
        *ret_target = (struct target){s->descriptor->name, watched, true, m};
    else if (m)
        *ret_target =
            (struct target){s->descriptor->name, m, s->reads[m - s->descriptor->methods], NULL};
    return m != NULL;
}

/* Canonical bytes of the body; NULL, with the answer made, when it is none of the method's. A newer version may
 * know its fields: then NULL, and it is routed again. */
static uint8_t *read_body(struct request *r, const ProtobufCMethodDescriptor *m,
                          size_t *ret_length_bytes) {
    char text[TRANSCODE_TEXT_BYTES] = "";
    uint8_t *bytes = NULL;
    if (!server_decode_body(r))
        return NULL;
    int error = r->route  ? rest_read_request(r, &bytes, ret_length_bytes, text)
                : r->json ? gateway_transcode_in(m->input, r->body, r->body_bytes, &bytes,
                                                 ret_length_bytes, text)
                          : gateway_transcode_check(m->input, (const uint8_t *)r->body,
                                                    r->body_bytes, &bytes, ret_length_bytes, text);
    if (!error && r->retries_bugs && !r->route && !r->json &&
        !gateway_transcode_whole(m->input, (const uint8_t *)r->body, r->body_bytes)) {
        /* Another partition has a newer version, and relies on these fields. */
        snprintf(text, sizeof text,
                 "the request has fields that %.100s lacks in this partition; "
                 "deploy the same version in all partitions",
                 m->input->name);
        free(bytes);
        error = MRN_ERR_MALFORMED;
    }
    if (!error && !r->route && !r->json) {
        struct buffer given = {0};
        rest_patch_keep(m->input, bytes_of(r->body, r->body_bytes), &given);
        r->rest.derived_bytes = (uint32_t)given.length_bytes;
        error = rest_append_derived(&given, &bytes, ret_length_bytes);
    }
    if (!error)
        return bytes;
    r->routes_again = error == MRN_ERR_MALFORMED && server_look(r);
    if (r->routes_again) {
        r->malformed = strdup(text);
        return NULL;
    }
    server_refuse(
        r, error == MRN_ERR_MALFORMED ? MRN_CODE_INVALID_ARGUMENT : MRN_CODE_RESOURCE_EXHAUSTED, 0,
        text);
    return NULL;
}

static int submit(struct request *r, const ProtobufCMessageDescriptor *type,
                  const struct mrn_gateway_request *call, uint64_t epoch_seq) {
    const struct mrn_gateway_read read = {.service = call->service,
                                          .method = call->method,
                                          .bytes = call->bytes,
                                          .length_bytes = call->length_bytes,
                                          .epoch_seq = epoch_seq,
                                          .timeout_us = call->timeout_us};
    if (r->reads)
        return mrn_gateway_read_as(r->server->gateway, r->caller, &read, on_answer, r);

    size_t fingerprint_bytes = call->length_bytes - r->rest.derived_bytes;
    uint8_t *fingerprint =
        call->key ? transcode_fingerprint(type, call->bytes, &fingerprint_bytes) : NULL;
    if (fingerprint && r->rest.derived_bytes) {
        const uint8_t *end = (const uint8_t *)call->bytes + call->length_bytes;
        struct buffer digest = {0};
        rest_patch_digest((struct bytes){end - r->rest.derived_bytes, end}, &digest);
        (void)rest_append_derived(&digest, &fingerprint, &fingerprint_bytes);
    }
    if (call->key && !fingerprint)
        return MRN_ERR_NO_MEMORY;
    const bool has_cookie = call->key && r->head.values[HEAD_COOKIE] && *auth_key_owner(r) &&
                            !r->head.values[HEAD_AUTHORIZATION];
    const struct gateway_submit_options options = {
        .trace = r->span ? &r->span->context : NULL,
        .derived_bytes = r->rest.derived_bytes,
        .fingerprint = fingerprint,
        .fingerprint_bytes = fingerprint_bytes,
        .answer_when_accepted = r->respond_async,
        .retries_bugs = r->retries_bugs,
        .guest_key = has_cookie ? r->head.values[HEAD_KEY] : NULL,
        .first_attempt_us = preferred_number(r, "first-attempt")};

    /* Nodes scope only the key of a call that has a caller. */
    struct mrn_gateway_request sent = *call;
    struct caller_key scoped;
    if (has_cookie && !r->caller) {
        scoped =
            caller_key_make(wire_hash_blake2b(call->key, call->key_bytes).bytes, auth_key_owner(r));
        sent.key = &scoped;
        sent.key_bytes = sizeof scoped;
    }
    int error = gateway_submit_with(r->server->gateway, r->caller, &sent, &options, on_answer, r);
    free(fingerprint);
    return error;
}

/* Watches have their own limit, so a crowded gateway accepts them. */
static bool start_watch(struct request *r, const struct target *target,
                        struct mrn_gateway_request *call) {
    struct query_cursor cursors[QUERY_CURSORS];
    if (!watch_read_headers(r, target, cursors))
        return false;
    uint8_t *bytes = read_body(r, target->method, &call->length_bytes);
    if (!bytes)
        return r->routes_again;
    server_body_free(r);
    call->bytes = bytes;
    bool waits = watch_open(r, target, call, cursors);
    free(bytes);
    return waits;
}

static bool refuse_watch(struct request *r) {
    if (server_look(r)) /* a new version may have made it a read */
        return r->routes_again = true;
    server_refuse(r, MRN_CODE_UNKNOWN, 406,
                  "only a read method can be watched; declare it with `option idempotency_level = "
                  "NO_SIDE_EFFECTS`, or remove `Accept: text/event-stream`");
    return false;
}

/* A read with a key always runs as a transaction, but from semantics 2 on without the key. */
static bool stores_key(const struct request *r, const struct target *target) {
    const struct catalog_service *service = catalog_find(r->catalog, target->service);
    return !target->reads || !service || service->semantics < 2;
}

/* Nodes refuse such a request with an error that reads like the method's own. */
static bool exceeds_bounds(const struct request *r, const struct mrn_gateway_request *call) {
    const struct schema *schema = catalog_find(r->catalog, call->service)->schema;
    char error[SCHEMA_ERROR_BYTES];
    for (uint32_t i = 0; schema && i < schema->method_count; i++) {
        const struct schema_method *method = &schema->methods[i];
        if (!strcmp(method->name, call->method) && !strcmp(method->service, call->service))
            return !server_message_fits(method->request, call->bytes, call->length_bytes, error);
    }
    return false;
}

bool server_start_call(struct request *r, const struct target *target) {
    bool is_action = server_route_action(r, target) != NULL;
    bool watches = !is_action && watch_choose(r, target);
    struct mrn_gateway_request call = {.service = target->service, .method = target->method->name};
    uint64_t epoch_seq;
    tracing_begin_request(r, target);
    if (auth_refuse_call(r, target))
        return r->routes_again;
    if ((r->get && !r->route && !server_take_query(r)) || !check_headers(r, &call) ||
        server_refuse_foreign(r))
        return false;
    if (watches)
        return start_watch(r, target, &call);
    if (server_refuse_crowded(r))
        return false;
    if ((!target->reads || is_action) && watch_is_demanded(r))
        return refuse_watch(r);
    r->reads = server_is_read(r, target, &epoch_seq);
    uint8_t *bytes =
        server_has_response(r) ? NULL : read_body(r, target->method, &call.length_bytes);
    if (!bytes)
        return r->routes_again;
    if (!server_body_pin(r, call.length_bytes)) {
        free(bytes);
        return false;
    }
    if (call.key && !stores_key(r, target))
        call.key = NULL;
    call.bytes = bytes;
    r->service = target->service;
    if (r->respond_async && exceeds_bounds(r, &call))
        r->respond_async = false;
    if (r->retries_bugs && catalog_find(r->catalog, r->service)->semantics < 2)
        r->retries_bugs = false;
    r->output = target->method->output;
    server_call_started(r, call.service, call.method);
    r->looked = false; /* there may be a new version until it is answered */
    if (is_action)
        return server_start_action(r, target, bytes, call.length_bytes);
    server_hold(r);
    int error = submit(r, target->method->input, &call, epoch_seq);
    free(bytes);
    if (error)
        answer_now(r, error);
    return true;
}

/* ---- GET /v1/tx/<id> ---- */

/* ?owner=, as Location says it; 0 when there is none. */
static bool owner_named(struct request *r, uint32_t *ret_mark) {
    const char *text = server_argument(r, "owner");
    size_t digits = text ? strspn(text, "0123456789abcdefABCDEF") : 0;
    *ret_mark = text ? (uint32_t)strtoul(text, NULL, 16) : 0;
    return !text || (digits && digits <= 6 && !text[digits] && *ret_mark);
}

/* Ids repeat across partitions. Returns true, with the answer made, unless ?partition= is absent or names
 * this one. */
static bool refuse_other_partition(struct request *r) {
    const char *named = server_argument(r, "partition");
    if (!named)
        return false;
    char own[16];
    struct catalog *catalog = catalog_take();
    const bool known = catalog && catalog->partitions > 0;
    snprintf(own, sizeof own, "%u", known ? catalog->partition : 0);
    catalog_give(catalog);
    if (!known)
        server_refuse_for_now(r, MRN_CODE_UNAVAILABLE, "no node has reported its partition yet");
    else if (strcmp(named, own) != 0)
        server_refuse(r, MRN_CODE_UNIMPLEMENTED, 421,
                      "the transaction belongs to another partition; send the request there");
    return server_has_response(r);
}

/* What came late is here; of the rest the nodes know. */
static bool is_kept(struct request *r) {
    struct mrn_gateway_answer kept;
    if (!results_get(mrn_gateway_cluster(r->server->gateway), r->asked_id, r->asked_mark, r->caller,
                     &kept))
        return false;
    if (kept.code == WIRE_CODE_BEGUN && kept.length_bytes == sizeof r->asked_id) {
        memcpy(&r->asked_id, kept.bytes, sizeof r->asked_id); /* a durable call: of this id */
        r->asked_mark = 0;
        free((void *)(uintptr_t)kept.bytes);
        return false;
    }
    free((void *)(uintptr_t)r->answer.bytes);
    r->answer = kept;
    return true;
}

void server_ask(struct request *r) {
    if (is_kept(r)) {
        server_resume(r);
        return;
    }
    int error = mrn_gateway_query_as(r->server->gateway, r->caller, r->asked_id, r->asked_mark,
                                     on_state, r);
    if (error)
        answer_now(r, error);
}

bool server_start_query(struct request *r, const char *text) {
    char *end;
    errno = 0;
    r->asked_id = strtoull(text, &end, 10);
    if (*text < '0' || *text > '9' || *end || errno) {
        server_refuse(r, MRN_CODE_INVALID_ARGUMENT, 0, "a transaction id is a number");
        return false;
    }
    if (!owner_named(r, &r->asked_mark)) {
        server_refuse(r, MRN_CODE_INVALID_ARGUMENT, 0,
                      "owner is one to six hexadecimal digits, as Location names them");
        return false;
    }
    if (server_has_response(r) || refuse_other_partition(r) || server_refuse_crowded(r))
        return false;
    r->query = true;
    if (is_kept(r))
        return server_answer(r);
    r->wait_until_ms = wait_until_ms(r);
    server_suspend(r);
    server_ask(r);
    return true;
}
