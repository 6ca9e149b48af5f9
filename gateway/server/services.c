/* What can be called here: /v1/services, and an OpenAPI document that clients are made from. */
#include "gateway/server/server.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include <jansson.h>

#include "gateway/rest/openapi.h"
#include "gateway/server/waits.h"
#include "transcode/schema.h"

#define ERROR_SCHEMA "connect.Error"
#define STATE_SCHEMA "maroon.TransactionState"
#define HOST_MAX_BYTES 260
#define BEARER_SCHEME "bearer"

static json_t *list_rules(const struct schema_access *allow) {
    json_t *rules = json_array();
    for (uint32_t i = 0; i < allow->count; i++)
        (void)json_array_append_new(rules, json_string(allow->rules[i]));
    return rules;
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

static bool is_served(const struct rest_table *table, const struct http_rule *rule) {
    for (uint32_t i = 0; i < table->count; i++)
        if (table->routes[i].rule == rule)
            return !table->routes[i].clashes;
    return false;
}

static json_t *list_routes(const struct rest_table *table, const struct http_rules *rules) {
    json_t *routes = json_array();
    for (const struct http_rule *rule = rules->list; rule < rules->list + rules->count; rule++)
        if (is_served(table, rule))
            (void)json_array_append_new(
                routes,
                json_pack("{s:s, s:s, s:s*, s:s*}", "verb", http_rule_verb_name(rule->verb), "path",
                          rule->path, "body",
                          rule->whole_body ? "*"
                          : rule->body     ? rule->body->name
                                           : NULL,
                          "responseBody", rule->response_body ? rule->response_body->name : NULL));
    return routes;
}

static json_t *list_method(const struct catalog *catalog, const struct catalog_service *service,
                           unsigned place) {
    const ProtobufCServiceDescriptor *s = service->descriptor;
    const ProtobufCMethodDescriptor *m = &s->methods[place];
    json_t *method =
        json_pack("{s:s, s:s+++, s:s, s:s}", "name", m->name, "path", "/", s->name, "/", m->name,
                  "request", m->input->name, "response", m->output->name);
    if (service->reads[place] && !service->watches[place]) /* as in the .proto */
        json_object_set_new(method, "idempotencyLevel", json_string("NO_SIDE_EFFECTS"));
    if (service->watches[place]) { /* it has the access rules of that method */
        json_object_set_new(method, "watches", json_string(service->watches[place]->name));
        place = (unsigned)(service->watches[place] - s->methods);
        if (service->allow[place].count)
            json_object_set_new(method, "allow", list_rules(&service->allow[place]));
        return method;
    }
    if (service->route_actions)
        json_object_set_new(method, "action", json_true());
    if (service->durable[place])
        json_object_set_new(method, "durable", json_true());
    if (service->routes[place].count)
        json_object_set_new(method, "routes",
                            list_routes(catalog->routes, &service->routes[place]));
    if (service->allow[place].count)
        json_object_set_new(method, "allow", list_rules(&service->allow[place]));
    if (http_rule_webhook(&service->allow[place]))
        (void)json_object_del(method, "path");
    return method;
}

static bool list_service(json_t *into, const struct catalog *catalog,
                         const struct catalog_service *service) {
    json_t *methods = json_array();
    for (unsigned i = 0; i < service->descriptor->n_methods; i++)
        if (!service->internal[i] &&
            json_array_append_new(methods, list_method(catalog, service, i))) {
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
    struct catalog *catalog = catalog_take();
    bool whole = true;
    for (uint32_t i = 0; i < catalog->service_count && whole; i++)
        whole = list_service(services, catalog, &catalog->services[i]);
    catalog_give(catalog);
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
                                   SERVER_KEY_MAX_BYTES)),
        header_parameter("Prefer", "respond-async: return 202 once the call is accepted",
                         json_pack("{s:s, s:[s]}", "type", "string", "enum", "respond-async")),
        header_parameter("Connect-Timeout-Ms",
                         "how long to wait for the result; the transaction continues after a 504",
                         json_pack("{s:s, s:s}", "type", "string", "pattern", "^[0-9]{1,10}$")));
}

static json_t *state_reference(void) {
    return json_pack("{s:s}", "$ref", SCHEMA_PREFIX STATE_SCHEMA);
}

