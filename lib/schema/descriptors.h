/* descriptors: protobuf-c's descriptors of all that a descriptor set declares, made while the program
 * runs: what protoc-c would have written. For those who turn JSON into protobuf and back.
 *
 * What protobuf-c leaves free says more: `reserved1` of a message is the `owner` given here,
 * `reserved2` of a field its json_name, when that is not what JSON makes of its name by itself.
 *
 * Purity: memory only.
 * Threads: one makes them; then any, as they do not change.
 * Ownership: the caller's, until descriptors_close. */
#ifndef MAROON_SCHEMA_DESCRIPTORS_H
#define MAROON_SCHEMA_DESCRIPTORS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

#include "schema/access.h"
#include "schema/http_rule.h"

struct descriptors_service {
    const ProtobufCServiceDescriptor *descriptor;
    const bool *reads;    /* for each method: idempotency_level = NO_SIDE_EFFECTS */
    const bool *internal; /* for each method: not callable from outside */
    const bool *durable;  /* for each method: it may wait */
    /* For each method: if it is a declared stream, the read method that it watches; otherwise NULL. */
    const ProtobufCMethodDescriptor *const *watches;
    bool last;     /* of the set's last file: its own, the others are what it imports */
    bool external; /* somebody else's: called, not served */
    const struct schema_access *allow; /* for each method: its access rules */

    const struct http_rules *routes; /* for each method: its option google.api.http */
};

struct descriptors {
    struct descriptors_service *services;
    uint32_t service_count;
    ProtobufCMessageDescriptor *messages;
    uint32_t message_count;
    void *memory, *set; /* all of it, in a chain; names lie in the set */
};

/* Of a FileDescriptorSet with all that its files import. NULL: it is none, names a type that it does
 * not have, or there is no memory. */
struct descriptors *descriptors_open(const void *set, size_t set_bytes, void *owner);
struct schema;
struct descriptors *descriptors_of_schema(const struct schema *schema, void *owner);
void descriptors_close(struct descriptors *descriptors);

/* Returns NULL if there is no such method. `descriptors` and `ret_routes` may be NULL. */
const ProtobufCMethodDescriptor *descriptors_method(const struct descriptors *descriptors,
                                                    const char *service, const char *name,
                                                    const struct http_rules **ret_routes);

struct descriptors_limits {
    uint32_t max_bytes, max_count; /* 0: not declared */
};
/* The limits that the .proto declares for a field (kept in `reserved3`). */
struct descriptors_limits descriptors_limits(const ProtobufCFieldDescriptor *field);

#endif
