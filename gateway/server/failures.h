/* failures: decides what a client learns about a failed call, from the mark of its message (proto/reasons.h).
 *
 * Operators, and all clients of `app dev`, get every message.
 *
 * Threads: the loop's.
 * Ownership: a view points into the answer, or into itself. */
#ifndef MAROON_SERVER_FAILURES_H
#define MAROON_SERVER_FAILURES_H

#include "gateway/grpc/bytes.h"

struct mrn_gateway_answer;
struct request;

struct failure_view {
    uint32_t code;
    struct bytes message;
    unsigned status;   /* the failure's own, for REST; 0: none */
    struct bytes body; /* likewise */
    char text[512];
};

/* `answer` has a code other than OK. */
void failure_view(const struct request *r, const struct mrn_gateway_answer *answer,
                  struct failure_view *ret_view);

bool failures_are_visible(const struct request *r);

#endif
