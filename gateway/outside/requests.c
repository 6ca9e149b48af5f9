/* Builds and sends the HTTP request of one attempt, in the protocol of its service. */
#include "gateway/outside/internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "schema/join.h"
#include "schema/schema.h"
#include <maroon/code.h>
#include <maroon/error.h>

#define OWN_HEADERS_MAX 8
#define SHAPES_MAX_BYTES 7000 /* proxies accept headers of 8 KiB */
#define SHAPES_MAX 512

_Static_assert(SERVICES_HEADERS_MAX + OWN_HEADERS_MAX <= HTTP_HEADERS_MAX, "all headers fit");

static void add_header(struct outside_request *request, const char *header) {
    request->headers[request->header_count++] = header;
}

/* A worker turns the call away if its own version is lower, or its action less safe to repeat. */
static const char *action_header(const struct messages *messages, struct outside_request *request) {
    snprintf(request->action, sizeof request->action, "Maroon-Action: %u %s", messages->version,
             messages->action->reads        ? "NO_SIDE_EFFECTS"
             : messages->action->idempotent ? "IDEMPOTENT"
                                            : "NONE");
    return request->action;
}

/* ---- the header Maroon-Shapes ----
 *
 * It lets a worker compare the call's messages with its own. The request and the response come first,
 * and each message ends with a semicolon:
 *
 *   1 string,2 int64 zigzag,3* message 2;1 enum 0..2 7;1 bool;
 *
 * A field has its number, a star if it is repeated, its kind, and then its coding, its enum's numbers or
 * its message's position. Messages that do not fit are left out, and then only a worker of the call's own
 * version accepts it. */

struct shapes {
    FILE *out;
    const struct schema_message *messages[SHAPES_MAX];
    uint32_t count;
};

static uint32_t shape_position(struct shapes *shapes, const struct schema_message *message) {
    uint32_t position = 0;
    while (position < shapes->count && shapes->messages[position] != message)
        position++;
    if (position == shapes->count && position < SHAPES_MAX)
        shapes->messages[shapes->count++] = message;
    return position;
}

static void write_enum_numbers(FILE *out, const Schema__Enum *values) {
    for (size_t first = 0, last; first < values->n_value; first = last + 1) {
        for (last = first; last + 1 < values->n_value; last++)
            if (values->value[last + 1]->number != (int64_t)values->value[last]->number + 1)
                break;
        fprintf(out, " %d", values->value[first]->number);
        if (last > first)
            fprintf(out, "..%d", values->value[last]->number);
    }
}

static void write_shape_field(struct shapes *shapes, const struct schema_field *field) {
    static const char *const KINDS[] = {
        [SCHEMA_BOOL] = "bool",   [SCHEMA_INT32] = "int32",  [SCHEMA_UINT32] = "uint32",
        [SCHEMA_ENUM] = "enum",   [SCHEMA_INT64] = "int64",  [SCHEMA_UINT64] = "uint64",
        [SCHEMA_TEXT] = "string", [SCHEMA_BYTES] = "bytes",  [SCHEMA_MESSAGE] = "message",
        [SCHEMA_FLOAT] = "float", [SCHEMA_DOUBLE] = "double"};
    const struct schema_field *value = field->element ? field->element : field;
    fprintf(shapes->out, "%u%s %s", field->number, join_is_repeated(field) ? "*" : "",
            KINDS[join_value_kind(value)]);

    if (value->coding == SCHEMA_ZIGZAG || value->coding == SCHEMA_FIXED)
        fputs(value->coding == SCHEMA_FIXED ? " fixed" : " zigzag", shapes->out);
    if (value->kind == SCHEMA_MESSAGE)
        fprintf(shapes->out, " %u", shape_position(shapes, value->message));
    if (value->kind == SCHEMA_ENUM && value->values->declared)
        write_enum_numbers(shapes->out, value->values->declared);
}

