/* tracing: tells a reader what the durable calls of traced requests do (runtime/tasks/traces.h). Results and
 * the state do not depend on whether anyone listens.
 *
 * Threads: as the runtime. The callback must not use the runtime.
 * Ownership: a span lives until the callback returns. */
#ifndef MAROON_RUNTIME_TRACING_H
#define MAROON_RUNTIME_TRACING_H

#include "proto/wire_trace.h"

struct runtime;

/* The trace context of a transaction or a durable call. It is stored, so the layout belongs to the level. */
struct runtime_trace {
    struct wire_trace request;
    uint64_t parent;               /* the call that started this one; 0: the request did */
    uint64_t hops;                 /* checkpoints and started calls since the request */
    struct wire_trace_state state; /* only its used part is valid, and stored */
};

enum runtime_span_kind { RUNTIME_SPAN_CALL, RUNTIME_SPAN_STEP, RUNTIME_SPAN_COMPENSATION };

struct runtime_span {
    enum runtime_span_kind kind;
    const struct runtime_trace *trace; /* of the call */
    uint64_t call, version;
    const char *method;
    uint32_t step;  /* of RUNTIME_SPAN_STEP, from 1 */
    uint32_t code;  /* enum mrn_code */
    bool continues; /* of RUNTIME_SPAN_CALL: the call has left the trace, but has not ended */
    uint64_t start_us, end_us; /* logical time */
    uint64_t epoch;
};

typedef void (*runtime_span_callback)(void *user, const struct runtime_span *span);

/* Reports each span from now on, when it ends. NULL stops that. */
void runtime_on_span(struct runtime *runtime, runtime_span_callback callback, void *user);

#endif
