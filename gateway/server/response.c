#include "gateway/server/response.h"

#include <stdlib.h>
#include <string.h>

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

void response_add_header(struct response *response, const char *name, const char *value) {
    size_t name_bytes = strlen(name) + 1, value_bytes = strlen(value) + 1;
    if (!reserve(response, name_bytes + value_bytes)) {
        response->no_memory = true;
        return;
    }
    char *at = response->headers + response->header_bytes;
    memcpy(at, name, name_bytes);
    memcpy(at + name_bytes, value, value_bytes);
    response->header_bytes += (uint32_t)(name_bytes + value_bytes);
}

bool response_next_header(const struct response *response, struct response_header *header) {
    if (!response->header_bytes)
        return false;
    const char *at = header->name ? header->value + strlen(header->value) + 1 : response->headers;
    if (at == response->headers + response->header_bytes)
        return false;
    *header = (struct response_header){at, at + strlen(at) + 1};
    return true;
}

void response_clear(struct response *response) {
    free(response->body);
    if (response->headers != response->inline_headers)
        free(response->headers);
    memset(response, 0, offsetof(struct response, inline_headers));
}
