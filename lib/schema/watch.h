/* Declared streams: server-streaming rpcs whose option (maroon.watch) names a read method.
 *
 * Gateways serve a stream by watching that method. A stream has no code, so it is not among a schema's
 * `methods`. Only ABI 2 has streams, which keeps them out of levels below 8: those refuse every `stream`,
 * and ignore the option.
 *
 * Threads: any.
 * Ownership: results point into the descriptors. */
#ifndef MAROON_SCHEMA_WATCH_H
#define MAROON_SCHEMA_WATCH_H

#include <stdbool.h>
#include <string.h>

#include "schema/descriptor.pb-c.h"

#define SCHEMA_WATCH_OPTION 50705

/* Returns the option's value, which is not terminated, or NULL if the method has none. */
static inline const char *schema_watch_option(const Schema__Method *method, size_t *ret_bytes) {
    const ProtobufCMessage *options = (const ProtobufCMessage *)method->options;
    for (unsigned i = options != NULL ? options->n_unknown_fields : 0; i-- > 0;) {
        const ProtobufCMessageUnknownField *field = &options->unknown_fields[i];
        if (field->tag != SCHEMA_WATCH_OPTION ||
            field->wire_type != PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED)
            continue;
        size_t prefix_bytes = 1; /* protobuf-c has checked the length, and keeps it */
        while (field->data[prefix_bytes - 1] & 0x80)
            prefix_bytes++;
        *ret_bytes = field->len - prefix_bytes;
        return (const char *)field->data + prefix_bytes;
    }
    return NULL;
}

static inline bool schema_has_watch_option(const Schema__Method *method) {
    size_t length_bytes;
    return schema_watch_option(method, &length_bytes) != NULL;
}

/* Returns the position in `service` of the method that the option names, or -1. */
static inline int schema_watched_method(const Schema__Service *service,
                                        const Schema__Method *method) {
    size_t length_bytes;
    const char *name = schema_watch_option(method, &length_bytes);
    for (size_t i = 0; name != NULL && i < service->n_method; i++)
        if (strlen(service->method[i]->name) == length_bytes &&
            memcmp(service->method[i]->name, name, length_bytes) == 0)
            return (int)i;
    return -1;
}

#endif
