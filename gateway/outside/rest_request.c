/* Builds the path, query, headers and body of a REST request. Every part is written as JSON first, so that a
 * value has the same text wherever it goes. */
#include "gateway/outside/rest.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "gateway/outside/form.h"
#include "schema/patch.h"
#include "transcode/to_json.h"
#include "transcode/unpack.h"
#include <maroon/error.h>

struct member {
    const struct plan_type *type;
    struct pb_value message;
    unsigned index;
};

struct builder {
    struct give give; /* the first member */
    const struct http_rule *route;
    struct rest_style style;
    const ProtobufCMessageDescriptor *type;
    struct pb_value message;
    struct member used[HTTP_RULE_SEGMENTS_MAX + 1]; /* already in the path or the body */
    uint32_t used_count;
    struct bytes given; /* the fields of a patch (schema/patch.h); empty for other requests */
    bool in_patch;      /* the body of a patch is being written */
    struct buffer target, body, headers;
    char *error;
};

/* Always returns false. */
__attribute__((format(printf, 2, 3))) static bool refuse(struct builder *b, const char *format,
                                                         ...) {
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(b->error, TRANSCODE_TEXT_BYTES, format, arguments);
    va_end(arguments);
    return false;
}

/* ---- JSON ---- */

unsigned rest_field_find(struct rest_style style, const struct plan_type *type, const char *name) {
    unsigned index = 0;
    while (index < type->shape.n_fields && strcmp(rest_field_name(style, type, index), name) != 0)
        index++;
    return index;
}

static bool is_unspecified(const ProtobufCEnumDescriptor *type, int number) {
    static const char suffix[] = "UNSPECIFIED";
    const ProtobufCEnumValue *value =
        number ? NULL : protobuf_c_enum_descriptor_get_value(type, number);
    size_t length = value ? strlen(value->name) : 0;
    return length >= strlen(suffix) && !strcasecmp(value->name + length - strlen(suffix), suffix);
}

static struct pb_reader read_member(const struct member *member) {
    return pb_find(member->message, member->type->shape.fields[member->index].id);
}

static bool is_absent(const struct member *member) {
    return member->type->fields[member->index].has_presence && !read_member(member).number;
}

/* Zero and false are never empty: without `amount=0` or `capture=false`, a service would apply its own
 * default, such as a full refund. */
static bool is_empty(const struct member *member) {
    const ProtobufCFieldDescriptor *field = &member->type->shape.fields[member->index];
    if (field->label == PROTOBUF_C_LABEL_REPEATED)
        return !read_member(member).number;
    if (member->type->fields[member->index].has_presence)
        return false;
    if (field->type == PROTOBUF_C_TYPE_ENUM)
        return is_unspecified(field->descriptor, (int)read_member(member).value.bits);
    return field->type == PROTOBUF_C_TYPE_BYTES && !read_member(member).value.bits;
}

static bool is_sent_elsewhere(const struct builder *b, const struct member *member) {
    if (member->type == b->give.plan->types && member->message.data == b->message.data &&
        descriptors_header(&b->type->fields[member->index]))
        return true;
    for (uint32_t i = 0; i < b->used_count; i++)
        if (b->used[i].type == member->type && b->used[i].message.data == member->message.data &&
            b->used[i].index == member->index)
            return true;
    return false;
}

static const char *name_of(const struct give *give, const struct plan_type *type,
                           struct pb_value message, unsigned index) {
    const struct builder *b = (const struct builder *)give;
    const struct member member = {type, message, index};
    return is_sent_elsewhere(b, &member) || is_empty(&member)
               ? NULL
               : rest_field_name(b->style, type, index);
}

/* Whether the member is a single message, whose fields a patch gives one by one. */
static bool has_members(const struct member *member) {
    const struct plan_type *inner = member->type->fields[member->index].type;
    return inner && inner->kind == PLAN_MESSAGE && !is_absent(member) &&
           member->type->shape.fields[member->index].label != PROTOBUF_C_LABEL_REPEATED;
}

