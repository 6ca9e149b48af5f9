#include "gateway/outside/messages.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/text.h"
#include "schema/patch.h"
#include "schema/spans.h"
#include "transcode/pb.h"
#include "transcode/transcode.h"
#include <maroon/code.h>
#include <maroon/error.h>

#define DECODED_MAX_BYTES (UINT64_C(62) << 20) /* spans of a response; nodes allow a little more */

/* ---- finding the types ---- */

/* `name` is "package.Service/Method", cut as in TaskLine.method. */
static bool serves(const struct schema *schema, const char *name) {
    size_t length = strcspn(name, "/");
    for (uint32_t i = 0; i < schema->method_count; i++)
        if (strnlen(schema->methods[i].service, 120) == length &&
            !strncmp(schema->methods[i].service, name, length))
            return true;
    return false;
}

static const struct schema_method *declaration_of(const struct schema *schema,
                                                  const Maroon__V1__Ask *external) {
    for (uint32_t i = 0; schema && i < schema->outside_count; i++)
        if (!strcmp(schema->outside[i].service, external->service) &&
            !strcmp(schema->outside[i].name, external->method))
            return &schema->outside[i];
    return NULL;
}

/* Returns the length of the request without the given fields of a patch, which come last. */
static size_t declared_bytes(const Maroon__V1__Ask *external) {
    struct pb_reader field = {.rest = bytes_of(external->request.data, external->request.len)};
    for (size_t rest_bytes = external->request.len; pb_next(&field);
         rest_bytes = pb_length(field.rest))
        if (field.number == PATCH_GIVEN_NUMBER && pb_length(field.rest) == 0)
            return external->request.len - rest_bytes;
    return external->request.len;
}

enum match { MATCH_NONE, MATCH_METHOD, MATCH_REQUEST, MATCH_APPLICATION, MATCH_VERSION };

/* Applications that come from the key `applications` have only one version. */
static enum match match_of(const struct catalog_service *service,
                           const ProtobufCMethodDescriptor *method, const Maroon__V1__Ask *external,
                           const Maroon__V1__TaskLine *task) {
    bool own = task && service->schema && serves(service->schema, task->method);
    if (own && *service->code && service->version == task->version)
        return MATCH_VERSION;
    if (!gateway_transcode_whole(method->input, external->request.data, declared_bytes(external)))
        return MATCH_METHOD;
    if (!task || (!*service->code && (own || !service->schema)))
        return MATCH_VERSION;
    return own ? MATCH_APPLICATION : MATCH_REQUEST;
}

bool messages_find(const Maroon__V1__Ask *external, const Maroon__V1__TaskLine *task,
                   struct messages *ret_messages) {
    struct catalog *catalog = catalog_take();
    enum match best = MATCH_NONE;
    *ret_messages = (struct messages){0};
    for (uint32_t i = 0; catalog && i < catalog->outside_count && best != MATCH_VERSION; i++) {
        const struct catalog_service *service = &catalog->outside[i];
        const ProtobufCMethodDescriptor *method =
            strcmp(service->descriptor->name, external->service)
                ? NULL
                : protobuf_c_service_descriptor_get_method_by_name(service->descriptor,
                                                                   external->method);
        enum match match = method ? match_of(service, method, external, task) : MATCH_NONE;
        if (match <= best)
            continue;
        best = match;
        size_t index = (size_t)(method - service->descriptor->methods);
        const struct http_rules *routes = &service->routes[index];
        const struct schema_method *declared = declaration_of(service->schema, external);
        *ret_messages =
            (struct messages){.catalog = catalog,
                              .method = method,
                              .bounds = task && declared ? declared->response : NULL,
                              .action = declared && declared->action ? declared : NULL,
                              .version = declared ? service->schema->version : 0,
                              .reads = service->reads[index],
                              .route = routes->count ? routes->list : NULL,
                              .semantics = service->schema ? service->schema->semantics : 0,
                              .exact = match == MATCH_VERSION};
    }
    if (best == MATCH_NONE)
        catalog_give(catalog);
    return best == MATCH_VERSION;
}

