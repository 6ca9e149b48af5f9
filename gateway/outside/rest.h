/* Converts the messages of an external call to a REST request, and a REST response to a message, as the
 * method's route describes (docs/reference/external-calls.md).
 *
 * The same message always gives the same request, because services compare the retries of a key.
 *
 * Purity: memory only.
 * Threads: any.
 * Ownership: results are malloc'ed, and belong to the caller.
 * Errors: enum mrn_error, with a message that quotes no value. */
#ifndef MAROON_OUTSIDE_REST_H
#define MAROON_OUTSIDE_REST_H

#include "schema/descriptors.h"
#include "transcode/plan.h"
#include "transcode/transcode.h"

struct rest_style {
    bool form;       /* the body is a form, and the query nests like one */
    bool json_names; /* fields have their lowerCamelCase names */
};

/* Returns what the service calls a field. */
static inline const char *rest_field_name(struct rest_style style, const struct plan_type *type,
                                          unsigned index) {
    const ProtobufCFieldDescriptor *field = &type->shape.fields[index];
    bool has_json_name = field->reserved2 != NULL; /* schema/descriptors.h */
    return style.json_names || has_json_name ? type->fields[index].json_name : field->name;
}

/* Returns the index of the field that the service calls `name`, or n_fields. */
unsigned rest_field_find(struct rest_style style, const struct plan_type *type, const char *name);

struct rest_request {
    char *target; /* the path and the query; starts with a slash */
    char *body;   /* NULL: the route has none */
    size_t body_bytes;
    /* From the fields with (maroon.header): strings in a row, as libcurl takes them. An empty one ends. */
    char *headers;
};

void rest_request_free(struct rest_request *request);

/* Whether `body`, a field of `type` or NULL, is the body's bytes rather than JSON. */
static inline bool rest_is_raw(const ProtobufCMessageDescriptor *type,
                               const ProtobufCFieldDescriptor *body) {
    return body && body->type == PROTOBUF_C_TYPE_BYTES &&
           body->label != PROTOBUF_C_LABEL_REPEATED &&
           descriptors_header_field(type, "Content-Type");
}

/* `route` must be valid. Returns MRN_ERR_INVALID if the route cannot carry the message's values. */
int rest_request_make(const struct http_rule *route, struct rest_style style,
                      const ProtobufCMessageDescriptor *type, const uint8_t *bytes,
                      size_t length_bytes, struct rest_request *ret_request,
                      char ret_error[TRANSCODE_TEXT_BYTES]);

/* Converts a JSON body to protobuf. Returns MRN_ERR_MALFORMED if it does not match the type. */
int rest_response_read(const struct http_rule *route, struct rest_style style,
                       const ProtobufCMessageDescriptor *type, const char *body, size_t body_bytes,
                       uint8_t **ret_bytes, size_t *ret_length_bytes,
                       char ret_error[TRANSCODE_TEXT_BYTES]);

struct rest_head {
    long status;
    /* Returns one of the values of a header, or NULL after the last. */
    const char *(*header)(const void *user, const char *name, size_t index);
    const void *user;
};

/* Appends the fields with (maroon.header) to an encoded response, which stays the caller's after an
 * error. Returns MRN_ERR_MALFORMED if a value does not match its field. */
int rest_response_add_headers(const ProtobufCMessageDescriptor *type, const struct rest_head *head,
                              uint8_t **bytes, size_t *length_bytes,
                              char ret_error[TRANSCODE_TEXT_BYTES]);

#endif
