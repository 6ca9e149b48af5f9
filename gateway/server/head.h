/* The request headers that the gateway uses, found in one pass.
 *
 * Pure, any thread.
 * Ownership: values belong to the transport, and live as long as the request. */
#ifndef MAROON_SERVER_HEAD_H
#define MAROON_SERVER_HEAD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define HEAD_TOO_LONG "the path, the headers or the cookies of the request are too long or too many"

enum head_name {
    HEAD_HOST = 0,
    HEAD_ORIGIN,
    HEAD_FETCH_SITE,
    HEAD_ASKED_METHOD, /* of a preflight */
    HEAD_ASKED_HEADERS,
    HEAD_TYPE,
    HEAD_ENCODING,
    HEAD_LENGTH,
    HEAD_TRANSFER,
    HEAD_EXPECT,
    HEAD_COOKIE,
    HEAD_PREFER,
    HEAD_KEY,
    HEAD_TIMEOUT,
    HEAD_VERSION,
    HEAD_EPOCH,
    HEAD_CLUSTER,
    HEAD_READ,
    HEAD_MATCH,
    HEAD_AUTHORIZATION,
    HEAD_ACCEPT,
    HEAD_ACCEPT_ENCODING,
    HEAD_GRPC_TIMEOUT,
    HEAD_GRPC_ENCODING,
    HEAD_GRPC_ACCEPT_ENCODING,
    HEAD_TRACEPARENT,
    HEAD_COUNT
};

struct head {
    const char *values[HEAD_COUNT]; /* NULL: absent; the first of several */
    uint32_t differ;                /* bit HEAD_x: several that are not the same */
};

struct argument {             /* of the query, decoded and zero-terminated */
    const char *name, *value; /* value: NULL if there is no '=' */
    size_t name_bytes, value_bytes;
};

/* Returns which header it is, or HEAD_COUNT for one that the gateway does not use. `head` starts zeroed. */
enum head_name head_add(struct head *head, const char *name, size_t name_bytes, const char *value);

static inline bool head_differs(const struct head *head, enum head_name name) {
    return head->differ >> name & 1;
}

/* Whether a Content-Type value names this media type, ignoring its parameters. */
bool head_type_is(const char *type, const char *wanted);
/* Whether a comma-separated list has this word, ignoring case. */
bool head_list_has(const char *list, size_t list_bytes, const char *word);

#endif
