/* trace: observes a runtime, and turns what committed transactions and steps did into frames.
 *
 * The frames of one transaction or step are consecutive: the step, its log lines, its rows, its other
 * events, and the call's end. A row is read after the commit, once for each key. Frames depend only on
 * the state and the epochs, except for the text of log lines about traps.
 *
 * Threads: as the runtime.
 * Errors: trace_end_epoch reports them. The trace must then be closed. */
#ifndef MAROON_TRACE_H
#define MAROON_TRACE_H

#include "runtime/stored_rows.h"
#include "trace/frame.h"

struct trace;

/* The frame lives until the callback returns. */
typedef void (*trace_callback)(void *user, const struct trace_frame *frame);

/* Becomes the runtime's observer and step callback, between epochs. NULL: no memory. */
struct trace *trace_open(struct runtime *runtime, trace_callback callback, void *user);
/* Call this before the runtime is closed or restored. Accepts NULL. */
void trace_close(struct trace *trace);

/* Called once before an epoch, however often runtime_execute_epoch must be tried. */
void trace_begin_epoch(struct trace *trace, const struct runtime_epoch *epoch);
/* The callback for runtime_execute_epoch; its `user` is the trace. */
void trace_on_result(void *trace, const struct runtime_result *result);
/* Returns 0 or MRN_ERR_NO_MEMORY. It produces no TRACE_COMMIT. */
int trace_end_epoch(struct trace *trace);

/* A TRACE_SCHEMA frame for the current state. Its payload lives until the next epoch starts. */
struct trace_frame trace_schema(const struct trace *trace);

/* The current tables with a schema. They live until the next epoch starts. */
const struct stored_table *trace_tables(const struct trace *trace, uint32_t *ret_count);

#endif