/* Returns it in the form of `field_headers`, or NULL without memory. */
static char *shapes_header(const struct schema_method *action) {
    char *text = calloc(1, SHAPES_MAX_BYTES + 2);
    struct shapes shapes = {.out = text ? fmemopen(text, SHAPES_MAX_BYTES, "w") : NULL,
                            .messages = {action->request, action->response},
                            .count = 2};
    if (!shapes.out) {
        free(text);
        return NULL;
    }

    fputs("Maroon-Shapes: ", shapes.out);
    for (uint32_t m = 0; m < shapes.count; m++) {
        for (uint32_t i = 0; i < shapes.messages[m]->field_count; i++) {
            fputs(i > 0 ? "," : "", shapes.out);
            write_shape_field(&shapes, &shapes.messages[m]->fields[i]);
        }
        fputc(';', shapes.out);
    }
    fclose(shapes.out); /* it may cut the last message, which workers then ignore */
    return text;
}

/* ---- requests ---- */

static int make_connect(const struct outside_call *call, const struct services_entry *service,
                        struct outside_request *request) {
    request->body =
        messages_request(&call->messages, call->external, call->format.proto, &request->body_bytes);
    if (!request->body)
        return MRN_ERR_NOT_FOUND;
    snprintf(request->timeout, sizeof request->timeout, "Connect-Timeout-Ms: %u",
             call->policy.timeout_ms);
    add_header(request, call->format.proto ? "Content-Type: application/proto"
                                           : "Content-Type: application/json");
    add_header(request, call->messages.action ? action_header(&call->messages, request)
                                              : "Connect-Protocol-Version: 1");
    add_header(request, request->timeout);
    /* Without `bounds`, the call has ended and its version is only a guess. */
    if (call->messages.action && call->messages.bounds &&
        !(request->field_headers = shapes_header(call->messages.action)))
        return MRN_ERR_NO_MEMORY;
    if (asprintf(&request->url, "%s/%s/%s", service->url, service->there, call->external->method) >=
        0)
        return 0;
    request->url = NULL;
    return MRN_ERR_NO_MEMORY;
}

static bool has_field_header(const struct outside_request *request, const char *name) {
    const size_t length = strlen(name);
    for (const char *at = request->field_headers; *at; at += strlen(at) + 1)
        if (strcspn(at, ":;") == length && !strncasecmp(at, name, length))
            return true;
    return false;
}

/* A field must not choose the account, the server or the idempotency key that the operator has set. */
static bool check_field_headers(const struct outside_request *request,
                                const struct services_entry *service,
                                const ProtobufCMessageDescriptor *type, char *ret_error) {
    for (unsigned i = 0; i < type->n_fields; i++) {
        const char *name = descriptors_header(&type->fields[i]);
        if (!name || !has_field_header(request, name))
            continue;
        if (services_has_header(service, name) || !strcasecmp(name, service->key_header) ||
            !strcasecmp(name, "Host") || !strcasecmp(name, "Accept-Encoding") ||
            (service->oauth.token_url && !strcasecmp(name, "Authorization"))) {
            snprintf(ret_error, TRANSCODE_TEXT_BYTES,
                     "the field %.80s cannot set the header %.80s, which the gateway sets",
                     type->fields[i].name, name);
            return false;
        }
    }
    return true;
}

/* A header without a value stops libcurl from adding its own. */
static const char *content_type(const struct outside_call *call, bool has_body) {
    if (!has_body)
        return "Content-Type:";
    if (rest_is_raw(call->messages.method->input, call->messages.route->body))
        return "Content-Type: application/octet-stream";
    return call->format.style.form ? "Content-Type: application/x-www-form-urlencoded"
                                   : "Content-Type: application/json";
}

