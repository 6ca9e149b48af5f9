/* otlp_resource: the attributes that identify this process in its spans.
 *
 * OTEL_RESOURCE_ATTRIBUTES overrides the attributes that the process finds itself, and a service name other
 * than the default overrides both. A malformed variable is ignored as a whole, with a warning.
 *
 * Threads: main, at the start. */
#ifndef MAROON_HTTP_OTLP_RESOURCE_H
#define MAROON_HTTP_OTLP_RESOURCE_H

#include "common/buffer.h"

/* Appends OTLP's KeyValue objects as JSON, with commas between them. */
void otlp_resource_write(struct buffer *out, const char *service_name);

#endif
