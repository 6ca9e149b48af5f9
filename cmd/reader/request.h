/* request: an HTTP request on the reader's port, as its handler sees it.
 *
 * To add a route, write a request_handler in any file and add a row to the table in routes.c. A handler
 * runs only after the caller has been authorized, and the audit log needs no help from it. It must call
 * exactly one of the request_reply functions.
 *
 * Threads: each connection has its own thread, so a handler may block.
 * Ownership: strings of a request live until its response has ended. */
#ifndef MAROON_READER_REQUEST_H
#define MAROON_READER_REQUEST_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "reader/reader.h"

#define REQUEST_BODY_MAX_BYTES (8 << 20)

struct request;

typedef void request_handler(struct reader *reader, struct request *request);

const char *request_method(const struct request *request);
const char *request_path(const struct request *request); /* percent-decoded, without the query */

/* These return NULL if there is no such argument, header or cookie. */
const char *request_argument(const struct request *request, const char *name);
const char *request_header(const struct request *request, const char *name);
const char *request_cookie(const struct request *request, const char *name);

/* The name of the first argument that is not in `known`, which ends with NULL; or NULL. */
const char *request_unknown_argument(const struct request *request, const char *const *known);

/* The whole body, followed by a NUL. */
const char *request_body(const struct request *request, size_t *ret_bytes);

bool request_is_tls(const struct request *request);

/* Whether the caller may read data: by a certificate, the token or a session, or because the reader
 * requires none of these. For handlers of routes that need no role. */
bool request_may_read(struct request *request);

/* Whether `token` is that of admin-token-file. False if there is no such file. A failure is audited. */
bool request_check_token(struct request *request, const char *token);

/* Whether the client has closed the connection, its credential has lapsed, or the reader is stopping. */
bool request_is_abandoned(struct request *request);

/* Adds a header to the response; call it before the reply. The strings are copied. */
void request_add_header(struct request *request, const char *name, const char *value);

/* The body is copied. */
void request_reply(struct request *request, unsigned status, const char *content_type,
                   const void *body, size_t body_bytes);

/* Takes the reference to `json`; NULL gives status 500. */
void request_reply_json(struct request *request, unsigned status, json_t *json);

/* {"message": ...}. The text may contain any bytes. */
void request_reply_error(struct request *request, unsigned status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

#define REQUEST_STREAM_END (-1)
#define REQUEST_STREAM_FAILED (-2) /* aborts the connection, so the client sees a truncated body */

struct request_stream {
    /* Writes up to `capacity_bytes` and returns their number, or one of the constants above. If it has
     * nothing to send, it waits for up to a second and returns 0. It is not called again once the
     * request is abandoned. */
    int64_t (*read)(void *context, char *buffer, size_t capacity_bytes);
    void (*close)(void *context); /* called exactly once, however the response ends */
    void *context;
};

/* A chunked response, which is produced as fast as the client reads it. */
void request_reply_stream(struct request *request, unsigned status, const char *content_type,
                          const struct request_stream *stream);

#endif
