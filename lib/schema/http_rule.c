#include "schema/http_rule.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "schema/places.h"
#include "schema/well_known.h"

#define ERROR_BYTES 1024
#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_"
#define LITERAL_CHARACTERS NAME_CHARACTERS "-.~!$&'()+,;=@"

/* Field numbers of google.api.HttpRule. Those of the verbs follow enum http_rule_verb. */
enum { FIELD_GET = 2, FIELD_BODY = 7, FIELD_CUSTOM = 8, FIELD_BINDINGS = 11, FIELD_RESPONSE = 12 };

struct bytes {
    const uint8_t *at, *end;
};

/* One HttpRule, before it is checked. */
struct declared {
    uint32_t pattern; /* the number of the field that holds `path`; 0: none */
    struct bytes path, body, response_body;
    const char *error;
};

struct option {
    struct declared rules[HTTP_RULE_BINDINGS_MAX];
    uint32_t count;
};

struct parser {
    void **memory;
    bool no_memory;
    const struct http_rule_method *method;
    struct http_rule *rule;
    const char *at;
    struct http_rule_segment segments[HTTP_RULE_SEGMENTS_MAX];
    struct http_rule_variable variables[HTTP_RULE_SEGMENTS_MAX];
};

const char *http_rule_verb_name(enum http_rule_verb verb) {
    static const char *const NAMES[] = {"GET", "PUT", "POST", "DELETE", "PATCH"};
    return NAMES[verb];
}

/* ---- the option's bytes ---- */

static bool read_varint(struct bytes *from, uint64_t *ret_value) {
    *ret_value = 0;
    for (unsigned shift = 0; from->at < from->end && shift < 64; shift += 7) {
        *ret_value |= (uint64_t)(*from->at & 0x7f) << shift;
        if (*from->at++ < 0x80)
            return true;
    }
    return false;
}

static bool read_delimited(struct bytes *from, struct bytes *ret_value) {
    uint64_t length_bytes;
    if (!read_varint(from, &length_bytes) || length_bytes > (uint64_t)(from->end - from->at))
        return false;
    *ret_value = (struct bytes){from->at, from->at + length_bytes};
    from->at = ret_value->end;
    return true;
}

/* NOLINTNEXTLINE(misc-no-recursion): bindings have no bindings */
static void read_rule(struct option *option, struct declared *rule, struct bytes from) {
    while (from.at < from.end) {
        uint64_t tag;
        struct bytes value;
        if (!read_varint(&from, &tag) || (tag & 7) != PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED ||
            !read_delimited(&from, &value)) {
            rule->error = "the option is not a google.api.HttpRule";
            return;
        }
        uint64_t number = tag >> 3;
        if (number == FIELD_BODY) {
            rule->body = value;
        } else if (number == FIELD_RESPONSE) {
            rule->response_body = value;
        } else if (number >= FIELD_GET && number <= FIELD_CUSTOM) {
            rule->pattern = (uint32_t)number;
            rule->path = number == FIELD_CUSTOM ? (struct bytes){0} : value;
        } else if (number == FIELD_BINDINGS && rule != option->rules) {
            rule->error = "additional_bindings cannot be nested; list them all in the option";
        } else if (number == FIELD_BINDINGS && option->count == HTTP_RULE_BINDINGS_MAX) {
            rule->error = "a method can have at most 16 routes; remove some additional_bindings";
        } else if (number == FIELD_BINDINGS) {
            read_rule(option, &option->rules[option->count++], value);
        }
    }
}

/* protoc writes `option (google.api.http).get = ...` and `.body = ...` as two values, which merge. */
static void read_option(const ProtobufCMessage *options, struct option *option) {
    for (unsigned i = 0; options != NULL && i < options->n_unknown_fields; i++) {
        const ProtobufCMessageUnknownField *field = &options->unknown_fields[i];
        struct bytes all = {field->data, field->data + field->len}, value;
        if (field->tag != HTTP_RULE_OPTION ||
            field->wire_type != PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED ||
            !read_delimited(&all, &value))
            continue;
        option->count += option->count == 0;
        read_rule(option, option->rules, value);
    }
}

bool http_rule_is_declared(const ProtobufCMessage *options, bool *ret_is_get) {
    struct option option = {0};
    read_option(options, &option);
    *ret_is_get = option.rules[0].pattern == FIELD_GET;
    return option.count > 0;
}

/* ---- templates ---- */

static void *keep_copy(struct parser *p, const void *from, size_t length_bytes) {
    char *copy = places_keep(p->memory, length_bytes + 1, 1);
    p->no_memory |= copy == NULL;
    if (copy != NULL && length_bytes > 0)
        memcpy(copy, from, length_bytes);
    return copy;
}

