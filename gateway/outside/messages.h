/* messages: the request and response types of an external call, as the application version that made
 * the call declares them.
 *
 * Threads: any; one at a time for each struct messages.
 * Ownership: a struct messages keeps its catalog alive until messages_release. */
#ifndef MAROON_OUTSIDE_MESSAGES_H
#define MAROON_OUTSIDE_MESSAGES_H

#include "gateway/outside/outcome.h"
#include "gateway/outside/rest.h"
#include "gateway/server/catalog.h"
#include "proto/tasks.pb-c.h"

struct messages {
    struct catalog *catalog;                 /* NULL: no known version declares the method */
    const ProtobufCMethodDescriptor *method; /* in `catalog` */
    const struct schema_message *bounds;     /* of the response; NULL if no method will read it */
    bool reads;                              /* the method is NO_SIDE_EFFECTS */
    const struct schema_method *action;      /* in `catalog`; NULL unless the method is an action */
    uint32_t version;                        /* (maroon.version) of the application */
    const struct http_rule *route;           /* in `catalog`; NULL if the method has none */
    uint32_t semantics;                      /* of the application; 0: unknown */
    bool exact;                              /* the types are those of the call's own version */
};

struct messages_format {
    bool proto; /* Connect, with protobuf in place of JSON */
    bool rest;
    struct rest_style style;
};

/* Looks up the types of `external`. `task` describes the durable call that made it, and is NULL if that
 * has ended. Returns false if the gateway doesn't know the call's version yet; *ret_messages then
 * holds the closest match, if there is one. */
bool messages_find(const Maroon__V1__Ask *external, const Maroon__V1__TaskLine *task,
                   struct messages *ret_messages);
void messages_release(struct messages *messages);

/* Returns the body of a Connect request, malloc'ed, or NULL if it cannot be encoded. */
char *messages_request(const struct messages *messages, const Maroon__V1__Ask *external, bool proto,
                       size_t *ret_bytes);

struct messages_limits {
    uint32_t response_bytes;    /* the most that the nodes accept */
    uint32_t part_bytes;        /* the most that one Tasks/Answer can carry */
    uint32_t transaction_bytes; /* the cluster's max-transaction-bytes */
};

/* Converts the body of a successful attempt into the bytes that the nodes store, malloc'ed. If the
 * nodes could not give them to the method, returns NULL and makes the verdict UNUSABLE. */
uint8_t *messages_response(const struct messages *messages, const char *body, size_t body_bytes,
                           const struct rest_head *head, struct messages_format format,
                           struct messages_limits limits, size_t *ret_bytes,
                           struct outcome_verdict *verdict);

#endif
