#include "gateway/server/response.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

/* Each field is stored as its kind, its name and its value. */
enum field_kind { FIELD_HEADER = 'h', FIELD_TRAILER = 't' };

static bool reserve(struct response *response, size_t more_bytes) {
    if (!response->headers) {
        response->headers = response->inline_headers;
        response->header_capacity_bytes = RESPONSE_INLINE_BYTES;
    }
    size_t needed_bytes = response->header_bytes + more_bytes;
    if (needed_bytes <= response->header_capacity_bytes)
        return true;
    char *grown = malloc(2 * needed_bytes);
    if (!grown)
        return false;
    memcpy(grown, response->headers, response->header_bytes);
    if (response->headers != response->inline_headers)
        free(response->headers);
    response->headers = grown;
    response->header_capacity_bytes = (uint32_t)(2 * needed_bytes);
    return true;
}

static void add(struct response *response, enum field_kind kind, const char *name,
                const char *value) {
    size_t name_bytes = strlen(name) + 1, value_bytes = strlen(value) + 1;
    if (!reserve(response, 1 + name_bytes + value_bytes)) {
        response->no_memory = true;
        return;
    }
    char *at = response->headers + response->header_bytes;
    *at++ = (char)kind;
    memcpy(at, name, name_bytes);
    memcpy(at + name_bytes, value, value_bytes);
    response->header_bytes += (uint32_t)(1 + name_bytes + value_bytes);
}

static bool next(const struct response *response, enum field_kind kind,
                 struct response_header *field) {
    if (!response->header_bytes)
        return false;
    const char *at;
    do {
        at = field->name ? field->value + strlen(field->value) + 1 : response->headers;
        if (at == response->headers + response->header_bytes)
            return false;
        *field = (struct response_header){at + 1, at + strlen(at) + 1};
    } while (*at != (char)kind);
    return true;
}

void response_add_header(struct response *response, const char *name, const char *value) {
    add(response, FIELD_HEADER, name, value);
}

bool response_next_header(const struct response *response, struct response_header *header) {
    return next(response, FIELD_HEADER, header);
}

bool response_has_header(const struct response *response, const char *name) {
    for (struct response_header header = {0}; response_next_header(response, &header);)
        if (!strcasecmp(header.name, name))
            return true;
    return false;
}

void response_add_trailer(struct response *response, const char *name, const char *value) {
    response->has_trailers = true;
    add(response, FIELD_TRAILER, name, value);
}

bool response_next_trailer(const struct response *response, struct response_header *trailer) {
    return next(response, FIELD_TRAILER, trailer);
}

const char *response_number(uint64_t number, char text[RESPONSE_NUMBER_BYTES]) {
    char *at = text + RESPONSE_NUMBER_BYTES - 1;
    *at = 0;
    do
        *--at = (char)('0' + number % 10);
    while (number /= 10);
    return at;
}

const char *response_date(void) {
    static char text[40];
    static time_t formatted_s;
    time_t now_s = time(NULL);
    struct tm parts;
    if (now_s != formatted_s)
        strftime(text, sizeof text, "%a, %d %b %Y %H:%M:%S GMT", gmtime_r(&now_s, &parts));
    formatted_s = now_s;
    return text;
}

void response_clear(struct response *response) {
    if (response->stream && response->stream->free)
        response->stream->free(response->stream_state);
    free(response->body);
    if (response->headers != response->inline_headers)
        free(response->headers);
    memset(response, 0, offsetof(struct response, inline_headers));
}