/* Writes exactly the given fields, with null for those that are unset. `prefix` starts their paths. */
/* NOLINTNEXTLINE(misc-no-recursion): unpack_ordered has limited the depth */
static void give_patch(struct builder *b, const struct plan_type *type, struct pb_value message,
                       const char *prefix) {
    struct buffer *out = &b->give.out, path = {0};
    const char *comma = "";
    buffer_add_text(out, "{");
    for (unsigned i = 0; i < type->shape.n_fields; i++) {
        const struct member member = {type, message, i};
        path.length_bytes = 0;
        buffer_printf(&path, "%s%u,", prefix, type->shape.fields[i].id);
        if (path.failed || is_sent_elsewhere(b, &member) ||
            !memmem(b->given.at, pb_length(b->given), path.bytes, path.length_bytes))
            continue;

        const char *name = rest_field_name(b->style, type, i);
        buffer_add_text(out, comma);
        json_write_string(out, name, strlen(name));
        buffer_add_text(out, ":");
        comma = ",";

        struct pb_reader in = read_member(&member);
        path.bytes[path.length_bytes - 1] = '.';
        if (is_absent(&member))
            buffer_add_text(out, "null");
        else if (has_members(&member))
            give_patch(b, type->fields[i].type, in.value, buffer_text(&path));
        else
            give_field(&b->give, type, i, &in);
    }
    buffer_add_text(out, "}");
    out->failed |= path.failed;
    buffer_free(&path);
}

/* Returns a field as JSON, or the whole request if `member` is NULL. */
static char *json_of(struct builder *b, const struct member *member) {
    b->give.out = (struct buffer){0};
    if (b->in_patch && !member)
        give_patch(b, b->give.plan->types, b->message, ",");
    else if (b->in_patch && has_members(member)) {
        char prefix[sizeof ",4294967295."];
        snprintf(prefix, sizeof prefix, ",%u.", member->type->shape.fields[member->index].id);
        give_patch(b, member->type->fields[member->index].type, read_member(member).value, prefix);
    } else if (!member)
        give_message(&b->give, b->give.plan->types, b->message);
    else if (!is_absent(member)) {
        struct pb_reader in = read_member(member);
        give_field(&b->give, member->type, member->index, &in);
    } else
        buffer_add_text(&b->give.out, member->type->fields[member->index].type ? "{}" : "null");
    char *text = json_write_end(&b->give.out);
    if (!text)
        (void)refuse(b, "the request has a value that JSON cannot hold, such as invalid UTF-8");
    return text;
}

static json_t *tree_of(struct builder *b, const struct member *member) {
    char *text = json_of(b, member);
    json_t *tree = text ? json_read(text, strlen(text), b->error, TRANSCODE_TEXT_BYTES) : NULL;
    if (text && !tree)
        (void)refuse(b, "the request is not valid JSON; check that its json_name options differ");
    free(text);
    return tree;
}

/* ---- the path ---- */

/* Proxies may decode %2F and %5C before they resolve dot segments, so those count as separators. */
static bool has_dot_segment(const char *text, size_t length_bytes) {
    size_t start = 0;
    for (size_t i = 0; i <= length_bytes; i++) {
        if (i < length_bytes && text[i] && !strchr("/\\;", text[i]))
            continue;
        if (i > start && i - start <= 2 && text[start] == '.' && text[i - 1] == '.')
            return true;
        start = i + 1;
    }
    return false;
}

/* Writes a value that must match the variable's segments, such as "shelves/7" for shelves/ANY. */
static bool write_segments(struct builder *b, const struct http_rule_variable *variable,
                           const char *text, size_t length_bytes) {
    const struct http_rule_segment *segment = b->route->segments + variable->first;
    const struct http_rule_segment *last = segment + variable->segment_count - 1;
    for (const char *start = text, *end = text + length_bytes;;) {
        const char *slash = variable->has_slashes ? memchr(text, '/', (size_t)(end - text)) : NULL;
        size_t bytes = (size_t)((slash ? slash : end) - text);
        if (!bytes || (segment->kind == HTTP_RULE_LITERAL &&
                       (strlen(segment->text) != bytes || memcmp(segment->text, text, bytes) != 0)))
            return false;
        if (text != start || !segment->joined)
            buffer_add_text(&b->target, "/");
        if (segment->kind == HTTP_RULE_LITERAL)
            buffer_add_text(&b->target, segment->text);
        else
            form_escape(&b->target, text, bytes);
        if (!slash)
            return segment == last;
        if (segment == last && segment->kind != HTTP_RULE_REST)
            return false;
        segment += segment != last;
        text = slash + 1;
    }
}

