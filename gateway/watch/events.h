/* The wire formats of a watch. The request's protocol selects server-sent events, Connect's envelopes, gRPC or gRPC-Web.
 *
 * Threads: the loop's.
 * Errors: without memory, a function sets r->response.no_memory. */
#ifndef MAROON_WATCH_EVENTS_H
#define MAROON_WATCH_EVENTS_H

#include "gateway/grpc/bytes.h"
#include "gateway/server/server.h"

/* Makes the status and the headers. */
void events_start(struct request *r, const struct response_stream *stream);

/* Each of these sets r->response.body, which must be empty. */
/* `message` is JSON if r->json is set, and otherwise protobuf. */
void events_add_message(struct request *r, struct bytes message, uint64_t epoch_seq);
/* Adds nothing unless the format has a way to say nothing. */
void events_add_keep_alive(struct request *r);
/* `reason` is NULL if the error is the method's own. */
void events_add_error(struct request *r, uint32_t code, const char *reason, struct bytes message);

#endif