static int make_rest(const struct outside_call *call, const struct services_entry *service,
                     struct outside_request *request, char *ret_error) {
    const struct http_rule *route = call->messages.route;
    struct rest_request rest;
    int error = rest_request_make(route, call->format.style, call->messages.method->input,
                                  call->external->request.data, call->external->request.len, &rest,
                                  ret_error);
    if (error)
        return error;
    request->verb = http_rule_verb_name(route->verb);
    request->body = rest.body;
    request->body_bytes = rest.body_bytes;
    request->field_headers = rest.headers;
    if (!has_field_header(request, "Content-Type"))
        add_header(request, content_type(call, rest.body != NULL));
    if (!services_has_header(service, "Accept") && !has_field_header(request, "Accept"))
        add_header(request, "Accept: application/json");
    if (!services_has_header(service, "User-Agent") && !has_field_header(request, "User-Agent"))
        add_header(request, SERVICES_USER_AGENT);
    /* Servers answer 411 to a POST without Content-Length. */
    bool needs_length =
        !rest.body && route->verb != HTTP_RULE_GET && route->verb != HTTP_RULE_DELETE;
    if (needs_length)
        request->body = strdup("");
    if (asprintf(&request->url, "%s%s", service->url, rest.target) < 0)
        request->url = NULL;
    free(rest.target);
    if (!check_field_headers(request, service, call->messages.method->input, ret_error))
        return MRN_ERR_INVALID;
    return request->url && (request->body || !needs_length) ? 0 : MRN_ERR_NO_MEMORY;
}

int outside_request_make(const struct outside_call *call, const struct services_entry *service,
                         struct outside_request *ret_request,
                         char ret_error[TRANSCODE_TEXT_BYTES]) {
    *ret_request = (struct outside_request){0};
    snprintf(ret_error, TRANSCODE_TEXT_BYTES, "the gateway is out of memory");
    int error = call->format.rest ? make_rest(call, service, ret_request, ret_error)
                                  : make_connect(call, service, ret_request);
    if (!error && (call->queue->destination != DESTINATION_NONE || call->messages.action))
        error = outside_destination_add_preferences(call, ret_request);
    if (error)
        outside_request_free(ret_request);
    else
        outside_destination_fill(ret_request->url, strlen(service->url), call->queue->destination);
    return error;
}

void outside_request_free(struct outside_request *request) {
    free(request->url);
    free(request->body);
    free(request->field_headers);
    request->url = request->body = request->field_headers = NULL;
}

/* A gateway that exports no spans passes on the request's span. Returns false if the call has no context. */
static bool begin_span(struct outside_call *call, const struct outside_request *request,
                       struct otlp_headers *ret_headers) {
    const Maroon__V1__Ask *external = call->external;
    if (!external->trace.len || external->trace.len > sizeof(struct wire_trace_context))
        return false;
    struct wire_trace_context parent = {0};
    memcpy(&parent, external->trace.data, external->trace.len);
    if (wire_trace_context_bytes(&parent) != external->trace.len)
        return false;

    call->span = parent.state.unsampled
                     ? NULL
                     : otlp_span_begin(&parent, OTLP_CLIENT, external->service, external->method);
    if (call->span) {
        call->span->call = external->task;
        call->span->has_call = true;
        call->span->version = external->task_version;
        call->span->attempt = external->attempts + call->attempts + 1;
        call->span->rpc = call->format.rest ? OTLP_NO_RPC : OTLP_CONNECT;
        snprintf(call->span->verb, sizeof call->span->verb, "%s",
                 request->verb ? request->verb : "POST");
        otlp_span_set_server(call->span, request->url);
    }
    otlp_write_headers(call->span ? &call->span->context : &parent, ret_headers);
    return true;
}

static bool has_own_header(const struct services_entry *service,
                           const struct outside_request *request, const char *name) {
    return services_has_header(service, name) ||
           (request->field_headers && has_field_header(request, name));
}

void outside_request_end_span(struct outside_call *call, uint32_t code, long status) {
    if (!call->span)
        return;
    call->span->failed = code != MRN_CODE_OK;
    otlp_span_end(call->span, code, (uint32_t)status);
    call->span = NULL;
}

