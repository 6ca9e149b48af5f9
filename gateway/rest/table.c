#include "gateway/rest/table.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/log.h"
#include "common/percent.h"
#include "schema/access.h"
#include "schema/descriptors.h"
#include "transcode/transcode.h"

/* ---- one route ---- */

unsigned rest_json_style(const struct rest_route *route) {
    const struct http_style *style = route->service->style;
    if (!style)
        return 0;
    return TRANSCODE_REST | (style->nulls ? TRANSCODE_NULLS : 0) |
           (style->int64_numbers ? TRANSCODE_INT64_NUMBERS : 0) |
           (style->proto_names ? TRANSCODE_PROTO_NAMES : 0);
}

bool rest_is_raw(const ProtobufCMessageDescriptor *type, const ProtobufCFieldDescriptor *body) {
    return body && body->label != PROTOBUF_C_LABEL_REPEATED &&
           (body->type == PROTOBUF_C_TYPE_BYTES || body->type == PROTOBUF_C_TYPE_STRING) &&
           descriptors_header_field(type, "Content-Type");
}

bool rest_has_no_body(const ProtobufCMessageDescriptor *type) {
    for (unsigned i = 0; i < type->n_fields; i++)
        if (!descriptors_header(&type->fields[i]))
            return false;
    return type->n_fields > 0;
}

/* ---- making a table ---- */

static void log_route(const char *event, const struct rest_route *route, const char *advice) {
    const ProtobufCServiceDescriptor *service = route->service->descriptor;
    char method[256], text[HTTP_RULE_TEMPLATE_MAX_BYTES + 16];
    snprintf(method, sizeof method, "%s/%s", service->name, service->methods[route->method].name);
    snprintf(text, sizeof text, "%s %s", http_rule_verb_name(route->rule->verb), route->rule->path);
    mrn_log_warning(event, "method=%s route=%s do=%s", mrn_log_quote(method), mrn_log_quote(text),
                    mrn_log_quote(advice));
}

static void add_method(struct rest_table *table, const struct catalog_service *service,
                       uint32_t method) {
    const struct http_rules *rules = &service->routes[method];
    for (uint32_t i = 0; i < rules->count; i++) {
        struct rest_route route = {.rule = &rules->list[i],
                                   .service = service,
                                   .method = method,
                                   .webhook = http_rule_webhook(&service->allow[method])};
        if (route.rule->error)
            log_route("route_invalid", &route, route.rule->error);
        else
            table->routes[table->count++] = route;
    }
}

static int compare_routes(const void *left, const void *right) {
    const struct http_rule *a = ((const struct rest_route *)left)->rule;
    const struct http_rule *b = ((const struct rest_route *)right)->rule;
    int order = http_rule_compare_paths(a, b);
    return order ? order : (int)a->verb - (int)b->verb;
}

struct rest_table *rest_table_make(const struct catalog_service *services, uint32_t service_count) {
    size_t count = 0;
    for (uint32_t s = 0; s < service_count; s++)
        for (uint32_t m = 0; m < services[s].descriptor->n_methods; m++)
            count += services[s].routes[m].count;
    struct rest_table *table = calloc(1, sizeof *table + count * sizeof table->routes[0]);
    if (!table)
        return NULL;
    for (uint32_t s = 0; s < service_count; s++)
        for (uint32_t m = 0; m < services[s].descriptor->n_methods; m++)
            add_method(table, &services[s], m);
    struct rest_route *routes = table->routes;
    qsort(routes, table->count, sizeof routes[0], compare_routes);
    for (uint32_t i = 0; i < table->count; i++) {
        if (i + 1 < table->count && http_rule_clashes(routes[i].rule, routes[i + 1].rule))
            routes[i].clashes = routes[i + 1].clashes = true;
        if (routes[i].clashes)
            log_route("route_clash", &routes[i],
                      "another method has the same route, so neither is served; change one");
    }
    return table;
}

/* ---- finding a route ---- */

/* Whether the text equals the literal once it is decoded. */
static bool is_literal(struct rest_text text, const char *literal) {
    for (size_t at = 0; at < text.length_bytes; literal++) {
        char decoded[4] = {text.at[at]};
        bool escape = text.at[at] == '%' && text.length_bytes - at >= 3 &&
                      percent_decode(decoded, text.at + at, 3) == 1;
        if (!*literal || *decoded != *literal)
            return false;
        at += escape ? 3 : 1;
    }
    return !*literal;
}

static bool has_empty_segment(struct rest_text text) {
    return text.length_bytes && (*text.at == '/' || text.at[text.length_bytes - 1] == '/' ||
                                 memmem(text.at, text.length_bytes, "//", 2));
}

