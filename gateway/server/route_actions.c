/* Route actions: calls that a worker serves in place of the nodes. All else about them is as for methods. */
#include "gateway/server/server.h"

#include <jansson.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/http/otlp.h"
#include "common/log.h"
#include "gateway/auth/key_owner.h"
#include "gateway/outside/route_calls.h"
#include "gateway/rest/rest.h"
#include "gateway/server/connections.h"
#include "gateway/server/failures.h"
#include "proto/caller.h"
#include "proto/reasons.h"
#include "schema/partition.h"
#include "schema/spans.h"
#include "transcode/transcode.h"

/* Each needs a second connection for its calls of methods, and half of all are left to other clients. */
#define CONNECTIONS_PER_CALL 4
#define DECODED_MAX_BYTES (UINT64_C(62) << 20)

const struct catalog_service *server_route_action(const struct request *r,
                                                  const struct target *target) {
    const struct catalog_service *service = catalog_find(r->catalog, target->service);
    return service && service->route_actions ? service : NULL;
}

/* Returns NULL if the gateway cannot read the schema. */
static const struct schema_method *declaration_of(const struct request *r, const char *method) {
    const struct schema *schema = catalog_find(r->catalog, r->service)->schema;
    for (uint32_t i = 0; schema && i < schema->outside_count; i++)
        if (!strcmp(schema->outside[i].service, r->service) &&
            !strcmp(schema->outside[i].name, method))
            return &schema->outside[i];
    return NULL;
}

bool server_message_fits(const struct schema_message *type, const void *bytes, size_t length_bytes,
                         char *ret_error) {
    struct schema_heap heap;
    void *message = calloc(1, type->bytes + 1);
    snprintf(ret_error, SCHEMA_ERROR_BYTES, "the gateway is out of memory");
    schema_heap_open(&heap, DECODED_MAX_BYTES);
    bool fit =
        message && schema_decode_spans(type, bytes, length_bytes, message, &heap.memory, ret_error);
    schema_heap_close(&heap);
    free(message);
    return fit;
}

/* ---- the request ---- */

/* Every gateway derives the same key for a retry. The request is left out, because nodes store the key. */
static void make_key(const struct request *r, struct route_call *call) {
    const char *parts[] = {auth_key_owner(r), call->service, call->method,
                           r->head.values[HEAD_KEY]};
    uint8_t hash[ROUTE_CALLS_KEY_BYTES / 2];
    if (r->head.values[HEAD_KEY]) {
        crypto_generichash_state state;
        crypto_generichash_init(&state, NULL, 0, sizeof hash);
        for (size_t i = 0; i < sizeof parts / sizeof *parts; i++)
            crypto_generichash_update(&state, (const uint8_t *)parts[i], strlen(parts[i]) + 1);
        crypto_generichash_final(&state, hash, sizeof hash);
    } else
        randombytes_buf(hash, sizeof hash);
    sodium_bin2hex(call->key, sizeof call->key, hash, sizeof hash);
}

/* No node sees the request, so the gateway checks its partition key. */
static void refuse_partition(struct request *r, const struct schema_field *key, uint32_t named) {
    char stored[REASON_STORED_BYTES];
    struct reason_message message;
    reason_print(stored, REASON_WRONG_PARTITION, "%u|%u|%s", named, r->catalog->partition,
                 key->name);
    server_refuse(r, MRN_CODE_UNIMPLEMENTED, 421,
                  reason_text(MRN_CODE_UNIMPLEMENTED, stored, &message));
}

static void on_done(void *context) {
    server_resume(context);
}

bool server_start_action(struct request *r, const struct target *target, uint8_t *bytes,
                         size_t length_bytes) {
    const struct schema_method *declared = declaration_of(r, target->method->name);
    char error[SCHEMA_ERROR_BYTES];
    struct connections_facts connections;
    connections_facts(&connections);
    const struct schema_field *key = declared ? declared->partition_key : NULL;
    const uint32_t named = key ? schema_partition_of(key, bytes, length_bytes) : 0;
    if (length_bytes > server_limits(r->server).transaction_bytes)
        server_refuse_too_large(r);
    else if (key && named != r->catalog->partition)
        refuse_partition(r, key, named);
    else if (declared && !server_message_fits(declared->request, bytes, length_bytes, error))
        server_refuse(r, MRN_CODE_INVALID_ARGUMENT, 0, error);
    else if (!declared || !(r->route_call = malloc(sizeof *r->route_call)))
        server_refuse_for_now(r, MRN_CODE_UNAVAILABLE, "the gateway is out of memory");
    if (!declared || !r->route_call) {
        free(bytes);
        buffers_release(&r->body_charge);
        return false;
    }
    *r->route_call = (struct route_call){.service = declared->service,
                                         .method = declared->name,
                                         .version = server_route_action(r, target)->schema->version,
                                         .total_max = (connections.max + CONNECTIONS_PER_CALL - 1) /
                                                      CONNECTIONS_PER_CALL,
                                         .caller = r->caller,
                                         .done = on_done,
                                         .context = r,
                                         .body = (char *)bytes,
                                         .body_bytes = length_bytes};
    make_key(r, r->route_call);
    r->route_call->trace = r->span ? &r->span->context : NULL;
    r->respond_async = false; /* there is no transaction to ask for later */
    server_suspend(r);
    route_calls_submit(r->route_call);
    return true;
}