/* Returns false if the field, or a message around it, is not set. */
static bool find_member(const struct builder *b, const struct http_rule_variable *variable,
                        struct member *ret_member) {
    *ret_member = (struct member){.type = b->give.plan->types, .message = b->message};
    for (uint32_t i = 0;; i++) {
        ret_member->index = plan_field_index(ret_member->type, variable->fields[i]->id);
        if (is_absent(ret_member))
            return false;
        if (i + 1 == variable->depth)
            return !is_empty(ret_member);
        ret_member->message = read_member(ret_member).value;
        ret_member->type = ret_member->type->fields[ret_member->index].type;
    }
}

static bool write_variable(struct builder *b, const struct http_rule_variable *variable) {
    struct member *member = &b->used[b->used_count++];
    if (!find_member(b, variable, member))
        return refuse(b, "the field %.100s is in the path, and cannot be empty", variable->name);
    json_t *value = tree_of(b, member);
    if (!value)
        return false;
    char room[JSON_READ_NUMBER_BYTES];
    size_t length_bytes;
    const char *text = form_text_of(value, room, &length_bytes);
    bool written = false;
    if (has_dot_segment(text, length_bytes))
        (void)refuse(b, "the field %.100s is in the path, and cannot have a segment . or ..",
                     variable->name);
    else
        written = write_segments(b, variable, text, length_bytes) ||
                  refuse(b, "the field %.100s is empty, or does not match the path %.100s",
                         variable->name, b->route->path);
    json_decref(value);
    return written;
}

static bool write_path(struct builder *b) {
    const struct http_rule *route = b->route;
    for (uint32_t i = 0, next = 0; i < route->segment_count;) {
        if (next < route->variable_count && route->variables[next].first == i) {
            if (!write_variable(b, &route->variables[next]))
                return false;
            i += route->variables[next++].segment_count;
        } else {
            if (!route->segments[i].joined)
                buffer_add_text(&b->target, "/");
            buffer_add_text(&b->target, route->segments[i++].text);
        }
    }
    if (route->custom_verb) {
        buffer_add_text(&b->target, ":");
        buffer_add_text(&b->target, route->custom_verb);
    }
    return true;
}

/* ---- headers ---- */

static bool write_header(struct builder *b, const ProtobufCFieldDescriptor *field,
                         struct pb_value value) {
    const char *name = descriptors_header(field);
    if (field->type == PROTOBUF_C_TYPE_STRING) {
        size_t visible = 0;
        for (struct bytes text = pb_bytes(value); text.at < text.end; text.at++) {
            if ((*text.at < ' ' && *text.at != '\t') || *text.at == 0x7f)
                return refuse(b,
                              "the field %.100s is a header, and cannot have a control character",
                              field->name);
            visible += *text.at > ' ';
        }
        /* To libcurl, "Name:" removes a header, and "Name;" is an empty one. */
        buffer_printf(&b->headers, visible ? "%s: " : "%s;", name);
        buffer_add(&b->headers, value.data, visible ? value.bits : 0);
    } else if (field->type == PROTOBUF_C_TYPE_INT32 || field->type == PROTOBUF_C_TYPE_INT64)
        buffer_printf(&b->headers, "%s: %" PRId64, name, (int64_t)value.bits);
    else
        buffer_printf(&b->headers, "%s: %" PRIu64, name, value.bits);
    buffer_add(&b->headers, "", 1);
    return b->headers.length_bytes <= HTTP_HEADER_VALUES_MAX_BYTES ||
           refuse(b, "with the field %.100s, the headers have more than %d bytes", field->name,
                  HTTP_HEADER_VALUES_MAX_BYTES);
}

