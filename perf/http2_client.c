#include "perf/http2_client.h"

#include <err.h>
#include <stdlib.h>
#include <string.h>

#include <nghttp2/nghttp2.h>

#define BUFFER_BYTES 65536 /* larger than any frame that the client sends */

struct perf_http2 {
    nghttp2_session *session;
    struct perf_stream *stream;
    const char *path;
    void (*done)(struct perf_http_exchange *);
};

static size_t check(ssize_t result) {
    if (result < 0)
        errx(1, "HTTP/2: %s", nghttp2_strerror((int)result));
    return (size_t)result;
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_bytes, const uint8_t *value, size_t value_bytes, uint8_t flags,
                     void *context) {
    (void)name_bytes, (void)value_bytes, (void)flags, (void)context;
    if (strcmp((const char *)name, ":status") == 0) {
        struct perf_http_exchange *exchange =
            nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
        exchange->status = (uint32_t)strtoul((const char *)value, NULL, 10);
    }
    return 0;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *bytes,
                   size_t length_bytes, void *context) {
    (void)flags, (void)context;
    struct perf_http_exchange *exchange = nghttp2_session_get_stream_user_data(session, id);
    if (length_bytes > PERF_HTTP_RESPONSE_BYTES - exchange->response_bytes)
        errx(1, "a response is larger than %d bytes", PERF_HTTP_RESPONSE_BYTES);
    memcpy(exchange->response + exchange->response_bytes, bytes, length_bytes);
    exchange->response_bytes += (uint32_t)length_bytes;
    return 0;
}

static int on_close(nghttp2_session *session, int32_t id, uint32_t error, void *context) {
    const struct perf_http2 *client = context;
    struct perf_http_exchange *exchange = nghttp2_session_get_stream_user_data(session, id);
    if (error != NGHTTP2_NO_ERROR)
        errx(1, "HTTP/2: stream %d was reset: %s", id, nghttp2_http2_strerror(error));
    exchange->response[exchange->response_bytes] = 0;
    client->done(exchange);
    return 0;
}

static ssize_t read_request(nghttp2_session *session, int32_t id, uint8_t *bytes,
                            size_t length_bytes, uint32_t *flags, nghttp2_data_source *source,
                            void *context) {
    (void)session, (void)id, (void)context;
    struct perf_http_exchange *exchange = source->ptr;
    if (length_bytes >= exchange->request_bytes - exchange->sent_bytes) {
        length_bytes = exchange->request_bytes - exchange->sent_bytes;
        *flags |= NGHTTP2_DATA_FLAG_EOF;
    }
    memcpy(bytes, exchange->request + exchange->sent_bytes, length_bytes);
    exchange->sent_bytes += (uint32_t)length_bytes;
    return (ssize_t)length_bytes;
}

struct perf_http2 *perf_http2_open(struct perf_stream *stream, const char *path,
                                   void (*done)(struct perf_http_exchange *)) {
    struct perf_http2 *client = malloc(sizeof *client);
    if (!client)
        err(1, "HTTP/2");
    *client = (struct perf_http2){.stream = stream, .path = path, .done = done};
    nghttp2_session_callbacks *callbacks;
    check(nghttp2_session_callbacks_new(&callbacks));
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
    check(nghttp2_session_client_new(&client->session, callbacks, client));
    nghttp2_session_callbacks_del(callbacks);
    nghttp2_settings_entry no_push = {NGHTTP2_SETTINGS_ENABLE_PUSH, 0};
    check(nghttp2_submit_settings(client->session, NGHTTP2_FLAG_NONE, &no_push, 1));
    return client;
}

static nghttp2_nv header(const char *name, const char *value) {
    return (nghttp2_nv){(uint8_t *)name, (uint8_t *)value, strlen(name), strlen(value),
                        NGHTTP2_NV_FLAG_NO_COPY_NAME | NGHTTP2_NV_FLAG_NO_COPY_VALUE};
}

void perf_http2_submit(struct perf_http2 *client, struct perf_http_exchange *exchange) {
    const nghttp2_nv headers[] = {header(":method", "POST"),
                                  header(":scheme", client->stream->tls ? "https" : "http"),
                                  header(":authority", "perf"),
                                  header(":path", client->path),
                                  header("content-type", "application/json"),
                                  header("idempotency-key", exchange->key ? exchange->key : "")};
    size_t header_count = sizeof headers / sizeof headers[0] - (exchange->key == NULL);
    nghttp2_data_provider body = {.source.ptr = exchange, .read_callback = read_request};
    exchange->sent_bytes = exchange->response_bytes = exchange->status = 0;
    check(nghttp2_submit_request(client->session, NULL, headers, header_count, &body, exchange));
}

void perf_http2_flush(struct perf_http2 *client) {
    static uint8_t output[BUFFER_BYTES];
    size_t used_bytes = 0, frame_bytes;
    const uint8_t *frame;
    while ((frame_bytes = check(nghttp2_session_mem_send(client->session, &frame))) > 0) {
        if (frame_bytes > sizeof output - used_bytes) {
            perf_stream_send(client->stream, output, used_bytes);
            used_bytes = 0;
        }
        memcpy(output + used_bytes, frame, frame_bytes);
        used_bytes += frame_bytes;
    }
    perf_stream_send(client->stream, output, used_bytes);
}

void perf_http2_receive(struct perf_http2 *client) {
    static uint8_t input[BUFFER_BYTES];
    size_t length_bytes = perf_stream_receive(client->stream, input, sizeof input);
    check(nghttp2_session_mem_recv(client->session, input, length_bytes));
    perf_http2_flush(client);
}

void perf_http2_close(struct perf_http2 *client) {
    nghttp2_session_del(client->session);
    free(client);
}