/* `path` lacks its first slash and any custom verb. */
static bool match_segments(const struct http_rule *rule, struct rest_text path,
                           struct rest_text *ret_segments) {
    const char *end = path.at + path.length_bytes;
    bool more = true;
    for (uint32_t i = 0; i < rule->segment_count; i++) {
        const struct http_rule_segment *segment = &rule->segments[i];
        struct rest_text *text = &ret_segments[i];
        *text = (struct rest_text){path.at, (size_t)(end - path.at)};
        if (segment->kind == HTTP_RULE_REST)
            return !has_empty_segment(*text);
        const char *slash = memchr(text->at, '/', text->length_bytes);
        if (slash)
            text->length_bytes = (size_t)(slash - text->at);
        if (!more || (segment->kind == HTTP_RULE_LITERAL ? !is_literal(*text, segment->text)
                                                         : !text->length_bytes))
            return false;
        more = slash != NULL;
        path.at = more ? slash + 1 : end;
    }
    return !more;
}

/* `colon` is the last one in the path's last segment, or NULL. */
static bool match_rule(const struct http_rule *rule, struct rest_text path, const char *colon,
                       struct rest_text *ret_segments) {
    if (!rule->custom_verb)
        return match_segments(rule, path, ret_segments);
    if (!colon)
        return false;
    struct rest_text before = {path.at, (size_t)(colon - path.at)};
    struct rest_text after = {colon + 1, path.length_bytes - before.length_bytes - 1};
    return is_literal(after, rule->custom_verb) && match_segments(rule, before, ret_segments);
}

/* Whether the path would have a route for this verb if it ended with another custom verb. */
static bool has_other_custom_verb(const struct rest_table *table, const char *verb,
                                  struct rest_text before_colon) {
    struct rest_text unused[HTTP_RULE_SEGMENTS_MAX];
    for (uint32_t i = 0; i < table->count; i++) {
        const struct http_rule *rule = table->routes[i].rule;
        if (rule->custom_verb && !strcmp(verb, http_rule_verb_name(rule->verb)) &&
            match_segments(rule, before_colon, unused))
            return true;
    }
    return false;
}

static void write_allow(unsigned verbs, char ret_allow[REST_ALLOW_BYTES]) {
    size_t used = 0;
    *ret_allow = '\0';
    for (unsigned verb = 0; verb < HTTP_RULE_VERB_COUNT; verb++)
        if (verbs >> verb & 1)
            used += (size_t)snprintf(ret_allow + used, REST_ALLOW_BYTES - used, "%s%s%s",
                                     used ? ", " : "", http_rule_verb_name(verb),
                                     verb == HTTP_RULE_GET ? ", HEAD" : "");
}

bool rest_table_find(const struct rest_table *table, const char *verb, const char *path,
                     struct rest_match *ret_match) {
    ret_match->route = NULL;
    if (*path != '/')
        return false;
    path += strspn(path, "/");
    struct rest_text text = {path, strlen(path)};
    while (text.length_bytes && path[text.length_bytes - 1] == '/')
        text.length_bytes--;
    const char *colon = memrchr(path, ':', text.length_bytes);
    if (colon && memchr(colon, '/', text.length_bytes - (size_t)(colon - path)))
        colon = NULL;
    verb = strcmp(verb, "HEAD") ? verb : "GET";

    unsigned verbs = 0;
    bool has_custom_verb = false;
    for (const struct rest_route *route = table->routes; route < table->routes + table->count;
         route++) {
        struct rest_text unused[HTTP_RULE_SEGMENTS_MAX];
        const struct http_rule *rule = route->rule;
        /* In /orders/7:cancel, a declared custom verb is never part of the id. */
        if (has_custom_verb && !rule->custom_verb)
            break;
        if (!match_rule(rule, text, colon, ret_match->route ? unused : ret_match->segments))
            continue;
        has_custom_verb = rule->custom_verb != NULL;
        if (!verbs)
            ret_match->first = route;
        verbs |= 1u << rule->verb;
        if (!ret_match->route && !strcmp(verb, http_rule_verb_name(rule->verb)))
            ret_match->route = route;
    }
    /* POST /orders/7:cancle has a misspelled custom verb, not the wrong verb for the id 7:cancle. */
    if (!ret_match->route && colon && !has_custom_verb &&
        has_other_custom_verb(table, verb, (struct rest_text){path, (size_t)(colon - path)}))
        return false;
    write_allow(verbs, ret_match->allow);
    return verbs != 0;
}
