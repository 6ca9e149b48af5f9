#include "gateway/rest/openapi.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "gateway/rest/fill.h"
#include "schema/descriptors.h"
#include "transcode/schema.h"

#define NAME_BYTES (HTTP_RULE_TEMPLATE_MAX_BYTES + 16)
#define PREFIX_BYTES 80
#define QUERY_FIELDS_MAX 1000 /* visited for one route; nested messages can multiply */

/* A route whose JSON differs from Connect's has its own named schemas. */
static struct json_schemas schemas_of(json_t *schemas, const struct rest_route *route,
                                      char prefix[PREFIX_BYTES]) {
    const unsigned style = rest_json_style(route);
    *prefix = '\0';
    if (style & ~(unsigned)TRANSCODE_REST)
        snprintf(prefix, PREFIX_BYTES, "rest-%s.", route->service->application);
    return (struct json_schemas){schemas, style, prefix};
}

/* `field` is one of `type`. */
static json_t *field_schema(const struct json_schemas *schemas,
                            const ProtobufCMessageDescriptor *type,
                            const ProtobufCFieldDescriptor *field) {
    const struct plan *plan = plan_of(type);
    return plan ? gateway_schema_field(schemas, plan->types,
                                       plan_field_index(plan->types, field->id))
                : NULL;
}

/* ---- the path ---- */

static const struct http_rule_variable *variable_at(const struct http_rule *rule,
                                                    uint32_t segment) {
    for (const struct http_rule_variable *v = rule->variables;
         v < rule->variables + rule->variable_count; v++)
        if (segment >= v->first && segment < v->first + v->segment_count)
            return v;
    return NULL;
}

/* Clients encode the slashes in a parameter, so each wildcard is a parameter of its own. */
static const char *name_segment(const struct http_rule *rule, uint32_t segment,
                                char ret_name[NAME_BYTES]) {
    const struct http_rule_variable *variable = variable_at(rule, segment);
    if (!variable)
        snprintf(ret_name, NAME_BYTES, "segment-%u", segment + 1);
    else if (variable->segment_count > 1)
        snprintf(ret_name, NAME_BYTES, "%s-%u", variable->name, segment - variable->first + 1);
    else
        snprintf(ret_name, NAME_BYTES, "%s", variable->name);
    return ret_name;
}

/* Takes the string `path`, and returns a longer one. */
static json_t *append(json_t *path, const char *before, const char *text, const char *after) {
    json_t *longer = path ? json_pack("s+++", json_string_value(path), before, text, after) : NULL;
    json_decref(path);
    return longer;
}

json_t *rest_openapi_path(const struct http_rule *rule) {
    char name[NAME_BYTES];
    json_t *path = json_string("");
    for (uint32_t i = 0; i < rule->segment_count; i++)
        path = rule->segments[i].kind == HTTP_RULE_LITERAL
                   ? append(path, "/", rule->segments[i].text, "")
                   : append(path, "/{", name_segment(rule, i, name), "}");
    return rule->custom_verb ? append(path, ":", rule->custom_verb, "") : path;
}

static json_t *path_parameter(const struct json_schemas *schemas, const struct rest_route *route,
                              const struct http_rule *naming, uint32_t segment) {
    const struct http_rule_variable *v = route->webhook ? NULL : variable_at(route->rule, segment);
    char name[NAME_BYTES];
    json_t *schema = !v || v->segment_count > 1
                         ? json_pack("{s:s}", "type", "string")
                         : field_schema(schemas,
                                        v->depth > 1 ? v->fields[v->depth - 2]->descriptor
                                                     : rest_method(route)->input,
                                        v->fields[v->depth - 1]);
    bool is_rest = route->rule->segments[segment].kind == HTTP_RULE_REST;
    return json_pack("{s:s, s:s, s:b, s:s++, s:o}", "name", name_segment(naming, segment, name),
                     "in", "path", "required", 1, "description",
                     !v                     ? "ignored"
                     : v->segment_count > 1 ? "part of the field "
                                            : "the field ",
                     v ? v->name : "", is_rest ? "; slashes in it must not be encoded" : "",
                     "schema", schema);
}

