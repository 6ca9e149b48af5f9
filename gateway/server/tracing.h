/* tracing: samples requests, and makes their spans (common/http/otlp.h).
 *
 * Threads: the loop's, after main has called tracing_configure.
 * Ownership: a request with a trace context has a span in r->span, even if it is not sampled.
 * Errors: without memory, a request is not traced. */
#ifndef MAROON_SERVER_TRACING_H
#define MAROON_SERVER_TRACING_H

#include "common/http/otlp.h"
#include "gateway/server/server.h"

/* Checks the keys for tracing, and configures the exporter. */
bool tracing_configure(const struct config *config, char ret_error[CONFIG_ERROR_BYTES]);

/* Decides whether the call is traced, unless that has been done. */
void tracing_begin_request(struct request *r, const struct target *target);
/* Exports r->span, which must exist. Call it after server_call_ended, once the status is final. */
void tracing_end_request(struct request *r);

#endif
