/* Tracked reads: the node's side of watches (protocol.md §8, proto/wire_watch.h).
 *
 * A tracked read also returns its read set, and makes the runtime record which rows and index prefixes
 * later epochs change. None of this is state or costs fuel, so nodes may differ in whether they record.
 *
 * Threads: as runtime_execute_epoch. Nothing here allocates. */
#ifndef MAROON_RUNTIME_WATCH_H
#define MAROON_RUNTIME_WATCH_H

#include "proto/wire_watch.h"
#include "runtime/runtime.h"

/* Like runtime_read_as, between epochs, but the result's bytes start with the read set. It also answers
 * WIRE_WATCH_CHANGES, and runs handlers without a schema unless they try to write (UNSUPPORTED).
 * TOO_LARGE: the answer could exceed WIRE_WATCH_ANSWER_MAX_BYTES. */
int runtime_read_tracked(struct runtime *runtime, uint64_t nonce, const char *caller,
                         uint32_t caller_bytes, uint32_t service, uint32_t method,
                         const void *request, size_t request_bytes,
                         struct runtime_result *ret_result);

/* Stops recording changes until the next tracked read. Also within an epoch. Restoring a snapshot has
 * the same effect. */
void runtime_stop_recording(struct runtime *runtime);

#endif
