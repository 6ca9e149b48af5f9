#include "gateway/server/cookies.h"

#include <string.h>
#include <strings.h>

#include "gateway/server/server.h"
#include "schema/codec/pb_reader.h"
#include "schema/descriptors.h"

#define BLANKS " \t"

/* A page can send neither to another origin without a preflight, which has an Origin header. */
static bool needs_preflight(const struct request *r) {
    const char *type = r->head.values[HEAD_TYPE];
    return r->head.values[HEAD_AUTHORIZATION] ||
           (type && strchr(type, '/') && !strcasestr(type, "text/plain") &&
            !strcasestr(type, "multipart/form-data") &&
            !strcasestr(type, "application/x-www-form-urlencoded"));
}

/* Browsers name the page of an image, a video or a frame only in Referer. That header survives a redirect by another
 * site, but `same-site` does not. */
static bool is_embedded_in_listed_page(const struct request *r) {
    const char *site = r->head.values[HEAD_FETCH_SITE];
    return !r->head.values[HEAD_ORIGIN] && site && !strcasecmp(site, "same-site") &&
           origins_lists_url(r->server->config.http_allowed_origins,
                             server_find_header(r, "Referer"));
}

bool cookies_are_allowed(const struct request *r) {
    bool get = !strcmp(r->method, "GET") || !strcmp(r->method, "HEAD");
    if (!r->head.values[HEAD_ORIGIN] && !r->head.values[HEAD_FETCH_SITE])
        return get || needs_preflight(r);
    return server_page_is_trusted(r) ||
           (get && (server_is_navigation(r) || is_embedded_in_listed_page(r)));
}

const char *cookies_find(const char *header, const char *name, size_t *ret_length_bytes) {
    size_t name_bytes = strlen(name);
    for (; *(header += strspn(header, ";" BLANKS)); header += strcspn(header, ";")) {
        if (strncmp(header, name, name_bytes) != 0 || header[name_bytes] != '=')
            continue;
        const char *value = header + name_bytes + 1;
        size_t length = strcspn(value, ";");
        while (length && strchr(BLANKS, value[length - 1]))
            length--;
        *ret_length_bytes = length;
        return value;
    }
    return NULL;
}

/* ---- results that do not leave by a REST route ---- */

size_t cookies_remove(const ProtobufCMessageDescriptor *type, uint8_t *message, size_t length_bytes,
                      struct buffer *removed) {
    if (!descriptors_header_field(type, "Set-Cookie"))
        return length_bytes;

    size_t kept_bytes = 0;
    struct pb_reader in = {.rest = bytes_of(message, length_bytes)};
    for (const uint8_t *start = in.rest.at; pb_next(&in); start = in.rest.at) {
        const ProtobufCFieldDescriptor *field =
            protobuf_c_message_descriptor_get_field(type, in.number);
        const char *header = field ? descriptors_header(field) : NULL;
        const size_t field_bytes = (size_t)(in.rest.at - start);
        if (!header || strcasecmp(header, "Set-Cookie") != 0) {
            memmove(message + kept_bytes, start, field_bytes);
            kept_bytes += field_bytes;
        } else if (removed) {
            buffer_add(removed, start, field_bytes);
        }
    }
    return kept_bytes;
}

/* A browser sends Origin with every POST, but over plain HTTP nothing marks its GET. */
bool cookies_must_be_withheld(const struct request *r) {
    return !r->rest.route &&
           (r->get || r->query || r->head.values[HEAD_ORIGIN] || r->head.values[HEAD_FETCH_SITE]);
}

void cookies_withhold(struct request *r) {
    struct mrn_gateway_answer *result = &r->answer;
    if (r->output && !result->code && cookies_must_be_withheld(r))
        result->length_bytes = (uint32_t)cookies_remove(
            r->output, (uint8_t *)(uintptr_t)result->bytes, result->length_bytes, &r->cookies);
}
