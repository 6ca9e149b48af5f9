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

enum failure_origin {
    FAILURE_DECISION, /* the method's own error, or the end of an accepted call */
    FAILURE_BUG,      /* the method was stopped by a trap, an exception, a limit or a constraint */
    FAILURE_LIMIT,    /* a limit without a mark, which may have refused the request before it ran */
    FAILURE_REQUEST,  /* any other final error of the runtime, such as a value that is too long */
    FAILURE_CLUSTER /* not the result of the call: another attempt may succeed, or have succeeded */
};

/* Returns who has caused the error in r->answer. */
enum failure_origin failure_origin(const struct request *r);

bool failures_are_visible(const struct request *r);

#endif