int outside_request_send(struct outside_call *call, const struct services_entry *service,
                         const struct outside_request *request,
                         void (*done)(void *context, const struct http_answer *answer)) {
    char key[SERVICES_NAME_BYTES + 96], bearer[OAUTH_TOKEN_MAX_BYTES + 32];
    uint32_t timeout_ms = call->policy.timeout_ms;
    const char *key_header = call->messages.action ? "Idempotency-Key" : service->key_header;
    const struct http_tls tls = {service->ca_file, service->certificate_file, service->key_file};
    struct http_options options = {
        .url = request->url,
        .method = request->verb,
        .body = request->body,
        .body_bytes = request->body_bytes,
        .headers = {"Accept-Encoding: identity"},
        .connect_timeout_ms = timeout_ms < OUTSIDE_CONNECT_MS ? timeout_ms : OUTSIDE_CONNECT_MS,
        .timeout_ms = timeout_ms,
        .answer_max_bytes = OUTSIDE_BODY_MAX_BYTES,
        .send_once = true,
        /* So a worker that is stopping or blocked has certainly not started the action. */
        .await_continue = call->messages.action != NULL,
        /* A reused connection may turn out to be dead, which would put the call in doubt. */
        .fresh_connection = !*key_header,
        .cache_authorities = true,
        .more_headers = request->field_headers,
        .proxy = service->proxy,
        .follow_redirects =
            call->state.reads && !call->messages.action && call->messages.semantics >= 2,
        .tls = &tls,
        .done = done,
        .context = call};
    size_t count = 1;
    for (size_t i = 0; i < request->header_count; i++)
        options.headers[count++] = request->headers[i];
    if (*key_header) {
        snprintf(key, sizeof key, "%s: %s", key_header, call->external->key);
        options.headers[count++] = key;
    }
    if (call->token) {
        snprintf(bearer, sizeof bearer, "Authorization: Bearer %s", call->token);
        options.headers[count++] = bearer;
    }
    struct otlp_headers trace;
    if (begin_span(call, request, &trace) && !has_own_header(service, request, "traceparent")) {
        options.headers[count++] = trace.parent;
        if (*trace.state && !has_own_header(service, request, "tracestate"))
            options.headers[count++] = trace.state;
    }
    for (size_t i = 0; service->headers[i]; i++)
        options.headers[count++] = service->headers[i];
    int error = http_client_call(call->of->http, &options, &call->http);
    if (error)
        outside_request_end_span(call, MRN_CODE_INTERNAL, 0);
    return error;
}

/* No worker has the version "probe", so one that does not know probes responds `outdated`. It does that
 * only if it accepts the secret, and is not stopping. */
int outside_request_probe(struct outside_call *call, const struct services_entry *service,
                          const struct outside_request *request,
                          void (*done)(void *context, const struct http_answer *answer)) {
    char bearer[OAUTH_TOKEN_MAX_BYTES + 32];
    const struct http_tls tls = {service->ca_file, service->certificate_file, service->key_file};
    struct http_options options = {.url = request->url,
                                   .body = "",
                                   .connect_timeout_ms = OUTSIDE_CONNECT_MS,
                                   .timeout_ms = OUTSIDE_CONNECT_MS,
                                   .answer_max_bytes = OUTSIDE_BODY_MAX_BYTES,
                                   .cache_authorities = true,
                                   .proxy = service->proxy,
                                   .tls = &tls,
                                   .done = done,
                                   .context = call};

    size_t count = 0;
    options.headers[count++] = "Content-Type: application/proto";
    options.headers[count++] = "Maroon-Action: probe NONE";
    options.headers[count++] = "Idempotency-Key: probe";
    if (call->token) {
        snprintf(bearer, sizeof bearer, "Authorization: Bearer %s", call->token);
        options.headers[count++] = bearer;
    }
    for (size_t i = 0; service->headers[i]; i++)
        options.headers[count++] = service->headers[i];
    return http_client_call(call->of->http, &options, &call->worker_probe);
}
