/* failure_body: the JSON body of a failure, which is stored in the mark before its message (proto/reasons.h).
 *
 * Below level 10, the whole failure has at most 1,024 bytes. From then on, the body does not count toward
 * that limit. A failure that exceeds it with its body is called long.
 *
 * Threads: the runtime's. Ownership: the failure is in the context's response.
 * Errors: a body that cannot be stored is left out, and the application's log reports that. */
#ifndef MAROON_RUNTIME_FAILURE_BODY_H
#define MAROON_RUNTIME_FAILURE_BODY_H

#include "runtime/exec/module.h"

/* Within a call. engine/wasm/imports.c uses it too. */
bool module_has_large_failures(void);

/* Returns by how much a stored failure, or its mark, may exceed the limit of a message. */
uint32_t failure_body_extra_bytes(const struct runtime *runtime, const void *stored,
                                  size_t length_bytes);

/* Within a call: marks the context's message. `given` is the argument of mrn_call_fail, and starts with `mark`. */
void failure_body_mark(enum mrn_code code, const char *given, struct reason_mark mark);

/* Within a call: logs why a body is left out. */
void failure_body_report(const char *why);

/* Removes the body of a long failure. */
void failure_body_drop(struct mrn_context *context);

/* Takes the last 1,024 bytes of a long failure as a string, and leaves only its message. */
void failure_body_trim(char tail[REASON_STORED_BYTES]);

#endif
