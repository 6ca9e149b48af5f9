/* What can be called here: /v1/services, and an OpenAPI document that clients are made from. */
#include "gateway/server/server.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include <jansson.h>

#include "gateway/server/waits.h"
#include "gateway/transcode/schema.h"

#define ERROR_SCHEMA "connect.Error"
#define STATE_SCHEMA "maroon.TransactionState"
#define HOST_MAX_BYTES 260

/* Each adds one service to `into`; false: no memory. */
typedef bool add_service(json_t *into, const struct catalog_service *service);

static bool each_service(json_t *into, add_service *add) {
    struct catalog *catalog = catalog_take();
    uint32_t i = 0;
    while (i < catalog->service_count && add(into, &catalog->services[i]))
        i++;
    bool all = i == catalog->service_count;
    catalog_give(catalog);
    return all;
}

/* Takes the document. */
static void respond(struct request *r, json_t *document) {
    char *text = document ? json_dumps(document, JSON_INDENT(2)) : NULL;
    json_decref(document);
    if (text)
        server_respond(r, 200, "application/json", text, strlen(text));
    else
        server_refuse(r, MRN_CODE_UNAVAILABLE, 0, "no memory for it");
}

/* ---- /v1/services ---- */

static json_t *list_method(const struct catalog_service *service, unsigned place) {
    const ProtobufCServiceDescriptor *s = service->descriptor;
    const ProtobufCMethodDescriptor *m = &s->methods[place];
    json_t *method =
        json_pack("{s:s, s:s+++, s:s, s:s}", "name", m->name, "path", "/", s->name, "/", m->name,
                  "request", m->input->name, "response", m->output->name);
    if (service->reads[place]) /* as in the .proto */
        json_object_set_new(method, "idempotencyLevel", json_string("NO_SIDE_EFFECTS"));
    if (service->durable[place])
        json_object_set_new(method, "durable", json_true());
    return method;
}

static bool list_service(json_t *into, const struct catalog_service *service) {
    json_t *methods = json_array();
    for (unsigned i = 0; i < service->descriptor->n_methods; i++)
        if (!service->internal[i] && json_array_append_new(methods, list_method(service, i))) {
            json_decref(methods);
            return false;
        }
    json_t *listed = json_pack("{s:s, s:s, s:I, s:o}", "name", service->descriptor->name,
                               "application", service->application, "version",
                               (json_int_t)service->version, "methods", methods);
    if (*service->code)
        json_object_set_new(listed, "code", json_string(service->code));
    return !json_array_append_new(into, listed);
}

void server_services(struct request *r) {
    json_t *services = json_array();
    bool whole = each_service(services, list_service);
    json_t *document = json_pack("{s:o, s:s}", "services", services, "openapi", "/v1/openapi.json");
    if (!whole) {
        json_decref(document);
        document = NULL;
    }
    respond(r, document);
}

/* ---- /v1/openapi.json ---- */

static json_t *header(const char *says) {
    return json_pack("{s:s, s:{s:s}}", "description", says, "schema", "type", "string");
}

/* The answer 200 of a call or a question, or an error's. */
static json_t *answer(const char *says, json_t *schema) {
    return json_pack("{s:s, s:{s:o, s:o}, s:{s:{s:o}}}", "description", says, "headers",
                     "Maroon-Tx-Id", header("id of the transaction"), "Maroon-Epoch",
                     header("epoch that holds it"), "content", "application/json", "schema",
                     schema);
}

static json_t *error_answer(void) {
    json_t *error = answer("the call failed; `code` is one of the Connect protocol",
                           json_pack("{s:s}", "$ref", SCHEMA_PREFIX ERROR_SCHEMA));
    json_object_set_new(json_object_get(error, "headers"), "Maroon-Outcome",
                        header("`refused` if every retry with the same Idempotency-Key gets this "
                               "error, otherwise `none`"));
    return error;
}

/* A call that changes nothing can also be a GET, with its request in the query. */
static json_t *get(const ProtobufCServiceDescriptor *service, const ProtobufCMethodDescriptor *m) {
    json_t *encoding =
        json_pack("{s:s, s:s, s:b, s:{s:s, s:[s]}}", "name", "encoding", "in", "query", "required",
                  1, "schema", "type", "string", "enum", "json");
    json_t *message =
        json_pack("{s:s, s:s, s:b, s:{s:{s:o}}}", "name", "message", "in", "query", "required", 1,
                  "content", "application/json", "schema", gateway_schema_reference(m->input));
    return json_pack(
        "{s:s+++, s:[s], s:[o, o], s:{s:o, s:o}}", "operationId", "get.", service->name, ".",
        m->name, "tags", service->name, "parameters", encoding, message, "responses", "200",
        answer("answered", gateway_schema_reference(m->output)), "default", error_answer());
}

static json_t *header_parameter(const char *name, const char *description, json_t *schema) {
    return json_pack("{s:s, s:s, s:s, s:o}", "name", name, "in", "header", "description",
                     description, "schema", schema);
}

static json_t *call_parameters(void) {
    return json_pack(
        "[o, o, o]",
        header_parameter("Idempotency-Key",
                         "a retry with the same key returns the first result and has no effect",
                         json_pack("{s:s, s:i, s:i}", "type", "string", "minLength", 1, "maxLength",
                                   MRN_GATEWAY_KEY_MAX_BYTES)),
        header_parameter("Prefer", "respond-async: return 202 as soon as the transaction is sent",
                         json_pack("{s:s, s:[s]}", "type", "string", "enum", "respond-async")),
        header_parameter("Connect-Timeout-Ms",
                         "how long to wait for the result; the transaction continues after a 504",
                         json_pack("{s:s, s:s}", "type", "string", "pattern", "^[0-9]{1,10}$")));
}