static json_t *accepted_answer(void) {
    json_t *accepted = answer("accepted, with Prefer: respond-async", state_reference());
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

struct document {
    json_t *paths, *schemas;
    bool has_auth_file;
};

static bool needs_bearer(const struct document *into, const struct schema_access *allow) {
    return allow->count
               ? !schema_access_has(allow, SCHEMA_ALLOW_ANYONE) && !http_rule_webhook(allow)
               : into->has_auth_file;
}

/* Says who may call the operation, which may be NULL. */
static void add_security(const struct document *into, json_t *operation,
                         const struct schema_access *allow) {
    if (needs_bearer(into, allow))
        (void)json_object_set_new(operation, "security", json_pack("[{s:[]}]", BEARER_SCHEME));
    else if (schema_access_has(allow, SCHEMA_ALLOW_ANYONE))
        (void)json_object_set_new(operation, "security", json_pack("[{}, {s:[]}]", BEARER_SCHEME));
    if (allow->count)
        (void)json_object_set_new(operation, "x-maroon-allow", list_rules(allow));
}

/* OpenAPI cannot describe Connect's or gRPC's frames, so a declared stream appears as server-sent events. */
static json_t *stream(const struct document *into, const struct catalog_service *of,
                      unsigned place) {
    const ProtobufCServiceDescriptor *service = of->descriptor;
    const ProtobufCMethodDescriptor *m = &service->methods[place], *watched = of->watches[place];
    json_t *events = json_pack("{s:s, s:{s:{s:{s:s}, s:o}}}", "description",
                               "server-sent events: the data of each is the whole response, and "
                               "the event `error` is the last",
                               "content", "text/event-stream", "schema", "type", "string",
                               "x-maroon-event-data", gateway_schema_reference(m->output));
    json_t *last_id =
        header_parameter("Last-Event-ID", "the id of the last event before a reconnect",
                         json_pack("{s:s}", "type", "string"));
    json_t *operation =
        json_pack("{s:s++, s:[s], s:s, s:[o], s:{s:b, s:{s:{s:o}}}, s:{s:o, s:o}}", "operationId",
                  service->name, ".", m->name, "tags", service->name, "x-maroon-watch",
                  watched->name, "parameters", last_id, "requestBody", "required", 1, "content",
                  "application/json", "schema", gateway_schema_reference(m->input), "responses",
                  "200", events, "default", error_answer());
    add_security(into, operation, &of->allow[watched - service->methods]);
    return json_pack("{s:o}", "post", operation);
}

static void remove_transaction_headers(json_t *response) {
    (void)json_object_del(json_object_get(response, "headers"), "Maroon-Tx-Id");
    (void)json_object_del(json_object_get(response, "headers"), "Maroon-Epoch");
}

/* A route action has no transaction, and decides itself what its key means. `operation` may be NULL. */
static void describe_action(json_t *operation) {
    json_t *responses = json_object_get(operation, "responses");
    json_t *parameters = json_object_get(operation, "parameters"), *response;
    const char *status;
    (void)json_object_del(responses, "202");
    json_object_foreach(responses, status, response) remove_transaction_headers(response);
    for (size_t i = json_array_size(parameters); i-- > 0;) {
        const char *name =
            json_string_value(json_object_get(json_array_get(parameters, i), "name"));
        if (name && (!strcmp(name, "Prefer") || !strcmp(name, "Connect-Timeout-Ms")))
            (void)json_array_remove(parameters, i);
        else if (name && !strcmp(name, "Idempotency-Key"))
            (void)json_object_set_new(json_array_get(parameters, i), "description",
                                      json_string("lets the action recognize a retry"));
    }
}

static bool describe_service(const struct document *into, const struct catalog_service *of) {
    const ProtobufCServiceDescriptor *service = of->descriptor;
    json_t *paths = into->paths, *schemas = into->schemas;
    for (unsigned i = 0; i < service->n_methods; i++) {
        const ProtobufCMethodDescriptor *m = &service->methods[i];
        if (of->internal[i] || http_rule_webhook(&of->allow[i]))
            continue;
        json_t *path = json_pack("s+++", "/", service->name, "/", m->name);
        json_t *methods = of->watches[i] ? stream(into, of, i) : call(service, m);
        if (of->reads[i] && !of->watches[i])
            json_object_set_new(methods, "get", get(service, m));
        if (!of->watches[i])
            add_security(into, json_object_get(methods, "post"), &of->allow[i]);
        add_security(into, json_object_get(methods, "get"), &of->allow[i]);
        if (of->route_actions) {
            describe_action(json_object_get(methods, "post"));
            describe_action(json_object_get(methods, "get"));
        }
        bool added = path && gateway_schema_add(schemas, m->input) &&
                     gateway_schema_add(schemas, m->output) &&
                     !json_object_set_new(paths, json_string_value(path), methods);
        json_decref(path);
        if (!added)
            return false;
    }
    return true;
}

/* `naming`: see rest_openapi_parameters. */
static json_t *route_operation(const struct document *into, const struct rest_route *route,
                               const struct http_rule *naming) {
    const struct http_rule *rule = route->rule;
    const ProtobufCServiceDescriptor *service = route->service->descriptor;
    const struct schema_access *allow = &route->service->allow[route->method];
    char binding[16] = "";
    if (rule != route->service->routes[route->method].list)
        snprintf(binding, sizeof binding, ".%d",
                 (int)(rule - route->service->routes[route->method].list) + 1);
    json_t *operation = json_pack(
        "{s:s++++, s:[s], s:o, s:{s:o, s:o}}", "operationId", "rest.", service->name, ".",
        service->methods[route->method].name, binding, "tags", service->name, "parameters",
        rest_openapi_parameters(into->schemas, route, naming), "responses", "200",
        answer("executed", rest_openapi_response(into->schemas, route)), "default", error_answer());
    rest_openapi_adapt(into->schemas, route, json_object_get(operation, "responses"));
    add_security(into, operation, allow);
    if (rule->verb == HTTP_RULE_GET)
        return operation;
    if (!route->webhook) {
        json_t *headers = call_parameters();
        (void)json_array_extend(json_object_get(operation, "parameters"), headers);
        json_decref(headers);
        (void)json_object_set_new(json_object_get(operation, "responses"), "202",
                                  accepted_answer());
    }
    /* A client without a credential must send a content type, and generated ones do so only with a body. */
    if (rule->whole_body || rule->body || !needs_bearer(into, allow))
        (void)json_object_set_new(operation, "requestBody",
                                  rest_openapi_request(into->schemas, route));
    return operation;
}

static bool describe_routes(const struct document *into, const struct rest_table *table) {
    static const char *const VERBS[HTTP_RULE_VERB_COUNT] = {"get", "put", "post", "delete",
                                                            "patch"};
    const struct http_rule *naming = NULL;
    bool added = true;
    for (const struct rest_route *route = table->routes;
         route < table->routes + table->count && added; route++) {
        if (route->clashes)
            continue;
        if (!naming || http_rule_compare_paths(naming, route->rule) != 0)
            naming = route->rule;
        json_t *path = rest_openapi_path(naming);
        const char *key = json_string_value(path), *verb = VERBS[route->rule->verb];
        if (!json_object_get(into->paths, key))
            (void)json_object_set_new(into->paths, key, json_object());
        json_t *item = json_object_get(into->paths, key);
        if (!json_object_get(item, verb)) /* {x} and {x=**} look the same here */
            added = !json_object_set_new(item, verb, route_operation(into, route, naming));
        if (route->service->route_actions)
            describe_action(json_object_get(item, verb));
        json_decref(path);
    }
    return added;
}

static bool describe_catalog(const struct document *into) {
    struct catalog *catalog = catalog_take();
    bool added = true;
    for (uint32_t i = 0; i < catalog->service_count && added; i++)
        added = describe_service(into, &catalog->services[i]);
    added = added && describe_routes(into, catalog->routes);
    catalog_give(catalog);
    return added;
}

static json_t *error_schema(void) {
    json_t *detail = json_pack(
        "{s:s, s:{s:{s:s, s:s}, s:{s:s, s:s, s:s}, s:{s:s, s:s, s:b}}, s:[s, s]}", "type", "object",
        "properties", "type", "type", "string", "description", "such as google.rpc.ErrorInfo",
        "value", "type", "string", "contentEncoding", "base64", "description",
        "the message in protobuf", "debug", "type", "object", "description", "the message in JSON",
        "additionalProperties", 1, "required", "type", "value");
    return json_pack("{s:s, s:{s:{s:s}, s:{s:s}, s:{s:s, s:o}}}", "type", "object", "properties",
                     "code", "type", "string", "message", "type", "string", "details", "type",
                     "array", "items", detail);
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
    json_t *partition =
        json_pack("{s:s, s:s, s:s, s:{s:s}}", "name", "partition", "in", "query", "description",
                  "as given in Location", "schema", "type", "integer");
    char description[96];
    snprintf(description, sizeof description,
             "wait=SECONDS: wait for a final state, for at most %d seconds", WAITS_MAX_S);
    json_t *prefer =
        header_parameter("Prefer", description,
                         json_pack("{s:s, s:s}", "type", "string", "pattern", "^wait=[0-9]+$"));
    return json_pack("{s:{s:s, s:[o, o, o, o], s:{s:o, s:o}}}", "get", "operationId", "transaction",
                     "parameters", id, owner, partition, prefer, "responses", "200",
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
    bool secure = r->tls || (scheme && !strcmp(scheme, "https"));
    return json_pack("[{s:s+}]", "url", secure ? "https://" : "http://", host);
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
    json_t *transaction = question();
    const struct document into = {.paths = json_pack("{s:o}", "/v1/tx/{id}", transaction),
                                  .schemas = json_pack("{s:o, s:o}", ERROR_SCHEMA, error_schema(),
                                                       STATE_SCHEMA, state_schema()),
                                  .has_auth_file = *r->server->config.auth_file != '\0'};
    json_t *document =
        json_pack("{s:s, s:o, s:o, s:o, s:{s:o, s:{s:{s:s, s:s, s:s}}}}", "openapi", "3.1.0",
                  "info", info(r), "servers", servers(r), "paths", into.paths, "components",
                  "schemas", into.schemas, "securitySchemes", BEARER_SCHEME, "type", "http",
                  "scheme", "bearer", "description", "a JWT or an API key");
    if (document)
        add_security(&into, json_object_get(transaction, "get"), &(struct schema_access){0});
    if (document && !describe_catalog(&into)) {
        json_decref(document);
        document = NULL;
    }
    respond(r, document);
}
