/* Reads the body of a REST response. The JSON tree is first adjusted to protobuf's JSON mapping, and
 * then converted like any other. */
#include "gateway/outside/rest.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/transcode/take.h"
#include <maroon/error.h>

/* NOLINTBEGIN(misc-no-recursion): the parser has bounded the depth */

static json_t *adjust_message(struct rest_style style, const struct plan_type *type, json_t *value);

static bool keeps_null(const struct plan_field *field) {
    return field->is_null || (field->type && field->type->kind == PLAN_VALUE);
}

/* Each of these functions returns a new reference, or NULL if there is no memory. A value of the wrong
 * kind is returned as it is, so that the conversion reports it. */
static json_t *adjust_value(struct rest_style style, const struct plan_field *field,
                            json_t *value) {
    char room[JSON_READ_NUMBER_BYTES];
    size_t length_bytes;
    if (field->type)
        return adjust_message(style, field->type, value);
    const char *number = field->is_text && !json_read_string(value, &length_bytes)
                             ? json_read_number(value, room)
                             : NULL;
    return number ? json_string(number) : json_incref(value);
}

static json_t *discard(json_t *value) {
    json_decref(value);
    return NULL;
}

static json_t *adjust_array(struct rest_style style, const struct plan_field *field,
                            json_t *array) {
    json_t *adjusted = json_array();
    for (size_t i = 0; i < json_array_size(array); i++) {
        json_t *element = json_array_get(array, i);
        if ((!json_is_null(element) || keeps_null(field)) &&
            json_array_append_new(adjusted, adjust_value(style, field, element)))
            return discard(adjusted);
    }
    return adjusted;
}

static json_t *adjust_map(struct rest_style style, const struct plan_field *field, json_t *map) {
    json_t *adjusted = json_object(), *value;
    const char *key;
    json_object_foreach(map, key, value) {
        if ((!json_is_null(value) || keeps_null(field)) &&
            json_object_set_new(adjusted, key, adjust_value(style, field, value)))
            return discard(adjusted);
    }
    return adjusted;
}

static json_t *adjust_field(struct rest_style style, const struct plan_type *type, unsigned index,
                            json_t *value) {
    const struct plan_field *field = &type->fields[index];
    if (type->shape.fields[index].label != PROTOBUF_C_LABEL_REPEATED)
        return adjust_value(style, field, value);
    if (field->is_map && json_is_object(value))
        return adjust_map(style, &field->type->fields[1], value);
    if (!field->is_map && json_is_array(value))
        return adjust_array(style, field, value);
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

static json_t *adjust_message(struct rest_style style, const struct plan_type *type,
                              json_t *value) {
    if (type->kind == PLAN_BARE)
        return adjust_field(style, type, 0, value);
    if (type->kind != PLAN_MESSAGE || !json_is_object(value))
        return json_incref(value);
    json_t *adjusted = json_object();
    for (unsigned i = 0; i < type->shape.n_fields; i++) {
        json_t *member = find_member(style, type, i, value);
        if (member && json_object_set_new(adjusted, type->fields[i].json_name,
                                          adjust_field(style, type, i, member)))
            return discard(adjusted);
    }
    return adjusted;
}

/* NOLINTEND(misc-no-recursion) */

static json_t *adjust_body(const struct http_rule *route, struct rest_style style,
                           const struct plan *plan, json_t *body) {
    const struct plan_type *type = plan->types;
    if (!route->response_body)
        return json_is_null(body) && type->kind == PLAN_MESSAGE ? json_object()
                                                                : adjust_message(style, type, body);
    unsigned index = (unsigned)(route->response_body - plan->root->fields);
    json_t *wrapper = json_object();
    if (json_object_set_new(wrapper, type->fields[index].json_name,
                            adjust_field(style, type, index, body)))
        return discard(wrapper);
    return wrapper;
}

int rest_response_read(const struct http_rule *route, struct rest_style style,
                       const ProtobufCMessageDescriptor *type, const char *body, size_t body_bytes,
                       uint8_t **ret_bytes, size_t *ret_length_bytes,
                       char ret_error[TRANSCODE_TEXT_BYTES]) {
    struct take take = {.plan = plan_of(type), .error = ret_error, .lenient = true};
    json_t *tree = json_read(body, body_bytes, ret_error, TRANSCODE_TEXT_BYTES);
    snprintf(ret_error, TRANSCODE_TEXT_BYTES,
             tree ? "the gateway is out of memory" : "it is not JSON, or repeats a key");
    if (!tree)
        return MRN_ERR_MALFORMED;
    json_t *adjusted = take.plan ? adjust_body(route, style, take.plan, tree) : NULL;
    json_decref(tree);
    if (!adjusted)
        return MRN_ERR_NO_MEMORY;
    ProtobufCMessage *message = NULL;
    int error = take_message(&take, take.plan->types, type->short_name, adjusted, &message);
    json_decref(adjusted);
    if (!error && !(*ret_bytes = malloc(protobuf_c_message_get_packed_size(message) + 1)))
        error = MRN_ERR_NO_MEMORY;
    if (!error)
        *ret_length_bytes = protobuf_c_message_pack(message, *ret_bytes);
    protobuf_c_message_free_unpacked(message, NULL);
    return error;
}
