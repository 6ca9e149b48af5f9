#include "gateway/server/head.h"

#include <string.h>
#include <strings.h>

_Static_assert(HEAD_COUNT <= 32, "each header has a bit in `differ`");

#define NAME(text) {(text), sizeof(text) - 1}
static const struct {
    const char *text;
    size_t length;
} names[HEAD_COUNT] = {
    [HEAD_HOST] = NAME("Host"),
    [HEAD_ORIGIN] = NAME("Origin"),
    [HEAD_FETCH_SITE] = NAME("Sec-Fetch-Site"),
    [HEAD_ASKED_METHOD] = NAME("Access-Control-Request-Method"),
    [HEAD_ASKED_HEADERS] = NAME("Access-Control-Request-Headers"),
    [HEAD_TYPE] = NAME("Content-Type"),
    [HEAD_ENCODING] = NAME("Content-Encoding"),
    [HEAD_LENGTH] = NAME("Content-Length"),
    [HEAD_TRANSFER] = NAME("Transfer-Encoding"),
    [HEAD_EXPECT] = NAME("Expect"),
    [HEAD_COOKIE] = NAME("Cookie"),
    [HEAD_PREFER] = NAME("Prefer"),
    [HEAD_KEY] = NAME("Idempotency-Key"),
    [HEAD_TIMEOUT] = NAME("Connect-Timeout-Ms"),
    [HEAD_VERSION] = NAME("Connect-Protocol-Version"),
    [HEAD_EPOCH] = NAME("Maroon-Epoch"),
    [HEAD_CLUSTER] = NAME("Maroon-Cluster"),
    [HEAD_READ] = NAME("Maroon-Read"),
    [HEAD_MATCH] = NAME("If-None-Match"),
    [HEAD_AUTHORIZATION] = NAME("Authorization"),
    [HEAD_ACCEPT] = NAME("Accept"),
    [HEAD_ACCEPT_ENCODING] = NAME("Accept-Encoding"),
    [HEAD_GRPC_TIMEOUT] = NAME("Grpc-Timeout"),
    [HEAD_GRPC_ENCODING] = NAME("Grpc-Encoding"),
    [HEAD_GRPC_ACCEPT_ENCODING] = NAME("Grpc-Accept-Encoding"),
    [HEAD_TRACEPARENT] = NAME("Traceparent"),
};

enum head_name head_add(struct head *head, const char *name, size_t name_bytes, const char *value) {
    unsigned i = 0;
    while (i < HEAD_COUNT &&
           (name_bytes != names[i].length || (*name | 32) != (*names[i].text | 32) ||
            strncasecmp(name, names[i].text, name_bytes)))
        i++;
    if (i == HEAD_COUNT)
        return HEAD_COUNT;
    if (!head->values[i])
        head->values[i] = value;
    else if (strcmp(head->values[i], value))
        head->differ |= 1u << i;
    return (enum head_name)i;
}

bool head_type_is(const char *type, const char *wanted) {
    size_t length = strlen(wanted);
    type += strspn(type, " \t"); /* of a folded header */
    return !strncasecmp(type, wanted, length) && strchr("; \t", type[length]);
}

bool head_list_has(const char *list, size_t list_bytes, const char *word) {
    for (size_t start = 0, at = 0; at <= list_bytes; at++) {
        if (at < list_bytes && list[at] != ',' && list[at] != ' ' && list[at] != '\t')
            continue;
        if (at - start == strlen(word) && !strncasecmp(list + start, word, at - start))
            return true;
        start = at + 1;
    }
    return false;
}
