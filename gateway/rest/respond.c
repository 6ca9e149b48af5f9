/* The responses of REST routes: status, headers and body of a result, and the format of errors. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/text.h"
#include "gateway/rest/rest.h"
#include "gateway/server/cookies.h"
#include "gateway/server/server.h"
#include "schema/descriptors.h"

/* ---- results ---- */

static struct pb_value result_of(const struct request *r) {
    return (struct pb_value){r->answer.length_bytes, r->answer.bytes};
}

/* Returns the first value of the result's header with this name, or zeros. */
static struct pb_value find_value(const struct request *r, const char *header) {
    const ProtobufCFieldDescriptor *field = descriptors_header_field(r->output, header);
    return field ? pb_find(result_of(r), field->id).value : (struct pb_value){0};
}

/* Nodes check this before they commit, but workers and versions without the route do not. */
static bool check_headers(struct request *r, struct bytes fields) {
    struct http_headers headers = {0};
    char error[HTTP_HEADER_ERROR_BYTES];
    for (unsigned i = 0; i < r->output->n_fields; i++) {
        const char *name = descriptors_header(&r->output->fields[i]);
        if (name)
            http_headers_add(&headers, r->output->fields[i].id, name, strlen(name));
    }
    if (http_headers_check(&headers, fields.at, pb_length(fields), error))
        return true;
    server_refuse(r, MRN_CODE_INTERNAL, 0, error);
    return false;
}

/* HTTP/2 forbids blanks around a value. */
static void write_value(struct buffer *out, ProtobufCType type, struct pb_value value) {
    struct bytes text = pb_bytes(value);
    while (text.at < text.end && (*text.at == ' ' || *text.at == '\t'))
        text.at++;
    while (text.at < text.end && (text.end[-1] == ' ' || text.end[-1] == '\t'))
        text.end--;
    if (type == PROTOBUF_C_TYPE_STRING)
        buffer_add_bytes(out, text);
    else if (type == PROTOBUF_C_TYPE_INT32 || type == PROTOBUF_C_TYPE_INT64)
        buffer_printf(out, "%" PRId64, (int64_t)value.bits);
    else
        buffer_printf(out, "%" PRIu64, value.bits);
}

static void add_to_list(struct buffer *list, const char *name) {
    buffer_printf(list, "%s%s", list->length_bytes ? ", " : "", name);
}

/* Frees the value, and leaves out an empty one. */
static void move_header(struct request *r, const char *name, struct buffer *value) {
    r->response.no_memory |= value->failed;
    if (value->length_bytes)
        server_header(r, name, buffer_text(value));
    buffer_free(value);
}

static void add_headers(struct request *r, struct bytes fields, bool sets_cookie) {
    struct buffer exposed = {0};
    uint32_t previous = 0;
    for (struct pb_reader in = {.rest = fields}; pb_next(&in); previous = in.number) {
        const ProtobufCFieldDescriptor *field =
            protobuf_c_message_descriptor_get_field(r->output, in.number);
        const char *name = field ? descriptors_header(field) : NULL;
        struct buffer value = {0};
        if (!name || *name == ':' || (sets_cookie && !strcasecmp(name, "Cache-Control")))
            continue;
        if (!strcasecmp(name, "Set-Cookie") && !cookies_are_allowed(r))
            continue;
        write_value(&value, field->type, in.value);
        if (value.length_bytes && !strcasecmp(name, "Content-Type"))
            r->response.type = NULL;
        move_header(r, name, &value);
        if (r->page == ORIGINS_ALLOWED && in.number != previous)
            add_to_list(&exposed, name);
    }
    if (sets_cookie)
        server_header(r, "Cache-Control", "no-store");
    move_header(r, "Access-Control-Expose-Headers", &exposed);
}

static bool respond_raw(struct request *r, unsigned status) {
    const struct bytes body = pb_bytes(pb_find(result_of(r), r->response_field).value);
    char *copy = malloc(pb_length(body) + 1);
    if (!copy)
        return false;
    server_respond(r, status, "application/octet-stream", memcpy(copy, body.at, pb_length(body)),
                   pb_length(body));
    server_header(r, "X-Content-Type-Options", "nosniff");
    return true;
}

