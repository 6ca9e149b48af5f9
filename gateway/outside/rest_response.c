/* Reads a REST response. A service may use both spellings of a name, so the members that
 * fill fields are selected before the tokens are converted. */
#include "gateway/outside/rest.h"

#include <stdio.h>
#include <stdlib.h>

#include "proto/utf8.h"
#include "transcode/from_json.h"
#include "transcode/number.h"
#include <maroon/error.h>

/* NOLINTBEGIN(misc-no-recursion): the parser has bounded the depth */

static void select_fields(struct rest_style style, const struct plan_type *type,
                          struct token *value);

/* Applies select_fields to each message in the value of a field. */
static void select_in_field(struct rest_style style, const struct plan_type *type, unsigned index,
                            struct token *value) {
    const struct plan_field *field = &type->fields[index];
    const struct plan_type *inner = field->is_map ? field->type->fields[1].type : field->type;
    if (!inner)
        return;
    if (type->shape.fields[index].label != PROTOBUF_C_LABEL_REPEATED)
        select_fields(style, inner, value);
    else
        for (struct token *at = value + 1; at < token_after(value); at = token_after(at))
            select_fields(style, inner, at); /* ignores the keys of a map */
}

/* Returns a key that no field has selected yet, or NULL. */
static struct token *find_key(struct token *object, const char *name) {
    for (struct token *key = object + 1; key < token_after(object); key = token_after(key + 1))
        if (key->consumed && *key->text == *name && !strcmp(key->text, name))
            return key;
    return NULL;
}

/* Gives one key for each field the field's JSON name, and marks the other keys as consumed. */
static void select_fields(struct rest_style style, const struct plan_type *type,
                          struct token *value) {
    const struct rest_style other = {.json_names = !style.json_names};
    if (type->kind != PLAN_MESSAGE || value->kind != TOKEN_OBJECT)
        return;
    for (struct token *key = value + 1; key < token_after(value); key = token_after(key + 1))
        key->consumed = true;
    for (unsigned i = 0; i < type->shape.n_fields; i++) {
        struct token *key = find_key(value, rest_field_name(style, type, i));
        if (!key && !(key = find_key(value, rest_field_name(other, type, i))))
            continue;
        key->consumed = false;
        key->text = type->fields[i].json_name;
        key->length_bytes = (uint32_t)type->fields[i].json_name_bytes;
        select_in_field(style, type, i, key + 1);
    }
}

/* NOLINTEND(misc-no-recursion) */

/* Returns false without memory. */
static bool select_in_body(const struct http_rule *route, struct rest_style style,
                           const struct plan *plan, struct json_tokens *body) {
    const struct plan_type *type = plan->types;
    if (route->response_body) {
        unsigned index = (unsigned)(route->response_body - plan->root->fields);
        select_in_field(style, type, index, body->tokens);
        return json_tokens_wrap(body, type->fields[index].json_name);
    }
    if (body->tokens->kind == TOKEN_NULL && type->kind == PLAN_MESSAGE)
        body->tokens->kind = TOKEN_OBJECT;
    select_fields(style, type, body->tokens);
    for (struct token *key = body->tokens + 1;
         body->tokens->kind == TOKEN_OBJECT && key < token_after(body->tokens);
         key = token_after(key + 1)) {
        const unsigned index =
            key->consumed ? type->shape.n_fields : plan_field_find(type, key->text);
        key->consumed |=
            index < type->shape.n_fields && descriptors_header(&plan->root->fields[index]);
    }
    return true;
}

/* Takes `out`. */
static int finish(struct buffer *out, uint8_t **ret_bytes, size_t *ret_length_bytes,
                  char ret_error[TRANSCODE_TEXT_BYTES]) {
    snprintf(ret_error, TRANSCODE_TEXT_BYTES, "the gateway is out of memory");
    *ret_length_bytes = out->length_bytes;
    *ret_bytes = (uint8_t *)json_write_end(out);
    return *ret_bytes ? 0 : MRN_ERR_NO_MEMORY;
}