/* ---- the query ---- */

struct query {
    const struct json_schemas *schemas;
    json_t *parameters;
    const struct http_rule *rule;
    uint32_t visited_count;
    const struct plan_type *types[HTTP_RULE_FIELD_DEPTH_MAX]; /* from the request down */
    uint32_t numbers[HTTP_RULE_FIELD_DEPTH_MAX];              /* of the field in each */
};

/* Whether the path or the body fills the field at query->numbers[0..depth]. */
static bool is_bound(const struct query *query, uint32_t depth) {
    const struct http_rule *rule = query->rule;
    for (const struct http_rule_variable *v = rule->variables;
         v < rule->variables + rule->variable_count; v++) {
        uint32_t same = 0;
        while (same < v->depth && same <= depth && v->fields[same]->id == query->numbers[same])
            same++;
        if (same == v->depth)
            return true;
    }
    return rule->body && rule->body->id == query->numbers[0];
}

/* Recursive messages are listed only once. */
static bool can_enter(const struct query *query, const struct plan_type *type, uint32_t depth) {
    for (uint32_t i = 0; i <= depth; i++)
        if (query->types[i] == type)
            return false;
    return type->kind == PLAN_MESSAGE && depth + 1 < HTTP_RULE_FIELD_DEPTH_MAX;
}

static bool add_query_parameter(struct query *query, const struct plan_type *type, unsigned index,
                                const char *name) {
    json_t *parameter = json_pack("{s:s, s:s, s:o}", "name", name, "in", "query", "schema",
                                  gateway_schema_field(query->schemas, type, index));
    if (type->fields[index].is_map) {
        (void)json_object_set_new(parameter, "style", json_string("deepObject"));
        (void)json_object_set_new(parameter, "explode", json_true());
    }
    return !json_array_append_new(query->parameters, parameter);
}

/* NOLINTNEXTLINE(misc-no-recursion): at most HTTP_RULE_FIELD_DEPTH_MAX deep */
static bool add_query_fields(struct query *query, const struct plan_type *type, const char *prefix,
                             uint32_t depth) {
    query->types[depth] = type;
    bool added = true;
    for (unsigned i = 0; i < type->shape.n_fields && added; i++) {
        const struct plan_field *field = &type->fields[i];
        char name[NAME_BYTES];
        query->numbers[depth] = type->shape.fields[i].id;
        if (query->visited_count++ >= QUERY_FIELDS_MAX || is_bound(query, depth) ||
            (!depth && descriptors_header(&type->shape.fields[i])) ||
            (size_t)snprintf(name, sizeof name, "%s%s%s", prefix, depth ? "." : "",
                             query->schemas->style & TRANSCODE_PROTO_NAMES
                                 ? type->shape.fields[i].name
                                 : field->json_name) >= sizeof name)
            continue;
        if (rest_is_text_value(field->is_map ? field->type->fields[1].type : field->type))
            added = add_query_parameter(query, type, i, name);
        else if (type->shape.fields[i].label != PROTOBUF_C_LABEL_REPEATED &&
                 can_enter(query, field->type, depth))
            added = add_query_fields(query, field->type, name, depth + 1);
    }
    return added;
}

/* OpenAPI describes these in other places. */
static bool is_parameter(const char *header) {
    return header && *header != ':' && strcasecmp(header, "Content-Type") != 0;
}

static bool add_header_parameters(struct query *query, const struct plan_type *type) {
    bool added = true;
    for (unsigned i = 0; i < type->shape.n_fields && added; i++) {
        const char *header = descriptors_header(&type->shape.fields[i]);
        const char *cookie = http_header_cookie(header);
        if (is_parameter(header))
            added = !json_array_append_new(
                query->parameters, json_pack("{s:s, s:s, s:o}", "name", cookie ? cookie : header,
                                             "in", cookie ? "cookie" : "header", "schema",
                                             gateway_schema_field(query->schemas, type, i)));
    }
    return added;
}

