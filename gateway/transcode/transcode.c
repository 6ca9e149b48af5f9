#include "gateway/transcode/transcode.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/transcode/give.h"
#include "gateway/transcode/take.h"
#include "gateway/transcode/transcode_flat.h"
#include "gateway/transcode/unpack.h"
#include <maroon/error.h>

static int pack(const ProtobufCMessage *message, uint8_t **ret_bytes, size_t *ret_length) {
    size_t length = protobuf_c_message_get_packed_size(message);
    uint8_t *bytes = malloc(length ? length : 1);
    if (!bytes)
        return MRN_ERR_NO_MEMORY;
    *ret_length = protobuf_c_message_pack(message, bytes);
    *ret_bytes = bytes;
    return 0;
}

int gateway_transcode_value(const ProtobufCMessageDescriptor *type, json_t *value, bool lenient,
                            uint8_t **ret_bytes, size_t *ret_length_bytes, char *ret_error) {
    struct take take = {plan_of(type), ret_error, 0, lenient};
    if (!take.plan)
        return MRN_ERR_NO_MEMORY;
    ProtobufCMessage *message = NULL;
    int error = take_message(&take, take.plan->types, type->short_name, value, &message);
    if (!error)
        error = pack(message, ret_bytes, ret_length_bytes);
    protobuf_c_message_free_unpacked(message, NULL);
    return error;
}

static int take_text(const ProtobufCMessageDescriptor *type, const char *json, size_t json_bytes,
                     bool lenient, uint8_t **ret_bytes, size_t *ret_length_bytes, char *ret_error) {
    json_t *value = json_read(json, json_bytes, ret_error, TRANSCODE_TEXT_BYTES);
    if (!value && lenient)
        snprintf(ret_error, TRANSCODE_TEXT_BYTES, "it is no JSON");
    if (!value)
        return MRN_ERR_MALFORMED;
    int error =
        gateway_transcode_value(type, value, lenient, ret_bytes, ret_length_bytes, ret_error);
    json_decref(value);
    return error;
}

int gateway_transcode_in(const ProtobufCMessageDescriptor *type, const char *json,
                         size_t json_bytes, uint8_t **ret_bytes, size_t *ret_length_bytes,
                         char *ret_error) {
    if (gateway_flat_in(type, json, json_bytes, ret_bytes, ret_length_bytes))
        return 0;
    return take_text(type, json, json_bytes, false, ret_bytes, ret_length_bytes, ret_error);
}

int gateway_transcode_lenient(const ProtobufCMessageDescriptor *type, const char *json,
                              size_t json_bytes, uint8_t **ret_bytes, size_t *ret_length_bytes,
                              char *ret_error) {
    return take_text(type, json, json_bytes, true, ret_bytes, ret_length_bytes, ret_error);
}

int gateway_transcode_check(const ProtobufCMessageDescriptor *type, const uint8_t *bytes,
                            size_t length_bytes, uint8_t **ret_bytes, size_t *ret_length_bytes,
                            char *ret_error) {
    const struct plan *plan = plan_of(type);
    if (!plan)
        return MRN_ERR_NO_MEMORY;
    ProtobufCMessage *message = unpack_message(plan->types, bytes, length_bytes, 0);
    if (!message) {
        snprintf(ret_error, TRANSCODE_TEXT_BYTES, "the body is not a %s", type->name);
        return MRN_ERR_MALFORMED;
    }
    const char *field = length_bytes ? unpack_invalid_text(plan->types, bytes, length_bytes) : NULL;
    if (field)
        snprintf(ret_error, TRANSCODE_TEXT_BYTES,
                 "%.100s is a string, but is not valid UTF-8; use a bytes field for binary data",
                 field);
    int error = field ? MRN_ERR_MALFORMED : pack(message, ret_bytes, ret_length_bytes);
    protobuf_c_message_free_unpacked(message, NULL);
    return error;
}

/* `number`: of the only field to write; 0: the whole message. */
static int give_text(const ProtobufCMessageDescriptor *type, uint32_t number, const uint8_t *bytes,
                     size_t length_bytes, char **ret_json) {
    struct give give = {.plan = plan_of(type)};
    if (!give.plan)
        return MRN_ERR_NO_MEMORY;
    ProtobufCMessage *message = unpack_message(give.plan->types, bytes, length_bytes, 0);
    if (!message)
        return MRN_ERR_MALFORMED;
    if (number)
        give_only(&give, message, number);
    else
        give_message(&give, message);
    protobuf_c_message_free_unpacked(message, NULL);
    *ret_json = json_write_end(&give.out);
    return *ret_json ? 0 : MRN_ERR_MALFORMED;
}

int gateway_transcode_out(const ProtobufCMessageDescriptor *type, const uint8_t *bytes,
                          size_t length_bytes, char **ret_json) {
    return gateway_flat_out(type, bytes, length_bytes, ret_json)
               ? 0
               : give_text(type, 0, bytes, length_bytes, ret_json);
}

int gateway_transcode_out_whole(const ProtobufCMessageDescriptor *type, const uint8_t *bytes,
                                size_t length_bytes, char **ret_json) {
    if (gateway_flat_out(type, bytes, length_bytes, ret_json)) /* takes what it knows only */
        return 0;
    return gateway_transcode_whole(type, bytes, length_bytes)
               ? give_text(type, 0, bytes, length_bytes, ret_json)
               : MRN_ERR_MISMATCH;
}

int gateway_transcode_out_field(const ProtobufCMessageDescriptor *type, uint32_t number,
                                const uint8_t *bytes, size_t length_bytes, char **ret_json) {
    return give_text(type, number, bytes, length_bytes, ret_json);
}

bool gateway_transcode_whole(const ProtobufCMessageDescriptor *type, const uint8_t *bytes,
                             size_t length_bytes) {
    const struct plan *plan = plan_of(type);
    return plan && unpack_knows(plan->types, bytes, length_bytes);
}