int rest_response_read(const struct http_rule *route, struct rest_style style,
                       const ProtobufCMessageDescriptor *type, const char *body, size_t body_bytes,
                       uint8_t **ret_bytes, size_t *ret_length_bytes,
                       char ret_error[TRANSCODE_TEXT_BYTES]) {
    const struct plan *plan = plan_of(type);
    struct json_tokens all;
    if (rest_is_raw(type, route->response_body)) {
        struct buffer out = {0};
        pb_put_bytes(&out, route->response_body->id, bytes_of(body, body_bytes));
        return finish(&out, ret_bytes, ret_length_bytes, ret_error);
    }
    int error = json_tokens_read(&all, body, body_bytes, ret_error, TRANSCODE_TEXT_BYTES);
    snprintf(ret_error, TRANSCODE_TEXT_BYTES,
             error == MRN_ERR_MALFORMED ? "it is not JSON, or repeats a key"
                                        : "the gateway is out of memory");
    if (!error && !(plan && select_in_body(route, style, plan, &all)))
        error = MRN_ERR_NO_MEMORY;
    if (!error)
        error = take_document(plan, plan->types, all.tokens, TAKE_LENIENT, ret_bytes,
                              ret_length_bytes, ret_error);
    json_tokens_free(&all);
    return error;
}

/* ---- headers ---- */

static bool add_value(struct buffer *out, const ProtobufCFieldDescriptor *field, const char *text) {
    const bool is_long =
        field->type == PROTOBUF_C_TYPE_INT64 || field->type == PROTOBUF_C_TYPE_UINT64;
    union pb_scalar value = {0};
    if (field->type == PROTOBUF_C_TYPE_STRING) {
        pb_put_bytes(out, field->id, bytes_of(text, strlen(text)));
        return utf8_is_valid(text, strlen(text));
    }
    const bool valid = field->type == PROTOBUF_C_TYPE_INT32 || field->type == PROTOBUF_C_TYPE_INT64
                           ? number_signed(text, is_long ? INT64_MIN : INT32_MIN,
                                           is_long ? INT64_MAX : INT32_MAX, &value.i64)
                           : number_unsigned(text, is_long ? UINT64_MAX : UINT32_MAX, &value.u64);
    pb_put_number(out, field->id, value.u64);
    return valid;
}

/* A field that is not repeated gets all values, separated by commas. */
static bool add_field(struct buffer *out, const ProtobufCFieldDescriptor *field,
                      const struct rest_head *head) {
    const char *name = descriptors_header(field), *value;
    struct buffer joined = {0};
    bool valid = true;
    size_t count = 0;
    if (!strcmp(name, HTTP_HEADER_STATUS)) {
        pb_put_number(out, field->id, (uint64_t)head->status);
        return true;
    }
    for (; valid && (value = head->header(head->user, name, count)); count++)
        if (field->label == PROTOBUF_C_LABEL_REPEATED)
            valid = add_value(out, field, value);
        else
            buffer_printf(&joined, "%s%s", count ? ", " : "", value);
    if (count && field->label != PROTOBUF_C_LABEL_REPEATED)
        valid = add_value(out, field, buffer_text(&joined));
    out->failed |= joined.failed;
    buffer_free(&joined);
    return valid;
}

int rest_response_add_headers(const ProtobufCMessageDescriptor *type, const struct rest_head *head,
                              uint8_t **bytes, size_t *length_bytes,
                              char ret_error[TRANSCODE_TEXT_BYTES]) {
    struct buffer out = {0};
    if (!descriptors_header_field(type, NULL))
        return 0;
    buffer_add(&out, *bytes, *length_bytes);
    for (const ProtobufCFieldDescriptor *field = type->fields;
         field < type->fields + type->n_fields; field++)
        if (descriptors_header(field) && !add_field(&out, field, head)) {
            snprintf(ret_error, TRANSCODE_TEXT_BYTES,
                     "the header %.80s does not fit the field %.80s", descriptors_header(field),
                     field->name);
            buffer_free(&out);
            return MRN_ERR_MALFORMED;
        }
    free(*bytes);
    return finish(&out, bytes, length_bytes, ret_error);
}