void server_free_action(struct request *r) {
    if (r->route_call)
        free(r->route_call->body);
    free(r->route_call);
}

/* ---- the result ---- */

static void refuse_bug(struct request *r, const char *why) {
    char text[640];
    if (failures_are_visible(r))
        snprintf(text, sizeof text, "%s", why);
    else
        snprintf(text, sizeof text, "internal error in request %s", r->route_call->key);
    server_refuse(r, MRN_CODE_INTERNAL, 0, text);
}

static bool take_response(struct request *r) {
    const struct route_call *call = r->route_call;
    char why[SCHEMA_ERROR_BYTES];
    uint8_t *bytes = NULL;
    size_t length_bytes = 0;
    _Static_assert(TRANSCODE_TEXT_BYTES <= SCHEMA_ERROR_BYTES, "one buffer takes both");
    if (!gateway_transcode_check(r->output, (const uint8_t *)(call->body ? call->body : ""),
                                 call->body_bytes, &bytes, &length_bytes, why) &&
        server_message_fits(declaration_of(r, call->method)->response, bytes, length_bytes, why)) {
        r->answer.bytes = bytes;
        r->answer.length_bytes = (uint32_t)length_bytes;
        return true;
    }
    free(bytes);
    mrn_log_warning("route_action_failed", "action=%s/%s key=%s outcome=invalid why=%s",
                    call->service, call->method, call->key, mrn_log_quote(why));
    refuse_bug(r, why);
    return false;
}

static bool take_error(struct request *r) {
    const struct route_call *call = r->route_call;
    json_t *error = json_loadb(call->body, call->body_bytes, JSON_ALLOW_NUL, NULL);
    const char *name = "", *message = "the worker's error is malformed";
    (void)json_unpack(error, "{s:s, s:s}", "code", &name, "message", &message);
    uint32_t code = MRN_CODE_COUNT - 1;
    while (code && strcmp(mrn_code_text(code), name) != 0)
        code--;
    bool taken = code && call->outcome == ROUTE_FAILED;
    const char *body;
    int status;
    if (taken && !json_unpack(error, "{s:{s:i, s:s}}", "http", "status", &status, "body", &body))
        rest_customize_error(r, (unsigned)status, pb_text(body));
    if (taken)
        server_take_answer(r,
                           &(struct mrn_gateway_answer){.id = MRN_GATEWAY_ID_NONE,
                                                        .code = code,
                                                        .bytes = (const uint8_t *)message,
                                                        .length_bytes = (uint32_t)strlen(message)});
    else
        refuse_bug(r, message);
    json_decref(error);
    return taken;
}

bool server_take_action_result(struct request *r) {
    if (r->answer.bytes) /* the answer has waited for a newer version */
        return true;
    switch (r->route_call->outcome) {
    case ROUTE_DONE: return take_response(r);
    case ROUTE_FAILED:
    case ROUTE_THREW: return take_error(r);
    case ROUTE_LIMITED:
        server_refuse_for_now(r, MRN_CODE_UNAVAILABLE,
                              "too many such requests are in flight; try again");
        r->reason = "OVERLOADED";
        break;
    case ROUTE_UNAVAILABLE:
        server_refuse_for_now(r, MRN_CODE_UNAVAILABLE,
                              "no worker has accepted the request; try again");
        break;
    case ROUTE_LOST:
        server_refuse(r, MRN_CODE_UNKNOWN, 502,
                      "the worker did not respond; the request may have had an effect");
        r->reason = "OUTCOME_UNKNOWN";
        break;
    case ROUTE_TIMED_OUT:
        server_refuse(r, MRN_CODE_DEADLINE_EXCEEDED, 0,
                      "the worker did not respond in time; the request may have had an effect");
        break;
    case ROUTE_OUTCOMES: break;
    }
    return false;
}
