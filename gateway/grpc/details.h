/* Error details: google.rpc.ErrorInfo and RetryInfo, in the forms of Connect and gRPC.
 *
 * Pure, any thread.
 * Errors: see `struct buffer`. */
#ifndef MAROON_GRPC_DETAILS_H
#define MAROON_GRPC_DETAILS_H

#include "gateway/grpc/bytes.h"

#define DETAILS_REASON_BYTES 63
#define DETAILS_DOMAIN "maroon" /* of the gateway's errors; a method's domain is its service */

struct details {
    char reason[DETAILS_REASON_BYTES + 1]; /* "": the error has no details */
    const char *domain;
    const char *hidden_code; /* the method's code, if the response carries another; or NULL */
    uint32_t retry_s;        /* 0: no RetryInfo */
};

/* Takes the reason from a message that starts like "OUT_OF_STOCK: ". Returns false if it does not. */
bool details_take_reason(struct details *details, struct bytes message);

/* Writes `,"details":[...]`, the member of a Connect error. */
void details_write_json(struct buffer *out, const struct details *details);
/* Writes the value of grpc-status-details-bin, zero-terminated. */
void details_write_status(struct buffer *out, const struct details *details, uint32_t code,
                          struct bytes message);

#endif
