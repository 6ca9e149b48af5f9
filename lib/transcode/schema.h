/* schema: JSON Schemas of message types: what the transcoder takes and gives, for the documents
 * that other programs make their clients of.
 *
 * Threads: any.
 * Ownership: the caller's. */
#ifndef MAROON_TRANSCODE_SCHEMA_H
#define MAROON_TRANSCODE_SCHEMA_H

#include <stdbool.h>

#include <jansson.h>
#include <protobuf-c/protobuf-c.h>

/* Where OpenAPI keeps them, for references. */
#define SCHEMA_PREFIX "#/components/schemas/"

/* Puts into the object `schemas`, under their full names, this type and all that its fields lead
 * to. Types with a JSON form of their own (Timestamp, wrappers ...) stand where they are used.
 * false: no memory. */
bool gateway_schema_add(json_t *schemas, const ProtobufCMessageDescriptor *type);

/* The schema of one field of a type; what it refers to is put into `schemas`. NULL: no memory. */
struct plan_type;
json_t *gateway_schema_field(json_t *schemas, const struct plan_type *type, unsigned index);

/* What refers to such a type; NULL: no memory. */
json_t *gateway_schema_reference(const ProtobufCMessageDescriptor *type);

#endif
