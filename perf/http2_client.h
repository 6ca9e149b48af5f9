/* http2_client: concurrent POST requests with JSON on one HTTP/2 connection, for the HTTP probe.
 *
 * Threads: one.
 * Ownership: the stream, the path and each exchange belong to the caller and must outlive their use.
 * Errors: any failure, including a reset stream, prints its cause and exits. */
#ifndef MAROON_PERF_HTTP2_CLIENT_H
#define MAROON_PERF_HTTP2_CLIENT_H

#include <stdint.h>

#include "perf/stream.h"

#define PERF_HTTP_REQUEST_BYTES 512
#define PERF_HTTP_RESPONSE_BYTES 4096

/* A request and its response. The caller sets `key`, `request` and `request_bytes`. */
struct perf_http_exchange {
    char *key; /* the Idempotency-Key, or NULL */
    uint32_t request_bytes, sent_bytes, response_bytes, status;
    char request[PERF_HTTP_REQUEST_BYTES];
    char response[PERF_HTTP_RESPONSE_BYTES + 1]; /* ends with a zero byte */
};

/* `done` receives each completed exchange, and may submit it again. */
struct perf_http2 *perf_http2_open(struct perf_stream *stream, const char *path,
                                   void (*done)(struct perf_http_exchange *));

/* Queues a request, which the next flush sends. */
void perf_http2_submit(struct perf_http2 *client, struct perf_http_exchange *exchange);
void perf_http2_flush(struct perf_http2 *client);

/* Receives from the stream once, and flushes. */
void perf_http2_receive(struct perf_http2 *client);

void perf_http2_close(struct perf_http2 *client);

#endif
