/* table: the REST routes of a catalog's services, and the search for the route of a request.
 *
 * Threads: one makes a table; then any, as it does not change.
 * Ownership: a table points into the descriptors of its services, and must not outlive them. */
#ifndef MAROON_REST_TABLE_H
#define MAROON_REST_TABLE_H

#include "gateway/server/catalog.h"
#include "schema/http_rule.h"

#define REST_ALLOW_BYTES sizeof "GET, HEAD, PUT, POST, DELETE, PATCH"

struct rest_route {
    const struct http_rule *rule;
    const struct catalog_service *service;
    uint32_t method;     /* its position in the service */
    const char *webhook; /* NAME if the method has the rule "webhook:NAME"; otherwise NULL */
    bool clashes;        /* another route has the same verb and path, so neither is served */
};

static inline const ProtobufCMethodDescriptor *rest_method(const struct rest_route *route) {
    return &route->service->descriptor->methods[route->method];
}

/* Returns the flags of enum transcode_style for the route's responses. */
unsigned rest_json_style(const struct rest_route *route);

/* Whether `body`, which is a field of `type` or NULL, is sent as it is instead of as JSON. */
bool rest_is_raw(const ProtobufCMessageDescriptor *type, const ProtobufCFieldDescriptor *body);

/* Whether all fields of a response type are headers. */
bool rest_has_no_body(const ProtobufCMessageDescriptor *type);

struct rest_table {
    uint32_t count;
    struct rest_route routes[]; /* the more specific first */
};

/* Logs the routes that are invalid or clash. The caller frees the table. NULL: no memory. */
struct rest_table *rest_table_make(const struct catalog_service *services, uint32_t service_count);

struct rest_text { /* part of a path, still percent-encoded */
    const char *at;
    size_t length_bytes;
};

struct rest_match {
    const struct rest_route *route; /* NULL: the path has only other verbs */
    const struct rest_route *first; /* the first route of the path, with any verb */
    struct rest_text segments[HTTP_RULE_SEGMENTS_MAX]; /* one for each of the route's rule */
    char allow[REST_ALLOW_BYTES];                      /* the verbs of the path, for `Allow` */
};

/* Returns whether any route has this path. `verb` is as in the request; HEAD finds a GET route. `path` is
 * percent-encoded, has no query, and must outlive the match. Trailing slashes are ignored. */
bool rest_table_find(const struct rest_table *table, const char *verb, const char *path,
                     struct rest_match *ret_match);

#endif