json_t *rest_openapi_parameters(json_t *schemas, const struct rest_route *route,
                                const struct http_rule *naming) {
    const struct http_rule *rule = route->rule;
    const struct plan *plan = plan_of(rest_method(route)->input);
    char prefix[PREFIX_BYTES];
    const struct json_schemas set = schemas_of(schemas, route, prefix);
    struct query query = {.schemas = &set, .parameters = json_array(), .rule = rule};
    bool added = plan != NULL;
    for (uint32_t i = 0; i < rule->segment_count && added; i++)
        if (rule->segments[i].kind != HTTP_RULE_LITERAL)
            added =
                !json_array_append_new(query.parameters, path_parameter(&set, route, naming, i));
    if (added && !rule->whole_body && !route->webhook && plan->types->kind == PLAN_MESSAGE)
        added = add_query_fields(&query, plan->types, "", 0);
    if (added && add_header_parameters(&query, plan->types))
        return query.parameters;
    json_decref(query.parameters);
    return NULL;
}

/* ---- bodies ---- */

json_t *rest_openapi_request(json_t *schemas, const struct rest_route *route) {
    const struct http_rule *rule = route->rule;
    const ProtobufCMessageDescriptor *type = rest_method(route)->input;
    char prefix[PREFIX_BYTES];
    const struct json_schemas set = schemas_of(schemas, route, prefix);
    if (rest_takes_raw_body(route))
        return json_pack("{s:b, s:{s:{}}}", "required", 1, "content", "*/*");
    json_t *schema = rule->whole_body ? gateway_schema_body(&set, type)
                     : rule->body ? field_schema(&set, type, rule->body)
                                  : json_pack("{s:s, s:i}", "type", "object", "maxProperties", 0);
    return json_pack("{s:b, s:{s:{s:o}}}", "required", 1, "content", "application/json", "schema",
                     schema);
}

json_t *rest_openapi_response(json_t *schemas, const struct rest_route *route) {
    const ProtobufCMessageDescriptor *type = rest_method(route)->output;
    char prefix[PREFIX_BYTES];
    const struct json_schemas set = schemas_of(schemas, route, prefix);
    return route->rule->response_body ? field_schema(&set, type, route->rule->response_body)
                                      : gateway_schema_body(&set, type);
}

/* ---- statuses and headers ---- */

static void adapt_success(json_t *schemas, const struct rest_route *route, json_t *responses) {
    const ProtobufCMessageDescriptor *type = rest_method(route)->output;
    const struct json_schemas set = {schemas, TRANSCODE_INT64_NUMBERS, ""};
    json_t *success = json_object_get(responses, "200");
    for (const ProtobufCFieldDescriptor *field = type->fields;
         field < type->fields + type->n_fields; field++)
        if (is_parameter(descriptors_header(field)))
            (void)json_object_set_new(
                json_object_get(success, "headers"), descriptors_header(field),
                json_pack("{s:o}", "schema", field_schema(&set, type, field)));
    if (rest_has_no_body(type))
        (void)json_object_del(success, "content");
    else if (rest_is_raw(type, route->rule->response_body))
        (void)json_object_set_new(success, "content", json_pack("{s:{}}", "*/*"));
    if (!descriptors_header_field(type, HTTP_HEADER_STATUS))
        return;
    (void)json_object_set(responses, "2XX", success);
    (void)json_object_set(responses, "3XX", success);
    (void)json_object_del(responses, "200");
}

void rest_openapi_adapt(json_t *schemas, const struct rest_route *route, json_t *responses) {
    const struct http_style *style = route->service->style;
    json_t *error = json_object_get(responses, "default");
    char status[16];
    if (!style)
        return;
    adapt_success(schemas, route, responses);
    if (style->error_body) {
        (void)json_object_set_new(
            error, "description",
            json_pack("s+", "the call failed; unless the method gives a body, it is ",
                      style->error_body));
        (void)json_object_set_new(error, "content",
                                  json_pack("{s:{s:{}}}", "application/json", "schema"));
    }
    snprintf(status, sizeof status, "%u", style->invalid_status);
    if (style->invalid_status)
        (void)json_object_set(responses, status, error);
}
