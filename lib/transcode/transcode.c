#include "transcode/transcode.h"

#include <stdio.h>
#include <stdlib.h>

#include "transcode/from_json.h"
#include "transcode/to_json.h"
#include "transcode/unpack.h"
#include <maroon/error.h>

/* A UInt64Value that is a whole request or response has been {"value": "1"} since the first release,
 * although the JSON mapping says "1". Requests may use either form. */
static struct plan_type as_plain_message(const struct plan_type *type) {
    struct plan_type plain = *type;
    plain.kind = PLAN_MESSAGE;
    return plain;
}

int gateway_transcode_value(const ProtobufCMessageDescriptor *type, json_t *value, bool lenient,
                            uint8_t **ret_bytes, size_t *ret_length_bytes, char *ret_error) {
    const struct plan *plan = plan_of(type);
    struct json_tokens all;
    int error =
        json_tokens_from_tree(&all, value) && plan
            ? take_document(plan, plan->types, all.tokens, lenient ? TAKE_LENIENT : TAKE_STRICT,
                            ret_bytes, ret_length_bytes, ret_error)
            : MRN_ERR_NO_MEMORY;
    json_tokens_free(&all);
    return error;
}

static int take_text(const ProtobufCMessageDescriptor *type, const char *json, size_t json_bytes,
                     bool lenient, uint8_t **ret_bytes, size_t *ret_length_bytes, char *ret_error) {
    const struct plan *plan = plan_of(type);
    struct json_tokens all;
    if (!plan)
        return MRN_ERR_NO_MEMORY;
    int error = json_tokens_read(&all, json, json_bytes, ret_error, TRANSCODE_TEXT_BYTES);
    if (error) {
        if (error == MRN_ERR_MALFORMED && lenient)
            snprintf(ret_error, TRANSCODE_TEXT_BYTES, "it is no JSON");
        json_tokens_free(&all);
        return error;
    }
    error = take_document(plan, plan->types, all.tokens, lenient ? TAKE_LENIENT : TAKE_STRICT,
                          ret_bytes, ret_length_bytes, ret_error);
    if (error && plan->root_is_uint64_value && !lenient) {
        const struct plan_type plain = as_plain_message(plan->types);
        char ignored[TRANSCODE_TEXT_BYTES];
        error = take_document(plan, &plain, all.tokens, TAKE_STRICT, ret_bytes, ret_length_bytes,
                              ignored);
    }
    json_tokens_free(&all);
    return error;
}

int gateway_transcode_in(const ProtobufCMessageDescriptor *type, const char *json,
                         size_t json_bytes, uint8_t **ret_bytes, size_t *ret_length_bytes,
                         char *ret_error) {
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
    uint8_t *canonical = unpack_canonical(plan->types, bytes, length_bytes, 0, ret_length_bytes);
    if (!canonical) {
        snprintf(ret_error, TRANSCODE_TEXT_BYTES, "the body is not a %s", type->name);
        return MRN_ERR_MALFORMED;
    }
    const char *field = length_bytes ? unpack_invalid_text(plan->types, bytes, length_bytes) : NULL;
    if (field) {
        snprintf(ret_error, TRANSCODE_TEXT_BYTES,
                 "%.100s is a string, but is not valid UTF-8; use a bytes field for binary data",
                 field);
        free(canonical);
        return MRN_ERR_MALFORMED;
    }
    *ret_bytes = canonical;
    return 0;
}

/* `number`: of the only field to write; 0: the whole message. */
static int give_text(const ProtobufCMessageDescriptor *type, uint32_t number, unsigned style,
                     bool refuse_unknown, const uint8_t *bytes, size_t length_bytes,
                     char **ret_json) {
    struct give give = {.plan = plan_of(type),
                        .style = style,
                        .omits_headers = (style & TRANSCODE_REST) && !number,
                        .bare_integers = style & TRANSCODE_INT64_NUMBERS};
    if (!give.plan)
        return MRN_ERR_NO_MEMORY;
    const struct plan_type *root = give.plan->types;
    struct pb_value message = {length_bytes, bytes};
    uint8_t *copy;
    const bool valid = unpack_ordered(root, &message, 0, &copy);
    if (refuse_unknown && (copy || !valid) && !unpack_knows(root, bytes, length_bytes)) {
        free(copy);
        return MRN_ERR_MISMATCH;
    }
    if (!valid)
        return MRN_ERR_MALFORMED;
    json_write_begin(&give.out);
    if (number)
        give_only(&give, root, message, number);
    else if (give.plan->root_is_uint64_value) {
        const struct plan_type plain = as_plain_message(root);
        give_message(&give, &plain, message);
    } else
        give_message(&give, root, message);
    free(copy);
    *ret_json = json_write_end(&give.out);
    return *ret_json ? 0 : MRN_ERR_MALFORMED;
}

int gateway_transcode_out(const ProtobufCMessageDescriptor *type, const uint8_t *bytes,
                          size_t length_bytes, char **ret_json) {
    return give_text(type, 0, 0, false, bytes, length_bytes, ret_json);
}

int gateway_transcode_out_whole(const ProtobufCMessageDescriptor *type, const uint8_t *bytes,
                                size_t length_bytes, char **ret_json) {
    return give_text(type, 0, 0, true, bytes, length_bytes, ret_json);
}

int gateway_transcode_out_styled(const ProtobufCMessageDescriptor *type, uint32_t number,
                                 unsigned style, const uint8_t *bytes, size_t length_bytes,
                                 char **ret_json) {
    return give_text(type, number, style, false, bytes, length_bytes, ret_json);
}

bool gateway_transcode_whole(const ProtobufCMessageDescriptor *type, const uint8_t *bytes,
                             size_t length_bytes) {
    const struct plan *plan = plan_of(type);
    return plan && unpack_knows(plan->types, bytes, length_bytes);
}
