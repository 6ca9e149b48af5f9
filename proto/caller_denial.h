/* The message for a call that a method's access rules refuse. Gateways and nodes both use it.
 *
 * Threads: any; the function is pure. Nodes store the message, so it must depend only on the arguments.
 * Errors: none; a long list of rules or roles ends with "others". */
#ifndef MAROON_PROTO_CALLER_DENIAL_H
#define MAROON_PROTO_CALLER_DENIAL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define CALLER_DENIAL_BYTES 1024

/* `caller` is a valid encoding (proto/caller.h), and may be anonymous. */
void caller_describe_denial(const char *caller, size_t caller_bytes, const char *service,
                            const char *method, const char *const *rules, uint32_t rule_count,
                            char ret_text[CALLER_DENIAL_BYTES]);

/* Whether an error of this service has that form. */
bool caller_is_denial(const char *service, const void *message, size_t length_bytes);

#endif