static const char *keep_text(struct parser *p, const void *from, size_t length_bytes) {
    const char *text = keep_copy(p, from, length_bytes);
    return text != NULL ? text : "";
}

/* Shortens the text and replaces control characters, because it may appear in a log. */
static const char *keep_printable(struct parser *p, struct bytes from) {
    char text[HTTP_RULE_TEMPLATE_MAX_BYTES + 1];
    size_t length_bytes = 0;
    for (; from.at != from.end && length_bytes < sizeof text; from.at++)
        text[length_bytes++] = (char)(*from.at >= ' ' && *from.at <= '~' ? *from.at : '?');
    return keep_text(p, text, length_bytes);
}

/* Always returns false. */
__attribute__((format(printf, 2, 3))) static bool fail(struct parser *p, const char *format, ...) {
    char text[ERROR_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    p->rule->error = keep_text(p, text, strlen(text));
    return false;
}

static bool fail_syntax(struct parser *p, const char *expected) {
    if (*p->at == '?')
        return fail(p, "a path cannot contain `?` or non-ASCII characters; the query needs no "
                       "declaration");
    if (*p->at == '\0')
        return fail(p, "expected %s at the end of the path", expected);
    return fail(p, "expected %s at `%s`", expected, p->at);
}

static bool accept_character(struct parser *p, char c) {
    if (*p->at != c)
        return false;
    p->at++;
    return true;
}

static const char *accept_run(struct parser *p, const char *characters) {
    size_t length_bytes = strspn(p->at, characters);
    p->at += length_bytes;
    return keep_text(p, p->at - length_bytes, length_bytes);
}

static bool add_segment(struct parser *p, enum http_rule_segment_kind kind, const char *text) {
    uint32_t count = p->rule->segment_count;
    if (count == HTTP_RULE_SEGMENTS_MAX)
        return fail(p, "the path has more than %d segments", HTTP_RULE_SEGMENTS_MAX);
    if (count > 0 && p->segments[count - 1].kind == HTTP_RULE_REST)
        return fail(p, "`**` must be the last segment");
    p->segments[p->rule->segment_count++] = (struct http_rule_segment){kind, text, false};
    return true;
}

static bool parse_segment(struct parser *p) {
    if (accept_character(p, '*'))
        return add_segment(p, accept_character(p, '*') ? HTTP_RULE_REST : HTTP_RULE_ANY, NULL);
    int name_bytes = *p->at == ':' ? (int)strspn(p->at + 1, NAME_CHARACTERS) : 0;
    if (name_bytes > 0)
        return fail(p, "write the variable `:%.*s` as `{%.*s}`", name_bytes, p->at + 1, name_bytes,
                    p->at + 1);
    const char *text = accept_run(p, LITERAL_CHARACTERS);
    if (*text == '\0')
        return fail_syntax(p, "a segment");
    if (strcmp(text, ".") == 0 || strcmp(text, "..") == 0)
        return fail(p, "a segment cannot be `%s`", text);
    return add_segment(p, HTTP_RULE_LITERAL, text);
}

/* Sets variable->name only if the field can be in a path. */
static bool parse_field_path(struct parser *p, struct http_rule_variable *variable) {
    const ProtobufCMessageDescriptor *type = p->method->descriptor->input;
    const ProtobufCFieldDescriptor *field;
    const char *start = p->at;
    do {
        const char *name = accept_run(p, NAME_CHARACTERS);
        if (*name == '\0')
            return fail_syntax(p, "a field name");
        if (type == NULL)
            return fail(p, "the field before `%s` is not a message", name);
        if (well_known_is_in_package(type->name))
            return fail(p, "a path variable cannot be a field of %s", type->name);
        field = protobuf_c_message_descriptor_get_field_by_name(type, name);
        if (field == NULL)
            return fail(p, "%s has no field `%s`", type->name, name);
        if (field->label == PROTOBUF_C_LABEL_REPEATED)
            return fail(p, "the field `%s` is repeated, so it cannot be in the path", name);
        if (variable->depth == HTTP_RULE_FIELD_DEPTH_MAX)
            return fail(p, "a field path has more than %d components", HTTP_RULE_FIELD_DEPTH_MAX);
        variable->fields[variable->depth++] = field;
        type = field->type == PROTOBUF_C_TYPE_MESSAGE ? field->descriptor : NULL;
    } while (accept_character(p, '.'));
    const char *path = keep_text(p, start, (size_t)(p->at - start));
    if (type != NULL)
        return fail(p, "the field `%s` is a message; a path variable must be a scalar or an enum",
                    path);
    variable->name = path;
    return true;
}

static bool parse_variable(struct parser *p) {
    struct http_rule *rule = p->rule;
    struct http_rule_variable variable = {.first = rule->segment_count};
    if (!parse_field_path(p, &variable) || variable.name == NULL)
        return false;
    bool parsed = true;
    if (accept_character(p, '='))
        do
            parsed = parse_segment(p);
        while (parsed && accept_character(p, '/'));
    else
        parsed = add_segment(p, HTTP_RULE_ANY, NULL);
    if (!parsed)
        return false;
    if (!accept_character(p, '}'))
        return fail_syntax(p, "`}`");
    variable.segment_count = rule->segment_count - variable.first;
    variable.has_slashes =
        variable.segment_count > 1 || p->segments[variable.first].kind == HTTP_RULE_REST;
    if (variable.has_slashes && variable.fields[variable.depth - 1]->type != PROTOBUF_C_TYPE_STRING)
        return fail(p, "the field `%s` covers several segments, so it must be a string",
                    variable.name);
    for (uint32_t i = 0; i < rule->variable_count; i++)
        if (strcmp(p->variables[i].name, variable.name) == 0)
            return fail(p, "the field `%s` is in the path twice", variable.name);
    p->variables[rule->variable_count++] = variable;
    return true;
}

/* What follows the first part of a segment such as {id}.json, v{version} or {base}...{head}. */
static bool parse_joined_parts(struct parser *p) {
    while (*p->at != '\0' && strchr("{" LITERAL_CHARACTERS, *p->at) != NULL) {
        const uint32_t first = p->rule->segment_count;
        const char *text = accept_run(p, LITERAL_CHARACTERS);
        if (strcmp(text, "..") == 0) /* between values with slashes, it would be a segment */
            return fail(p, "a variable cannot be followed by only `..`");
        if (*text != '\0' ? !add_segment(p, HTTP_RULE_LITERAL, text)
                          : !(accept_character(p, '{') && parse_variable(p)))
            return false;
        p->segments[first].joined = true;
    }
    return true;
}

static bool parse_template(struct parser *p) {
    p->at = p->rule->path;
    if (strlen(p->at) > HTTP_RULE_TEMPLATE_MAX_BYTES)
        return fail(p, "the path is longer than %d bytes", HTTP_RULE_TEMPLATE_MAX_BYTES);
    if (*p->at != '/')
        return fail(p, "the path must start with `/`");
    while (accept_character(p, '/')) {
        if (*p->at == '\0') /* the gateway ignores a trailing slash, but other servers may not */
            return (!p->method->external && p->rule->segment_count > 0) ||
                   add_segment(p, HTTP_RULE_LITERAL, "");
        if (accept_character(p, '{')) {
            if (!parse_variable(p))
                return false;
        } else if (!parse_segment(p)) {
            return false;
        } else if (p->method->external &&
                   p->segments[p->rule->segment_count - 1].kind != HTTP_RULE_LITERAL) {
            return fail(p, "an external call has no value for `*`; use a variable such as {id}");
        }
        if (p->method->external && !parse_joined_parts(p))
            return false;
    }
    if (!accept_character(p, ':'))
        return *p->at == '\0' || fail_syntax(p, "`/`, `:` or the end of the path");
    p->rule->custom_verb = accept_run(p, LITERAL_CHARACTERS);
    if (*p->rule->custom_verb == '\0')
        return fail_syntax(p, "a custom verb");
    return *p->at == '\0' || fail_syntax(p, "the end of the path");
}

/* ---- rules ---- */

static bool find_body(struct parser *p, const char *key, const char *name,
                      const ProtobufCMessageDescriptor *type,
                      const ProtobufCFieldDescriptor **ret_field) {
    if (*name == '\0')
        return true;
    if (well_known_is_in_package(type->name))
        return fail(p, "%s cannot be a field of %s", key, type->name);
    *ret_field = protobuf_c_message_descriptor_get_field_by_name(type, name);
    return *ret_field != NULL ||
           fail(p, "%s is `%s`, but %s has no such top-level field", key, name, type->name);
}

static bool parse_bodies(struct parser *p, const struct declared *from) {
    struct http_rule *rule = p->rule;
    const ProtobufCMethodDescriptor *method = p->method->descriptor;
    const char *body = keep_printable(p, from->body);
    if (*body != '\0' && rule->verb == HTTP_RULE_GET)
        return fail(p, "a GET request has no body; remove `body`, or use `post`");
    rule->whole_body = strcmp(body, "*") == 0;
    if (!rule->whole_body && !find_body(p, "body", body, method->input, &rule->body))
        return false;
    for (uint32_t i = 0; i < rule->variable_count; i++)
        if (p->variables[i].depth == 1 && p->variables[i].fields[0] == rule->body)
            return fail(p, "the field `%s` is both in the path and the body", body);
    return find_body(p, "response_body", keep_printable(p, from->response_body), method->output,
                     &rule->response_body);
}

static bool check_served(struct parser *p) {
    if (p->method->internal)
        return fail(p, "an internal method cannot have a route; remove one of the two options");
    if (p->rule->verb == HTTP_RULE_GET && !p->method->reads)
        return fail(p, "`get` is for reads; add `option idempotency_level = NO_SIDE_EFFECTS`, or "
                       "use another verb");
    if (http_rule_is_reserved(p->rule))
        return fail(p, "the gateway answers this path itself; choose another path");
    return true;
}

static bool parse_rule(struct parser *p, const struct declared *from) {
    struct http_rule *rule = p->rule;
    bool has_verb = from->pattern != 0 && from->pattern != FIELD_CUSTOM;
    rule->verb = has_verb ? (enum http_rule_verb)(from->pattern - FIELD_GET) : HTTP_RULE_GET;
    rule->path = keep_printable(p, from->path);
    if (from->error != NULL)
        return fail(p, "%s", from->error);
    if (!has_verb)
        return fail(p, "a route needs one of `get`, `put`, `post`, `delete` and `patch`");
    if (!parse_template(p) || !parse_bodies(p, from))
        return false;
    rule->segments = keep_copy(p, p->segments, rule->segment_count * sizeof p->segments[0]);
    rule->variables = keep_copy(p, p->variables, rule->variable_count * sizeof p->variables[0]);
    return !p->no_memory && (p->method->external || check_served(p));
}

bool http_rule_read(void **memory, const struct http_rule_method *method,
                    struct http_rules *ret_rules) {
    struct option option = {0};
    *ret_rules = (struct http_rules){0};
    read_option(method->options, &option);
    if (option.count == 0)
        return true;
    struct http_rule *list = places_keep(memory, option.count, sizeof list[0]);
    if (list == NULL)
        return false;
    for (uint32_t i = 0; i < option.count; i++) {
        struct http_rule *rule = &list[i];
        struct parser p = {.memory = memory, .method = method, .rule = rule};
        if (!parse_rule(&p, &option.rules[i]))
            *rule =
                (struct http_rule){.error = rule->error, .verb = rule->verb, .path = rule->path};
        if (p.no_memory)
            return false;
    }
    *ret_rules = (struct http_rules){list, option.count};
    return true;
}

int http_rule_compare_paths(const struct http_rule *a, const struct http_rule *b) {
    /* A variable in the last segment also matches "id:verb", so custom verbs come first. */
    if ((a->custom_verb == NULL) != (b->custom_verb == NULL))
        return a->custom_verb != NULL ? -1 : 1;
    for (uint32_t i = 0; i < a->segment_count && i < b->segment_count; i++) {
        const struct http_rule_segment *left = &a->segments[i], *right = &b->segments[i];
        if (left->kind != right->kind)
            return left->kind < right->kind ? -1 : 1;
        int order = left->kind == HTTP_RULE_LITERAL ? strcmp(left->text, right->text) : 0;
        if (order != 0)
            return order;
    }
    if (a->segment_count != b->segment_count)
        return a->segment_count < b->segment_count ? -1 : 1;
    return a->custom_verb != NULL ? strcmp(a->custom_verb, b->custom_verb) : 0;
}

bool http_rule_clashes(const struct http_rule *a, const struct http_rule *b) {
    return a->verb == b->verb && http_rule_compare_paths(a, b) == 0;
}

const char *http_rule_webhook(const struct schema_access *allow) {
    const char *name = NULL;
    for (uint32_t i = 0; i < allow->count && name == NULL; i++)
        name = schema_rule_webhook(allow->rules[i]);
    return name;
}

bool http_rule_is_reserved(const struct http_rule *rule) {
    /* gateway/server/routes.c answers these. An entry that ends with a slash or a dot is a prefix. */
    static const char *const RESERVED[] = {
        "/healthz",         "/readyz",     "/metrics", "/v1/status", "/v1/services",
        "/v1/openapi.json", "/v1/monitor", "/v1/tx/",  "/grpc.",     "/maroon.v1."};
    char path[HTTP_RULE_TEMPLATE_MAX_BYTES + 1] = "";
    size_t length_bytes = 0;
    for (uint32_t i = 0; i < rule->segment_count; i++)
        length_bytes += (size_t)snprintf(
            path + length_bytes, sizeof path - length_bytes, "/%s",
            rule->segments[i].kind == HTTP_RULE_LITERAL ? rule->segments[i].text : "*");
    for (size_t i = 0; i < sizeof RESERVED / sizeof RESERVED[0]; i++) {
        size_t reserved_bytes = strlen(RESERVED[i]);
        if (strchr("/.", RESERVED[i][reserved_bytes - 1]) != NULL
                ? strncmp(path, RESERVED[i], reserved_bytes) == 0
                : strcmp(path, RESERVED[i]) == 0 && rule->custom_verb == NULL)
            return true;
    }
    return false;
}
