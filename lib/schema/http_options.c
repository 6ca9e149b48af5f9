#include "schema/http_options.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "schema/build/build.h"
#include "schema/codec/pb_reader.h"
#include "schema/places.h"

enum {
    FIELD_IGNORE_UNKNOWN = 1,
    FIELD_NULLS,
    FIELD_INT64_NUMBERS,
    FIELD_PROTO_NAMES,
    FIELD_INVALID_STATUS,
    FIELD_ERROR_BODY,
    FIELD_END
};

bool http_style_read(void **memory, const void *options, struct http_style *ret_style) {
    struct pb_value values[FIELD_END] = {{0}};
    build_option_fields(options, HTTP_OPTION_REST, values, FIELD_END);
    const struct bytes body = pb_bytes(values[FIELD_ERROR_BODY]);
    char *copy = NULL;
    if (pb_length(body) > 0) {
        copy = places_keep(memory, pb_length(body) + 1, 1);
        if (copy == NULL)
            return false;
        memcpy(copy, body.at, pb_length(body));
    }
    *ret_style = (struct http_style){.ignore_unknown = values[FIELD_IGNORE_UNKNOWN].bits != 0,
                                     .nulls = values[FIELD_NULLS].bits != 0,
                                     .int64_numbers = values[FIELD_INT64_NUMBERS].bits != 0,
                                     .proto_names = values[FIELD_PROTO_NAMES].bits != 0,
                                     .invalid_status = (uint32_t)values[FIELD_INVALID_STATUS].bits,
                                     .error_body = copy};
    return true;
}

const char *http_header_cookie(const char *header) {
    static const char PREFIX[] = "Cookie:";
    return header != NULL && strncasecmp(header, PREFIX, sizeof PREFIX - 1) == 0
               ? header + sizeof PREFIX - 1
               : NULL;
}

void http_headers_add(struct http_headers *headers, uint32_t number, const char *header,
                      size_t header_bytes) {
    if (header_bytes == strlen(HTTP_HEADER_STATUS) &&
        memcmp(header, HTTP_HEADER_STATUS, header_bytes) == 0)
        headers->status = number;
    else if (headers->count < HTTP_HEADER_FIELDS_MAX)
        headers->numbers[headers->count++] = number;
}

static bool is_header(const struct http_headers *headers, uint32_t number) {
    for (uint32_t i = 0; i < headers->count; i++)
        if (headers->numbers[i] == number)
            return true;
    return false;
}

static bool has_control_character(struct bytes value) {
    for (const uint8_t *at = value.at; at < value.end; at++)
        if ((*at < ' ' && *at != '\t') || *at == 0x7f)
            return true;
    return false;
}

/* Nodes store and hash these texts, so they belong to level 9. */
bool http_headers_check(const struct http_headers *headers, const uint8_t *response,
                        size_t response_bytes, char ret_error[HTTP_HEADER_ERROR_BYTES]) {
    size_t count = 0, total_bytes = 0;
    for (struct pb_reader in = {.rest = bytes_of(response, response_bytes)}; pb_next(&in);) {
        const uint64_t bits = in.value.bits;
        if (in.number == headers->status && bits != 0 && (bits < 200 || bits > 399)) {
            snprintf(ret_error, HTTP_HEADER_ERROR_BYTES,
                     "the response has the status %" PRId64
                     "; use 200 to 399, or fail the call with a status",
                     (int64_t)bits);
            return false;
        }
        if (!is_header(headers, in.number))
            continue;
        if (has_control_character(pb_bytes(in.value))) {
            snprintf(ret_error, HTTP_HEADER_ERROR_BYTES,
                     "the header in field %" PRIu32 " of the response has a line break or another "
                     "control character; encode the value",
                     in.number);
            return false;
        }
        count++;
        total_bytes += pb_length(pb_bytes(in.value));
    }
    if (count <= HTTP_HEADER_VALUES_MAX && total_bytes <= HTTP_HEADER_VALUES_MAX_BYTES)
        return true;
    snprintf(ret_error, HTTP_HEADER_ERROR_BYTES,
             "the response has %zu headers with %zu bytes, and the limits are %d and %d", count,
             total_bytes, HTTP_HEADER_VALUES_MAX, HTTP_HEADER_VALUES_MAX_BYTES);
    return false;
}