static json_t *state_reference(void) {
    return json_pack("{s:s}", "$ref", SCHEMA_PREFIX STATE_SCHEMA);
}

static json_t *accepted_answer(void) {
    json_t *accepted = answer("sent, with Prefer: respond-async", state_reference());
    json_t *headers = json_object_get(accepted, "headers");
    (void)json_object_del(headers, "Maroon-Epoch");
    (void)json_object_set_new(headers, "Location", header("where to get the result"));
    (void)json_object_set_new(headers, "Preference-Applied", header("respond-async"));
    return accepted;
}

static json_t *call(const ProtobufCServiceDescriptor *service, const ProtobufCMethodDescriptor *m) {
    return json_pack("{s:{s:s++, s:[s], s:o, s:{s:b, s:{s:{s:o}}}, s:{s:o, s:o, s:o}}}", "post",
                     "operationId", service->name, ".", m->name, "tags", service->name,
                     "parameters", call_parameters(), "requestBody", "required", 1, "content",
                     "application/json", "schema", gateway_schema_reference(m->input), "responses",
                     "200", answer("executed", gateway_schema_reference(m->output)), "202",
                     accepted_answer(), "default", error_answer());
}

static bool describe_service(json_t *into, const struct catalog_service *of) {
    const ProtobufCServiceDescriptor *service = of->descriptor;
    json_t *paths = json_object_get(into, "paths");
    json_t *schemas = json_object_get(json_object_get(into, "components"), "schemas");
    for (unsigned i = 0; i < service->n_methods; i++) {
        const ProtobufCMethodDescriptor *m = &service->methods[i];
        if (of->internal[i])
            continue;
        json_t *path = json_pack("s+++", "/", service->name, "/", m->name);
        json_t *methods = call(service, m);
        if (of->reads[i])
            json_object_set_new(methods, "get", get(service, m));
        bool added = path && gateway_schema_add(schemas, m->input) &&
                     gateway_schema_add(schemas, m->output) &&
                     !json_object_set_new(paths, json_string_value(path), methods);
        json_decref(path);
        if (!added)
            return false;
    }
    return true;
}

static json_t *state_schema(void) {
    static const char *const texts[] = {"id",    "state", "epoch",    "code",       "message",
                                        "begun", "since", "waitsFor", "resultProto"};
    json_t *properties = json_pack("{s:{}}", "result");
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        (void)json_object_set_new(properties, texts[i], json_pack("{s:s}", "type", "string"));
    return json_pack("{s:s, s:o, s:[s, s]}", "type", "object", "properties", properties, "required",
                     "id", "state");
}

/* GET /v1/tx/{id}. */
static json_t *question(void) {
    json_t *id = json_pack("{s:s, s:s, s:b, s:{s:s}}", "name", "id", "in", "path", "required", 1,
                           "schema", "type", "string");
    json_t *owner = json_pack("{s:s, s:s, s:s, s:{s:s, s:s}}", "name", "owner", "in", "query",
                              "description", "as given in Location", "schema", "type", "string",
                              "pattern", "^[0-9a-fA-F]{1,6}$");
    char description[96];
    snprintf(description, sizeof description,
             "wait=SECONDS: wait for a final state, for at most %d seconds", WAITS_MAX_S);
    json_t *prefer =
        header_parameter("Prefer", description,
                         json_pack("{s:s, s:s}", "type", "string", "pattern", "^wait=[0-9]+$"));
    return json_pack("{s:{s:s, s:[o, o, o], s:{s:o, s:o}}}", "get", "operationId", "transaction",
                     "parameters", id, owner, prefer, "responses", "200",
                     answer("the state of a transaction", state_reference()), "default",
                     error_answer());
}

/* The address by which the client reached this gateway, so that a saved document stays usable. */
static json_t *servers(const struct request *r) {
    static const char allowed[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_:[]";
    const char *host = r->head.values[HEAD_HOST];
    const char *scheme = server_find_header(r, "X-Forwarded-Proto");
    size_t length = host ? strspn(host, allowed) : 0;
    if (!length || host[length] || length > HOST_MAX_BYTES)
        return json_pack("[{s:s}]", "url", "/");
    return json_pack("[{s:s+}]", "url", scheme && !strcmp(scheme, "https") ? "https://" : "http://",
                     host);
}

static json_t *info(const struct request *r) {
    char description[200];
    uint32_t limit_bytes = server_limits(r->server).transaction_bytes;
    size_t json_bytes = server_json_max_bytes(limit_bytes);
    snprintf(description, sizeof description,
             "A request may have at most %" PRIu32 " bytes when encoded as protobuf, and %zu bytes "
             "of JSON text. A larger one gets 413.",
             limit_bytes, json_bytes);
    return json_pack("{s:s, s:s, s:s, s:I, s:I}", "title", "maroon", "version", "1", "description",
                     description, "x-max-transaction-bytes", (json_int_t)limit_bytes,
                     "x-max-json-bytes", (json_int_t)json_bytes);
}

void server_openapi(struct request *r) {
    json_t *error = json_pack("{s:s, s:{s:{s:s}, s:{s:s}}}", "type", "object", "properties", "code",
                              "type", "string", "message", "type", "string");
    json_t *document =
        json_pack("{s:s, s:o, s:o, s:{s:o}, s:{s:{s:o, s:o}}}", "openapi", "3.1.0", "info", info(r),
                  "servers", servers(r), "paths", "/v1/tx/{id}", question(), "components",
                  "schemas", ERROR_SCHEMA, error, STATE_SCHEMA, state_schema());
    if (document && !each_service(document, describe_service)) {
        json_decref(document);
        document = NULL;
    }
    respond(r, document);
}