static bool respond_body(struct request *r, unsigned status) {
    char *json;
    if (status == 204 || status == 205 || status == 304 || rest_has_no_body(r->output)) {
        server_respond(r, status, NULL, NULL, 0);
        return true;
    }
    if (rest_is_raw(r->output,
                    protobuf_c_message_descriptor_get_field(r->output, r->response_field)))
        return respond_raw(r, status);
    if (gateway_transcode_out_styled(r->output, r->response_field, rest_json_style(r->rest.route),
                                     r->answer.bytes, r->answer.length_bytes, &json))
        return false;
    server_respond(r, status, "application/json", json, strlen(json));
    return true;
}

void rest_respond(struct request *r) {
    const bool has_headers = descriptors_header_field(r->output, NULL) != NULL;
    if (has_headers && !check_headers(r, pb_bytes(result_of(r))))
        return;
    const unsigned chosen = (unsigned)find_value(r, HTTP_HEADER_STATUS).bits;
    const unsigned status = chosen ? chosen : 200;
    const bool sets_cookie = find_value(r, "Set-Cookie").data != NULL;
    const bool is_tagged = status == 200 && !sets_cookie && !find_value(r, "ETag").bits;
    if (!(is_tagged && server_is_unchanged(r)) && !respond_body(r, status))
        server_refuse(r, MRN_CODE_INTERNAL, 0, "the result cannot be shown as JSON");
    else if (has_headers)
        add_headers(r, pb_bytes(result_of(r)), sets_cookie);
}

void rest_send_cookies(struct request *r) {
    if (check_headers(r, buffer_bytes(&r->cookies)))
        add_headers(r, buffer_bytes(&r->cookies), true);
    r->response.no_memory |= r->cookies.failed;
}

void rest_add_vary(struct request *r) {
    struct buffer names = {0};
    if (!r->rest.route || !r->get)
        return;
    const ProtobufCMessageDescriptor *type = rest_method(r->rest.route)->input;
    for (unsigned i = 0; i < type->n_fields; i++) {
        const char *name = descriptors_header(&type->fields[i]);
        if (name)
            add_to_list(&names, http_header_cookie(name) ? "Cookie" : name);
    }
    move_header(r, "Vary", &names);
}

/* ---- errors ---- */

void rest_customize_error(struct request *r, unsigned status, struct bytes body) {
    if (status >= 400 && status <= 599)
        r->rest.error_status = status;
    if (pb_length(body) && !r->rest.error_body)
        r->rest.error_body = strndup((const char *)body.at, pb_length(body));
}

static void write_string(struct buffer *out, const char *text, size_t length_bytes) {
    buffer_add_text(out, "\"");
    char *to = buffer_reserve(out, TEXT_ESCAPED_MAX(length_bytes));
    if (to)
        out->length_bytes += text_escape(to, text, length_bytes);
    buffer_add_text(out, "\"");
}

void rest_add_to_connect_error(const struct request *r, struct buffer *error) {
    const char *body = r->rest.error_body ? r->rest.error_body : "";
    if ((!r->rest.error_status && !*body) || error->failed)
        return;
    error->length_bytes--; /* the closing brace */
    buffer_printf(error, ",\"http\":{\"status\":%u,\"body\":", r->rest.error_status);
    write_string(error, body, strlen(body));
    buffer_add_text(error, "}}");
}

static void expand(struct buffer *out, const char *template, const struct response *error) {
    const char *code = error->code ? mrn_code_text(error->code) : "unknown";
    for (const char *at = template; *at;) {
        if (!strncmp(at, "$code", strlen("$code"))) {
            write_string(out, code, strlen(code));
            at += strlen("$code");
        } else if (!strncmp(at, "$message", strlen("$message"))) {
            write_string(out, error->body, error->body_bytes);
            at += strlen("$message");
        } else {
            buffer_add(out, at++, 1);
        }
    }
}

bool rest_encode_error(struct request *r) {
    const struct http_style *style = r->rest.route ? r->rest.route->service->style : NULL;
    struct response *response = &r->response;
    struct buffer text = {0};
    if (!style)
        return false;
    if (r->rest.error_status)
        response->status = r->rest.error_status;
    else if (style->invalid_status && response->code == MRN_CODE_INVALID_ARGUMENT)
        response->status = style->invalid_status;
    if (r->rest.error_body)
        buffer_add_text(&text, r->rest.error_body);
    else if (style->error_body)
        expand(&text, style->error_body, response);
    else
        return false;
    free(response->body);
    response->body = text.text;
    response->body_bytes = text.length_bytes;
    response->type = "application/json";
    response->no_memory |= text.failed;
    return true;
}
