/* descriptors: builds protobuf-c descriptors from a descriptor set at run time, as protoc-c
 * would generate them. The JSON transcoder uses them.
 *
 * We use protobuf-c's reserved members: a message's `reserved1` is the `owner` given here, and a
 * field's `reserved2` is its json_name, unless that is the default.
 *
 * Purity: memory only.
 * Threads: immutable once built, so any thread may read them.
 * Ownership: the caller's, until descriptors_close. */
#ifndef MAROON_SCHEMA_DESCRIPTORS_H
#define MAROON_SCHEMA_DESCRIPTORS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

#include "schema/access.h"
#include "schema/http_options.h"
#include "schema/http_rule.h"

struct descriptors_service {
    const ProtobufCServiceDescriptor *descriptor;
    const bool *reads;    /* for each method: idempotency_level = NO_SIDE_EFFECTS */
    const bool *internal; /* for each method: not callable from outside */
    const bool *durable;  /* for each method: it may wait */
    /* For each method: if it is a declared stream, the read method that it watches; otherwise NULL. */
    const ProtobufCMethodDescriptor *const *watches;
    bool last;                         /* declared in the set's last file, not in an import */
    bool external;                     /* an external service: called, not served */
    const struct schema_access *allow; /* for each method: its access rules */
    /* A worker serves it, and its other actions count as internal. It is also listed as external. */
    bool route_actions;

    const struct http_rules *routes; /* for each method: its option google.api.http */
};

struct descriptors {
    struct descriptors_service *services;
    uint32_t service_count;
    ProtobufCMessageDescriptor *messages;
    uint32_t message_count;
    uint32_t semantics;      /* as in struct schema */
    struct http_style style; /* (maroon.rest) */
    void *memory, *set;      /* the list of allocations; names point into the set */
};

/* Takes a FileDescriptorSet that includes all imports. Returns NULL if it is malformed, refers
 * to a missing type, or memory runs out. */
struct descriptors *descriptors_open(const void *set, size_t set_bytes, void *owner);
struct schema;
struct descriptors *descriptors_of_schema(const struct schema *schema, void *owner);
void descriptors_close(struct descriptors *descriptors);

/* Returns NULL if no message has this full name. `descriptors` may be NULL. */
const ProtobufCMessageDescriptor *descriptors_message(const struct descriptors *descriptors,
                                                      const char *name);
/* Returns NULL if there is no such method. `descriptors` and `ret_routes` may be NULL. */
const ProtobufCMethodDescriptor *descriptors_method(const struct descriptors *descriptors,
                                                    const char *service, const char *name,
                                                    const struct http_rules **ret_routes);

struct descriptors_limits {
    uint32_t max_bytes, max_count; /* 0: not declared */
};
/* The limits that the .proto declares for a field (kept in `reserved3`). */
struct descriptors_limits descriptors_limits(const ProtobufCFieldDescriptor *field);

/* Returns the field's (maroon.header), or NULL. It counts only at the top level of a request or response. */
const char *descriptors_header(const ProtobufCFieldDescriptor *field);
/* Returns the field that is this header, ignoring case, or NULL. A NULL `header` finds any. */
const ProtobufCFieldDescriptor *descriptors_header_field(const ProtobufCMessageDescriptor *type,
                                                         const char *header);

#endif
