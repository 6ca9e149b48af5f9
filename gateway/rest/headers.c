/* Fills the fields of a request that have (maroon.header). */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "gateway/rest/rest.h"
#include "gateway/server/cookies.h"
#include "gateway/server/server.h"
#include "schema/descriptors.h"
#include <maroon/error.h>

struct filling {
    const ProtobufCFieldDescriptor *field;
    const char *header, *cookie; /* `cookie`: NULL unless the field is one */
    struct buffer *message;
    struct buffer value; /* of a field that is not repeated */
    bool found;
};

/* HTTP defines several headers of one name as a list. Of several cookies, the first is the most specific. */
static void add_value(struct filling *f, struct bytes value) {
    if (f->field->label == PROTOBUF_C_LABEL_REPEATED) {
        pb_put_bytes(f->message, f->field->id, value);
    } else if (!f->found || !f->cookie) {
        buffer_add_text(&f->value, f->found ? ", " : "");
        buffer_add_bytes(&f->value, value);
        f->found = true;
    }
}

/* Nodes journal a method's request, but never see that of a route action. */
static void add_cookies(const struct request *r, struct filling *f) {
    const char *list = r->head.values[HEAD_COOKIE];
    size_t length_bytes;
    if (!list || (!r->rest.route->service->route_actions && auth_is_cookie(f->cookie)))
        return;
    for (; (list = cookies_find(list, f->cookie, &length_bytes)); list += length_bytes)
        add_value(f, bytes_of(list, length_bytes));
}

static void visit_header(void *user, const char *name, const char *value) {
    struct filling *f = user;
    if (!strcasecmp(name, f->header))
        add_value(f, pb_text(value));
}

static bool put_integer(struct filling *f) {
    const ProtobufCType type = f->field->type;
    const bool is_signed = type == PROTOBUF_C_TYPE_INT32 || type == PROTOBUF_C_TYPE_INT64;
    const char *text = buffer_text(&f->value), *digits = text + (is_signed && *text == '-');
    errno = 0;
    const uint64_t bits = is_signed ? (uint64_t)strtoll(text, NULL, 10) : strtoull(text, NULL, 10);
    pb_put_number(f->message, f->field->id, bits);
    return !errno && *digits && !digits[strspn(digits, "0123456789")] &&
           (type != PROTOBUF_C_TYPE_UINT32 || bits <= UINT32_MAX) &&
           (type != PROTOBUF_C_TYPE_INT32 || (int64_t)bits == (int32_t)bits);
}

static bool put_field(const struct request *r, const ProtobufCFieldDescriptor *field,
                      struct buffer *message) {
    const char *header = descriptors_header(field);
    struct filling f = {
        .field = field, .header = header, .cookie = http_header_cookie(header), .message = message};
    bool valid = true;
    if (f.cookie)
        add_cookies(r, &f);
    else if (strcasecmp(header, "Cookie") != 0 || r->head.values[HEAD_COOKIE])
        r->transport->each(r, TRANSPORT_HEADER, visit_header, &f);
    if (f.found && field->type == PROTOBUF_C_TYPE_STRING)
        pb_put_bytes(message, field->id, buffer_bytes(&f.value));
    else if (f.found)
        valid = put_integer(&f);
    message->failed |= f.value.failed;
    buffer_free(&f.value);
    return valid;
}

int rest_add_headers(const struct request *r, struct bytes filled, uint8_t **ret_bytes,
                     size_t *ret_length_bytes, char ret_error[TRANSCODE_TEXT_BYTES]) {
    const ProtobufCMessageDescriptor *type = rest_method(r->rest.route)->input;
    struct buffer message = {0};
    int error = 0;
    buffer_add_bytes(&message, filled);
    for (const ProtobufCFieldDescriptor *field = type->fields;
         field < type->fields + type->n_fields && !error; field++) {
        if (!descriptors_header(field) || put_field(r, field, &message))
            continue;
        snprintf(ret_error, TRANSCODE_TEXT_BYTES,
                 "header %.80s: must be a whole number that fits its field",
                 descriptors_header(field));
        error = MRN_ERR_MALFORMED;
    }
    if (!error)
        error = message.failed
                    ? MRN_ERR_NO_MEMORY
                    : gateway_transcode_check(type, buffer_bytes(&message).at, message.length_bytes,
                                              ret_bytes, ret_length_bytes, ret_error);
    buffer_free(&message);
    return error;
}
