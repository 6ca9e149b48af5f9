/* Answers the requests of gRPC's reflection service. Its versions v1 and v1alpha have the same encoding.
 *
 * Pure, any thread.
 * Errors: a name that does not exist gives an ErrorResponse; for memory, see `struct buffer`. */
#ifndef MAROON_GRPC_REFLECTION_H
#define MAROON_GRPC_REFLECTION_H

#include "gateway/grpc/files.h"

#define REFLECTION_REQUEST_BYTES 4096

/* Writes the ServerReflectionResponse. Returns false, and writes nothing, if `request` is not a ServerReflectionRequest. */
bool reflection_respond(const struct files *files, struct bytes request, struct buffer *out);

#endif
