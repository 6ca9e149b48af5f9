#include "gateway/server/cookies.h"

#include <string.h>

#include "gateway/server/server.h"

#define BLANKS " \t"

/* A page can send neither to another origin without a preflight, which has an Origin header. */
static bool needs_preflight(const struct request *r) {
    const char *type = r->head.values[HEAD_TYPE];
    return r->head.values[HEAD_AUTHORIZATION] ||
           (type && strchr(type, '/') && !strcasestr(type, "text/plain") &&
            !strcasestr(type, "multipart/form-data") &&
            !strcasestr(type, "application/x-www-form-urlencoded"));
}

bool cookies_are_allowed(const struct request *r) {
    bool get = !strcmp(r->method, "GET") || !strcmp(r->method, "HEAD");
    if (!r->head.values[HEAD_ORIGIN] && !r->head.values[HEAD_FETCH_SITE])
        return get || needs_preflight(r);
    return server_page_is_trusted(r) || (get && server_is_navigation(r));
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
