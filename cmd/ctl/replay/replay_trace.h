/* replay_trace: observes a runtime, and prints on stdout what one call does, as it happens.
 *
 * Unlike a capture, it shows requests, reads and the writes of steps that fail. It prints nothing from
 * admin commands or the runtime's own tables, so it cannot show the key of the secure random values.
 *
 * Threads: as the runtime. Errors: exits when out of memory. */
#ifndef MAROON_CTL_REPLAY_TRACE_H
#define MAROON_CTL_REPLAY_TRACE_H

#include "runtime/observer.h"

struct replay_trace;

struct replay_trace_status {
    bool is_seen;     /* something was printed */
    bool has_ended;   /* the call has its result */
    bool is_complete; /* and all of its external calls have theirs */
    bool ran_changed; /* a method of the changed version got its request */
};

/* `changed` is the hash of a version to point out, or NULL. Without `all`, long steps and lines are cut. */
struct replay_trace *replay_trace_open(const struct runtime *runtime, uint64_t call,
                                       const struct wire_hash *changed, bool all);
void replay_trace_close(struct replay_trace *trace); /* accepts NULL; before the runtime */

/* The caller connects these to the runtime. The `user` of each is the trace. */
const struct runtime_observer *replay_trace_observer(const struct replay_trace *trace);
void replay_trace_on_step(void *trace, const struct runtime_step *step);
void replay_trace_on_result(void *trace, const struct runtime_result *result);

/* Call it before each epoch. */
void replay_trace_begin_epoch(struct replay_trace *trace, const struct runtime_epoch *epoch);

/* Keeps the result that the call had in the cluster, and prints it if there is one. */
void replay_trace_keep_recorded(struct replay_trace *trace, const struct runtime_result *result);
void replay_trace_print_recorded(struct replay_trace *trace);

struct replay_trace_status replay_trace_status(const struct replay_trace *trace);

#endif
