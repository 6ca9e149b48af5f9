/* The identity on whose behalf a call is made: an id, roles and claims.
 *
 * A gateway authenticates its client and builds a caller. The nodes believe it, and check it against
 * the method's access rule.
 *
 * Threads: any; the functions touch only their arguments.
 * Ownership: strings are copied.
 * Errors: 0, MRN_ERR_INVALID or MRN_ERR_TOO_LARGE. A function that fails leaves the caller unchanged. */
#ifndef MAROON_CALLER_H
#define MAROON_CALLER_H

#include <stdint.h>

#define MRN_CALLER_MAX_BYTES 512 /* the id, roles and claims together, with a zero after each */
#define MRN_CALLER_ID_MAX_BYTES 63

/* The contents are private. A zeroed caller is anonymous. */
struct mrn_gateway_caller {
    uint16_t length_bytes;
    char bytes[MRN_CALLER_MAX_BYTES];
};

/* `id` has 1 to MRN_CALLER_ID_MAX_BYTES bytes, such as "acme:1234". All strings must be UTF-8. */
int mrn_gateway_caller_init(struct mrn_gateway_caller *caller, const char *id);

/* `role` and `name` must not be empty. Adding a role twice has no effect; adding a claim twice is invalid. */
int mrn_gateway_caller_add_role(struct mrn_gateway_caller *caller, const char *role);
int mrn_gateway_caller_add_claim(struct mrn_gateway_caller *caller, const char *name,
                                 const char *value);

#endif
