/* Reads the body of a REST response. A service may use both spellings of a name, so the members that
 * fill fields are selected before the tree is converted. */
#include "gateway/outside/rest.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/transcode/json_read.h"
#include <maroon/error.h>

/* NOLINTBEGIN(misc-no-recursion): the parser has bounded the depth */

static json_t *select_fields(struct rest_style style, const struct plan_type *type, json_t *value);

static json_t *discard(json_t *value) {
    json_decref(value);
    return NULL;
}

/* Applies select_fields to each message in the value of a field. */
static json_t *select_in_field(struct rest_style style, const struct plan_type *type,
                               unsigned index, json_t *value) {
    const struct plan_field *field = &type->fields[index];
    const struct plan_type *inner = field->is_map ? field->type->fields[1].type : field->type;
    if (!inner)
        return json_incref(value);
    if (type->shape.fields[index].label != PROTOBUF_C_LABEL_REPEATED)
        return select_fields(style, inner, value);
    for (size_t i = 0; i < json_array_size(value); i++)
        if (json_array_set_new(value, i, select_fields(style, inner, json_array_get(value, i))))
            return NULL;
    for (void *at = json_object_iter(value); at; at = json_object_iter_next(value, at))
        if (json_object_iter_set_new(value, at,
                                     select_fields(style, inner, json_object_iter_value(at))))
            return NULL;
    return json_incref(value);
}

/* A field with its own json_name has no other name, which the service might use for something else. */
static json_t *find_member(struct rest_style style, const struct plan_type *type, unsigned index,
                           const json_t *object) {
    json_t *value = json_object_get(object, rest_field_name(style, type, index));
    if (value || type->shape.fields[index].reserved2)
        return value;
    const struct rest_style other = {.json_names = !style.json_names};
    return json_object_get(object, rest_field_name(other, type, index));
}

/* Returns a new reference to an object with one member for each field that `value` has, or NULL if there
 * is no memory. Any other value is returned as it is, and the conversion checks it. */
static json_t *select_fields(struct rest_style style, const struct plan_type *type, json_t *value) {
    if (type->kind != PLAN_MESSAGE || !json_is_object(value))
        return json_incref(value);
    json_t *selected = json_object();
    for (unsigned i = 0; i < type->shape.n_fields; i++) {
        json_t *member = find_member(style, type, i, value);
        if (member && json_object_set_new(selected, type->fields[i].json_name,
                                          select_in_field(style, type, i, member)))
            return discard(selected);
    }
    return selected;
}

/* NOLINTEND(misc-no-recursion) */

static json_t *select_in_body(const struct http_rule *route, struct rest_style style,
                              const struct plan *plan, json_t *body) {
    const struct plan_type *type = plan->types;
    if (!route->response_body)
        return json_is_null(body) && type->kind == PLAN_MESSAGE ? json_object()
                                                                : select_fields(style, type, body);
    unsigned index = (unsigned)(route->response_body - plan->root->fields);
    json_t *wrapper = json_object();
    if (json_object_set_new(wrapper, type->fields[index].json_name,
                            select_in_field(style, type, index, body)))
        return discard(wrapper);
    return wrapper;
}

int rest_response_read(const struct http_rule *route, struct rest_style style,
                       const ProtobufCMessageDescriptor *type, const char *body, size_t body_bytes,
                       uint8_t **ret_bytes, size_t *ret_length_bytes,
                       char ret_error[TRANSCODE_TEXT_BYTES]) {
    const struct plan *plan = plan_of(type);
    json_t *tree = json_read(body, body_bytes, ret_error, TRANSCODE_TEXT_BYTES);
    snprintf(ret_error, TRANSCODE_TEXT_BYTES,
             tree ? "the gateway is out of memory" : "it is not JSON, or repeats a key");
    if (!tree)
        return MRN_ERR_MALFORMED;
    json_t *selected = plan ? select_in_body(route, style, plan, tree) : NULL;
    json_decref(tree);
    if (!selected)
        return MRN_ERR_NO_MEMORY;
    int error =
        gateway_transcode_value(type, selected, true, ret_bytes, ret_length_bytes, ret_error);
    json_decref(selected);
    return error;
}
