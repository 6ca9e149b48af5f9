/* Reads the body of a REST response. A service may use both spellings of a name, so the members that
 * fill fields are selected before the tokens are converted. */
#include "gateway/outside/rest.h"

#include <stdio.h>
#include <stdlib.h>

#include "transcode/take.h"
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
    return true;
}

int rest_response_read(const struct http_rule *route, struct rest_style style,
                       const ProtobufCMessageDescriptor *type, const char *body, size_t body_bytes,
                       uint8_t **ret_bytes, size_t *ret_length_bytes,
                       char ret_error[TRANSCODE_TEXT_BYTES]) {
    const struct plan *plan = plan_of(type);
    struct json_tokens all;
    int error = json_tokens_read(&all, body, body_bytes, ret_error, TRANSCODE_TEXT_BYTES);
    snprintf(ret_error, TRANSCODE_TEXT_BYTES,
             error == MRN_ERR_MALFORMED ? "it is not JSON, or repeats a key"
                                        : "the gateway is out of memory");
    if (!error && !(plan && select_in_body(route, style, plan, &all)))
        error = MRN_ERR_NO_MEMORY;
    if (!error)
        error = take_document(plan, plan->types, all.tokens, true, ret_bytes, ret_length_bytes,
                              ret_error);
    json_tokens_free(&all);
    return error;
}