static bool write_headers(struct builder *b) {
    for (unsigned i = 0; i < b->type->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &b->type->fields[i];
        const struct member member = {b->give.plan->types, b->message, i};
        if (!descriptors_header(field) || is_absent(&member) || is_empty(&member))
            continue;
        struct pb_reader in = read_member(&member);
        do
            if (!write_header(b, field, in.value))
                return false;
        while (in.number && pb_next(&in) && in.number == field->id);
    }
    return true;
}

/* ---- the query and the body ---- */

static bool write_pairs(struct builder *b, const struct member *member, struct buffer *out) {
    const struct plan_type *type = b->give.plan->types;
    const struct plan_field *field = member ? &type->fields[member->index] : NULL;
    const struct form_layout layout = {.style = b->style, .in_url = out == &b->target};
    json_t *tree = tree_of(b, member);
    if (!tree)
        return false;
    const char *error =
        form_write(out, layout, tree, field ? field->type : type, field && field->is_map);
    json_decref(tree);
    return !error || refuse(b, "%s", error);
}

static bool write_body(struct builder *b, const struct member *member) {
    if (member && rest_is_raw(b->type, b->route->body)) {
        const struct pb_value raw = read_member(member).value;
        buffer_add(&b->body, raw.data, raw.bits);
        return true;
    }
    b->in_patch = pb_length(b->given) > 0;
    if (b->style.form)
        return write_pairs(b, member, &b->body);
    char *text = json_of(b, member);
    bool written = text != NULL;
    if (written)
        buffer_add_text(&b->body, text);
    free(text);
    return written;
}

static bool write_request(struct builder *b) {
    if (!write_path(b) || !write_headers(b))
        return false;
    if (b->route->whole_body)
        return write_body(b, NULL);
    if (!b->route->body)
        return write_pairs(b, NULL, &b->target);
    const struct member body = {b->give.plan->types, b->message,
                                (unsigned)(b->route->body - b->type->fields)};
    b->used[b->used_count++] = body;
    if (!write_pairs(b, NULL, &b->target))
        return false;
    b->used_count = 0; /* the field is sent whole, even if the path has a part of it */
    return write_body(b, &body);
}

int rest_request_make(const struct http_rule *route, struct rest_style style,
                      const ProtobufCMessageDescriptor *type, const uint8_t *bytes,
                      size_t length_bytes, struct rest_request *ret_request,
                      char ret_error[TRANSCODE_TEXT_BYTES]) {
    struct builder b = {.give = {.plan = plan_of(type), .bare_integers = true, .name_of = name_of},
                        .route = route,
                        .style = style,
                        .type = type,
                        .message = {length_bytes, bytes},
                        .error = ret_error};
    *ret_request = (struct rest_request){0};
    if (patch_has_copy(type) && patch_is_route(route))
        b.given = pb_bytes(pb_last(pb_bytes(b.message), PATCH_GIVEN_NUMBER));
    uint8_t *copy = NULL;
    bool written = b.give.plan && unpack_ordered(b.give.plan->types, &b.message, 0, &copy)
                       ? write_request(&b)
                       : refuse(&b, "the request is not a valid %.200s", type->name);
    free(copy);
    ret_request->body_bytes = b.body.length_bytes;
    ret_request->target = json_write_end(&b.target);
    ret_request->body = json_write_end(&b.body);
    ret_request->headers = json_write_end(&b.headers);
    if (!written || !ret_request->target || !ret_request->body || !ret_request->headers) {
        rest_request_free(ret_request);
        if (written)
            (void)refuse(&b, "the gateway is out of memory");
        return written ? MRN_ERR_NO_MEMORY : MRN_ERR_INVALID;
    }
    if (!route->whole_body && !route->body) {
        free(ret_request->body);
        ret_request->body = NULL;
    }
    return 0;
}

void rest_request_free(struct rest_request *request) {
    free(request->target);
    free(request->body);
    free(request->headers);
    *request = (struct rest_request){0};
}
