/* http_options: the options (maroon.rest) and (maroon.header) (docs/reference/rest-routes.md).
 *
 * Both take effect only with (maroon.semantics) = 2. Invalid values never invalidate a descriptor
 * set; the generator reports them. descriptors_header (descriptors.h) returns a field's header.
 *
 * Purity: memory only.
 * Threads: any.
 * Ownership: texts are allocated from the chain `memory` (places.h). */
#ifndef MAROON_SCHEMA_HTTP_OPTIONS_H
#define MAROON_SCHEMA_HTTP_OPTIONS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define HTTP_OPTION_HEADER 50703 /* of a field */
#define HTTP_OPTION_REST 50704   /* of a file */

#define HTTP_HEADER_STATUS ":status"
#define HTTP_HEADER_FIELDS_MAX 16 /* in one message */
#define HTTP_HEADER_VALUES_MAX 32 /* in one response */
#define HTTP_HEADER_VALUES_MAX_BYTES 16384
#define HTTP_HEADER_ERROR_BYTES 160

struct http_style {
    bool ignore_unknown, nulls, int64_numbers, proto_names;
    uint32_t invalid_status; /* 0: not set */
    const char *error_body;  /* NULL: not set */
};

/* Reads (maroon.rest) from FileOptions, which may be NULL. Returns false if there is no memory. */
bool http_style_read(void **memory, const void *options, struct http_style *ret_style);

/* Returns NAME of the header "Cookie:NAME", and NULL for any other header or for NULL. */
const char *http_header_cookie(const char *header);

/* The header fields of a response type. */
struct http_headers {
    uint32_t status; /* the number of the field ":status", or 0 */
    uint32_t count;
    uint32_t numbers[HTTP_HEADER_FIELDS_MAX];
};

/* Adds the field with this number and header. Fields beyond the limit are left out. */
void http_headers_add(struct http_headers *headers, uint32_t number, const char *header,
                      size_t header_bytes);

/* Returns whether HTTP can carry the status and the headers of an encoded response. */
bool http_headers_check(const struct http_headers *headers, const uint8_t *response,
                        size_t response_bytes, char ret_error[HTTP_HEADER_ERROR_BYTES]);

#endif
