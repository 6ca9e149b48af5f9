/* gRPC and gRPC-Web on the request interface, and gRPC's standard services.
 *
 * Threads: the loop's.
 * Errors: a function that takes a request apart returns false after it has made the error response. */
#ifndef MAROON_GRPC_GRPC_H
#define MAROON_GRPC_GRPC_H

#include "gateway/grpc/details.h"
#include "gateway/grpc/framing.h"
#include "gateway/server/server.h"

/* ---- grpc.c: for requests whose protocol is not Connect ---- */

/* Checks grpc-encoding and grpc-timeout. The timeout is 0 if the request has none. */
bool grpc_check_headers(struct request *r, uint64_t *ret_timeout_us);
/* Replaces r->body, which must be exactly one frame, with its message. */
bool grpc_take_message(struct request *r);

#define GRPC_FAULT_BYTES 160

/* Returns false if a frame is whole and its flags agree with grpc-encoding. Otherwise it describes the fault. */
bool grpc_describe_fault(const struct request *r, enum grpc_framing framing,
                         const struct grpc_frame *frame, char ret_text[GRPC_FAULT_BYTES]);

/* Turn r->response, which is in Connect's terms, into gRPC or gRPC-Web. */
void grpc_encode_result(struct request *r);
void grpc_encode_error(struct request *r, struct details *details);

/* A streamed response: start it, then add messages to r->response.body, then end it. `state` is from malloc. */
void grpc_start_stream(struct request *r, const struct response_stream *stream, void *state);
/* Takes the buffer's bytes. */
void grpc_add_message(struct request *r, struct buffer *message);
/* `reason` is NULL if the code is OK. */
void grpc_end_stream(struct request *r, uint32_t code, const char *reason, const char *message);
/* The same for an error that may be a method's own. */
void grpc_fail_stream(struct request *r, uint32_t code, struct bytes message,
                      const struct details *details);

/* ---- standard.c: health and reflection ---- */

/* Whether the path is a method of one of these services. */
bool grpc_is_standard(const char *path);
bool grpc_is_reflection(const char *path);
/* Serves a POST to such a path. Returns true if the request waits. */
bool grpc_serve_standard(struct request *r, const char *path);

#endif
