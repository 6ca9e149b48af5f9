/* otlp: W3C trace contexts, and the process's exporter, which sends spans to an OpenTelemetry collector as
 * OTLP/HTTP with JSON.
 *
 *   otlp_export --> queue (8 MiB) --the exporter's thread--> collector
 *
 * Nothing waits for the collector. While it fails, the exporter backs off and a full queue loses its oldest
 * spans. Every lost span is counted.
 *
 * Threads: main calls otlp_configure, otlp_start and otlp_stop. Any thread may call the rest.
 * Ownership: arguments are copied.
 * Errors: the exporter logs when the collector starts to fail, and when it recovers. */
#ifndef MAROON_HTTP_OTLP_H
#define MAROON_HTTP_OTLP_H

#include <stdbool.h>
#include <stdio.h>

#include "proto/wire_trace.h"

struct otlp_headers { /* with their names */
    char parent[sizeof "traceparent: 00-0123456789abcdef0123456789abcdef-0123456789abcdef-01"];
    char state[sizeof "tracestate: " + WIRE_TRACE_TEXT_MAX_BYTES]; /* "": there is none */
};

enum otlp_kind { OTLP_INTERNAL = 1, OTLP_SERVER, OTLP_CLIENT }; /* as in OTLP */
enum otlp_rpc { OTLP_NO_RPC = 0, OTLP_CONNECT, OTLP_GRPC };

/* It has no room for payloads or error messages, which may be private. */
struct otlp_span {
    struct wire_trace_context context;
    uint8_t parent_id[8];      /* zeros: it is a root */
    uint64_t start_us, end_us; /* Unix time */
    uint64_t call, epoch,
        version; /* these numbers, except for `call`, are left out if they are 0 */
    uint32_t attempt, http_status;
    uint32_t code; /* enum mrn_code */
    enum otlp_kind kind;
    enum otlp_rpc rpc;
    bool failed; /* its status is an error */
    bool has_call;
    bool continues;  /* the call has left the trace */
    char prefix[23]; /* of the name, such as "step 2 " */
    char method[200];

    /* Of HTTP. Each is left out if it is empty. */
    char verb[8], scheme[6], http_version[4];
    char route[128]; /* a template, because a path may be private */
    char host[96];   /* that a client span calls */
    uint16_t port;
};

/* ---- contexts ---- */

/* Returns false if the value of a `traceparent` header is malformed. */
bool otlp_read_traceparent(const char *value, struct wire_trace_context *ret_context);
/* Appends the members of a `tracestate` header, except those that are malformed or do not fit. */
void otlp_add_tracestate(struct wire_trace_state *state, const char *value);
void otlp_write_headers(const struct wire_trace_context *context, struct otlp_headers *ret_headers);

/* ---- spans ---- */

/* Starts a span now, with a random id. Without a parent it starts a trace. Returns NULL if the exporter does
 * not run, or memory is short. */
struct otlp_span *otlp_span_begin(const struct wire_trace_context *parent, enum otlp_kind kind,
                                  const char *service, const char *method);
/* Sets the host and port of a client span. */
void otlp_span_set_server(struct otlp_span *span, const char *url);
/* Ends such a span now, exports it if it is sampled, and frees it. */
void otlp_span_end(struct otlp_span *span, uint32_t code, uint32_t http_status);

/* Queues a span. Does nothing if the exporter does not run. */
void otlp_export(const struct otlp_span *span);

/* ---- the exporter ---- */

/* Checks and keeps the keys of these names. An empty endpoint turns tracing off. */
bool otlp_configure(const char *endpoint, const char *headers_file, const char *service_name,
                    char *ret_error, size_t error_bytes);
bool otlp_is_configured(void);

/* For a program that queues spans in the order of their epochs: none up to this epoch is still queued. */
typedef void (*otlp_progress_callback)(void *user, uint64_t epoch);

/* Starts the thread if there is an endpoint. `progress` may be NULL, and runs on that thread. */
void otlp_start(otlp_progress_callback progress, void *user);
/* Sends what is queued, for at most about two seconds. */
void otlp_stop(void);

/* Writes the group METRICS_TRACING of common/metrics.def. */
void otlp_write_metrics(FILE *out);

#endif
