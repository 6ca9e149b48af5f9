#include "gateway/rest/openapi.h"

#include <stdio.h>
#include <string.h>

#include "gateway/rest/fill.h"
#include "transcode/schema.h"

#define NAME_BYTES (HTTP_RULE_TEMPLATE_MAX_BYTES + 16)
#define QUERY_FIELDS_MAX 1000 /* visited for one route; nested messages can multiply */

static const ProtobufCMethodDescriptor *method_of(const struct rest_route *route) {
    return &route->service->descriptor->methods[route->method];
}

/* `field` is one of `type`. */
static json_t *field_schema(json_t *schemas, const ProtobufCMessageDescriptor *type,
                            const ProtobufCFieldDescriptor *field) {
    const struct plan *plan = plan_of(type);
    return plan ? gateway_schema_field(schemas, plan->types,
                                       plan_field_index(plan->types, field->id))
                : NULL;
}

static json_t *message_schema(json_t *schemas, const ProtobufCMessageDescriptor *type) {
    return gateway_schema_add(schemas, type) ? gateway_schema_reference(type) : NULL;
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

static json_t *path_parameter(json_t *schemas, const struct rest_route *route,
                              const struct http_rule *naming, uint32_t segment) {
    const struct http_rule_variable *v = route->webhook ? NULL : variable_at(route->rule, segment);
    char name[NAME_BYTES];
    json_t *schema = !v || v->segment_count > 1
                         ? json_pack("{s:s}", "type", "string")
                         : field_schema(schemas,
                                        v->depth > 1 ? v->fields[v->depth - 2]->descriptor
                                                     : method_of(route)->input,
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
    json_t *schemas, *parameters;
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
            (size_t)snprintf(name, sizeof name, "%s%s%s", prefix, depth ? "." : "",
                             field->json_name) >= sizeof name)
            continue;
        if (rest_is_text_value(field->is_map ? field->type->fields[1].type : field->type))
            added = add_query_parameter(query, type, i, name);
        else if (type->shape.fields[i].label != PROTOBUF_C_LABEL_REPEATED &&
                 can_enter(query, field->type, depth))
            added = add_query_fields(query, field->type, name, depth + 1);
    }
    return added;
}

json_t *rest_openapi_parameters(json_t *schemas, const struct rest_route *route,
                                const struct http_rule *naming) {
    const struct http_rule *rule = route->rule;
    const struct plan *plan = plan_of(method_of(route)->input);
    struct query query = {.schemas = schemas, .parameters = json_array(), .rule = rule};
    bool added = plan != NULL;
    for (uint32_t i = 0; i < rule->segment_count && added; i++)
        if (rule->segments[i].kind != HTTP_RULE_LITERAL)
            added =
                !json_array_append_new(query.parameters, path_parameter(schemas, route, naming, i));
    if (added && !rule->whole_body && !route->webhook && plan->types->kind == PLAN_MESSAGE)
        added = add_query_fields(&query, plan->types, "", 0);
    if (added)
        return query.parameters;
    json_decref(query.parameters);
    return NULL;
}

/* ---- bodies ---- */

json_t *rest_openapi_request(json_t *schemas, const struct rest_route *route) {
    const struct http_rule *rule = route->rule;
    const ProtobufCMessageDescriptor *type = method_of(route)->input;
    if (rest_takes_raw_body(route))
        return json_pack("{s:b, s:{s:{}}}", "required", 1, "content", "*/*");
    json_t *schema = rule->whole_body ? message_schema(schemas, type)
                     : rule->body     ? field_schema(schemas, type, rule->body)
                                  : json_pack("{s:s, s:i}", "type", "object", "maxProperties", 0);
    return json_pack("{s:b, s:{s:{s:o}}}", "required", 1, "content", "application/json", "schema",
                     schema);
}

json_t *rest_openapi_response(json_t *schemas, const struct rest_route *route) {
    const ProtobufCMessageDescriptor *type = method_of(route)->output;
    return route->rule->response_body ? field_schema(schemas, type, route->rule->response_body)
                                      : message_schema(schemas, type);
}
