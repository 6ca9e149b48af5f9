/* capture: observes a runtime, and turns what committed transactions and steps did into frames.
 *
 * The frames of one transaction or step are consecutive: the step, its log lines, its rows, its other
 * events, and the call's end. A row is read after the commit, once for each key. Frames depend only on
 * the state and the epochs, except for the text of log lines about traps.
 *
 * Threads: as the runtime.
 * Errors: capture_end_epoch reports them. The capture must then be closed. */
#ifndef MAROON_CAPTURE_H
#define MAROON_CAPTURE_H

#include "capture/frame.h"
#include "runtime/stored_rows.h"

struct capture;

/* The frame lives until the callback returns. */
typedef void (*capture_callback)(void *user, const struct capture_frame *frame);

/* Becomes the runtime's observer and step callback, between epochs. NULL: no memory. */
struct capture *capture_open(struct runtime *runtime, capture_callback callback, void *user);
/* Call this before the runtime is closed or restored. Accepts NULL. */
void capture_close(struct capture *capture);

/* Called once before an epoch, however often runtime_execute_epoch must be tried. The epoch's bodies must stay
 * in place until capture_end_epoch. */
void capture_begin_epoch(struct capture *capture, const struct runtime_epoch *epoch);
/* The callback for runtime_execute_epoch; its `user` is the capture. */
void capture_on_result(void *capture, const struct runtime_result *result);
/* Returns 0 or MRN_ERR_NO_MEMORY. It produces no CAPTURE_COMMIT. */
int capture_end_epoch(struct capture *capture);

/* A CAPTURE_SCHEMA frame for the current state. Its payload lives until the next epoch starts. */
struct capture_frame capture_schema(const struct capture *capture);

/* The current tables with a schema. They live until the next epoch starts. */
const struct stored_table *capture_tables(const struct capture *capture, uint32_t *ret_count);

#endif
