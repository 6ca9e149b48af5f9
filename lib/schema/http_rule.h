/* http_rule: the REST routes of a method, read from its option google.api.http.
 *
 * A path template is a list of segments, and a variable covers some of them:
 *
 *   /v1/{name=shelves/ *}/books/{book.id}:move      (without the space)
 *   segments: "v1", "shelves", ANY, "books", ANY    variables: name (1, 2), book.id (4, 1)
 *   custom_verb: "move"
 *
 * Only ABI 2 has routes. Earlier releases ignore the option, and applications written for them may
 * carry it for another tool.
 *
 * Nodes never parse a route, so an invalid route does not invalidate a descriptor set. It has an
 * `error` instead: the plug-in reports it, and a gateway does not use the route.
 *
 * Purity: memory only.
 * Threads: one reads the rules; then any, as they do not change.
 * Ownership: rules belong to their `struct descriptors` (descriptors.h). */
#ifndef MAROON_SCHEMA_HTTP_RULE_H
#define MAROON_SCHEMA_HTTP_RULE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

#include "schema/access.h"

#define HTTP_RULE_OPTION 72295728
#define HTTP_RULE_TEMPLATE_MAX_BYTES 512
#define HTTP_RULE_SEGMENTS_MAX 32
#define HTTP_RULE_FIELD_DEPTH_MAX 8 /* components of a field path such as book.id */
#define HTTP_RULE_BINDINGS_MAX 16   /* routes of one method */

enum http_rule_verb {
    HTTP_RULE_GET,
    HTTP_RULE_PUT,
    HTTP_RULE_POST,
    HTTP_RULE_DELETE,
    HTTP_RULE_PATCH,
    HTTP_RULE_VERB_COUNT
};

/* In order of precedence. */
enum http_rule_segment_kind {
    HTTP_RULE_LITERAL,
    HTTP_RULE_ANY, /* `*`: one segment */
    HTTP_RULE_REST /* `**`: all remaining segments; always the last */
};

struct http_rule_segment {
    enum http_rule_segment_kind kind;
    /* Of a LITERAL. It needs no percent-encoding, and is "" only in the path "/", or after the
     * trailing slash of an external route. */
    const char *text;
    /* No slash precedes it, like ".json" in /{id}.json. Only external routes have such parts. */
    bool joined;
};

struct http_rule_variable {
    const char *name;              /* as written: "book.id" */
    uint32_t first, segment_count; /* the segments that it covers */
    bool has_slashes;              /* it covers several segments, or `**` */
    /* From the request down. The last is a scalar or an enum, and none is repeated. */
    const ProtobufCFieldDescriptor *fields[HTTP_RULE_FIELD_DEPTH_MAX];
    uint32_t depth;
};

struct http_rule {
    const char *error; /* NULL, or why the route is invalid; then only `verb` and `path` are set */
    enum http_rule_verb verb;
    const char *path; /* the template as written */
    const struct http_rule_segment *segments;
    uint32_t segment_count;                     /* at least 1 */
    const struct http_rule_variable *variables; /* in the order of the path */
    uint32_t variable_count;
    const char *custom_verb;                       /* what follows the colon, or NULL */
    bool whole_body;                               /* body: "*" */
    const ProtobufCFieldDescriptor *body;          /* a field of the request, or NULL */
    const ProtobufCFieldDescriptor *response_body; /* a field of the response, or NULL */
};

/* The routes of one method: the option itself, then its additional_bindings. */
struct http_rules {
    const struct http_rule *list;
    uint32_t count; /* 0 without the option */
};

struct http_rule_method {
    const ProtobufCMethodDescriptor *descriptor;
    const ProtobufCMessage *options; /* its MethodOptions, or NULL */
    bool reads, internal, external;
};

/* Allocates from the chain `memory` (places.h). Returns false if there is no memory. */
bool http_rule_read(void **memory, const struct http_rule_method *method,
                    struct http_rules *ret_rules);

/* Whether MethodOptions have the option, valid or not. Sets *ret_is_get if its first route is a GET. */
bool http_rule_is_declared(const ProtobufCMessage *options, bool *ret_is_get);

/* "GET" */
const char *http_rule_verb_name(enum http_rule_verb verb);

/* Orders valid routes by path, so that the more specific of two that match a request comes first.
 * Returns 0 if they match the same paths. */
int http_rule_compare_paths(const struct http_rule *a, const struct http_rule *b);

/* Whether two valid routes have the same verb, and match the same paths. */
bool http_rule_clashes(const struct http_rule *a, const struct http_rule *b);

/* Returns NAME if a method with these access rules is the webhook "webhook:NAME", and otherwise NULL. */
const char *http_rule_webhook(const struct schema_access *allow);

/* Whether the gateway answers all paths of this valid route itself, such as /healthz or /v1/tx/{id}. */
bool http_rule_is_reserved(const struct http_rule *rule);

#endif