void messages_release(struct messages *messages) {
    catalog_give(messages->catalog);
    *messages = (struct messages){0};
}

/* ---- the request ---- */

char *messages_request(const struct messages *messages, const Maroon__V1__Ask *external, bool proto,
                       size_t *ret_bytes) {
    const ProtobufCBinaryData *request = &external->request;
    char *body = NULL;
    if (!messages->catalog)
        return NULL;
    if (proto) {
        body = malloc(request->len + 1);
        if (body && request->len)
            memcpy(body, request->data, request->len);
        *ret_bytes = request->len;
        return body;
    }
    if (gateway_transcode_out(messages->method->input, request->data, request->len, &body))
        return NULL;
    *ret_bytes = strlen(body);
    return body;
}

/* ---- the response ---- */

/* Repeats the checks of Tasks/Answer, which would give the method `resource_exhausted` although the
 * work was done. A node decodes and encodes the response in memory that grows with
 * max-transaction-bytes. */
static bool fits(const struct schema_message *bounds, const uint8_t *bytes, size_t length_bytes,
                 uint32_t transaction_bytes, char ret_error[SCHEMA_ERROR_BYTES]) {
    uint64_t needed_bytes = (UINT64_C(7) * bounds->bytes + 2048 + 7) / 8;
    if (needed_bytes > transaction_bytes) {
        snprintf(ret_error, SCHEMA_ERROR_BYTES, "decoding it needs max-transaction-bytes of %u",
                 (unsigned)needed_bytes);
        return false;
    }
    void *response = calloc(1, bounds->bytes + 1);
    snprintf(ret_error, SCHEMA_ERROR_BYTES, "the gateway is out of memory");
    struct schema_heap heap;
    schema_heap_open(&heap, DECODED_MAX_BYTES);
    bool fit = response &&
               schema_decode_spans(bounds, bytes, length_bytes, response, &heap.memory, ret_error);
    schema_heap_close(&heap);
    free(response);
    return fit;
}

uint8_t *messages_response(const struct messages *messages, const char *body, size_t body_bytes,
                           const struct rest_head *head, struct messages_format format,
                           struct messages_limits limits, size_t *ret_bytes,
                           struct outcome_verdict *v) {
    _Static_assert(TRANSCODE_TEXT_BYTES <= SCHEMA_ERROR_BYTES, "one buffer takes both");
    const ProtobufCMessageDescriptor *type = messages->method->output;
    char why[SCHEMA_ERROR_BYTES] = "the gateway is out of memory";
    uint8_t *bytes = NULL;
    int error = 0;
    *ret_bytes = 0;
    if (v->has_body && format.rest)
        error = rest_response_read(messages->route, format.style, type, body, body_bytes, &bytes,
                                   ret_bytes, why);
    else if (v->has_body)
        error = format.proto
                    ? gateway_transcode_check(type, (const uint8_t *)body, body_bytes, &bytes,
                                              ret_bytes, why)
                    : gateway_transcode_lenient(type, body, body_bytes, &bytes, ret_bytes, why);
    else if (!(bytes = malloc(1)))
        error = MRN_ERR_NO_MEMORY;
    if (!error && format.rest)
        error = rest_response_add_headers(type, head, &bytes, ret_bytes, why);
    if (error)
        snprintf(v->message, sizeof v->message, "the response is not a valid %.100s: %.256s",
                 type->name, why);
    else if (*ret_bytes > limits.response_bytes)
        snprintf(v->message, sizeof v->message, "the response has %zu bytes; the limit is %u",
                 *ret_bytes, limits.response_bytes);
    else if (messages->bounds &&
             !fits(messages->bounds, bytes, *ret_bytes, limits.transaction_bytes, why))
        snprintf(v->message, sizeof v->message, "the response does not fit %.100s: %.256s",
                 type->name, why);
    else
        return bytes;
    text_clean_string(v->message);
    v->class = OUTCOME_UNUSABLE;
    v->code = error ? MRN_CODE_INTERNAL : MRN_CODE_RESOURCE_EXHAUSTED;
    free(bytes);
    *ret_bytes = 0;
    return NULL;
}
