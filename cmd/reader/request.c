#include <poll.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "reader/server_private.h"

#define STREAM_BLOCK_BYTES (64 << 10)

const char *request_method(const struct request *request) {
    return request->method;
}

const char *request_path(const struct request *request) {
    return request->path;
}

/* An argument without "=" has an empty value. */
const char *request_argument(const struct request *request, const char *name) {
    const char *value = NULL;
    if (MHD_lookup_connection_value_n(request->connection, MHD_GET_ARGUMENT_KIND, name,
                                      strlen(name), &value, NULL) != MHD_YES)
        return NULL;
    return value ? value : "";
}

struct argument_search {
    const char *const *known;
    const char *unknown;
};

static enum MHD_Result check_argument(void *context, enum MHD_ValueKind kind, const char *name,
                                      const char *value) {
    struct argument_search *search = context;
    (void)kind, (void)value;
    for (const char *const *known = search->known; *known; known++)
        if (*name == '\0' || strcmp(name, *known) == 0) /* a spare "&" gives an empty name */
            return MHD_YES;
    search->unknown = name;
    return MHD_NO;
}

const char *request_unknown_argument(const struct request *request, const char *const *known) {
    struct argument_search search = {known, NULL};
    (void)MHD_get_connection_values(request->connection, MHD_GET_ARGUMENT_KIND, check_argument,
                                    &search);
    return search.unknown;
}

const char *request_header(const struct request *request, const char *name) {
    return MHD_lookup_connection_value(request->connection, MHD_HEADER_KIND, name);
}

const char *request_cookie(const struct request *request, const char *name) {
    return MHD_lookup_connection_value(request->connection, MHD_COOKIE_KIND, name);
}

const char *request_body(const struct request *request, size_t *ret_bytes) {
    *ret_bytes = request->body.length_bytes;
    return request->body.text ? request->body.text : "";
}

bool request_is_tls(const struct request *request) {
    return admin_callers_connection(request->connection)->tls.session != NULL;
}

bool request_is_abandoned(struct request *request) {
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(request->connection, MHD_CONNECTION_INFO_CONNECTION_FD);
    struct pollfd socket = {.fd = info->connect_fd, .events = POLLRDHUP};
    return reader_is_stopping(request->server->reader) || poll(&socket, 1, 0) > 0 ||
           !guard_still_admits(request);
}

void request_release(struct request *request) {
    if (!request || request->streams--)
        return;
    json_decref(request->headers);
    buffer_free(&request->body);
    free(request);
}

/* ---- responses ---- */

void request_add_header(struct request *request, const char *name, const char *value) {
    if (!request->headers)
        request->headers = json_array();
    (void)json_array_append_new(request->headers, json_pack("[ss]", name, value));
}

static void add_default(struct MHD_Response *response, const char *name, const char *value) {
    if (value && !MHD_get_response_header(response, name))
        (void)MHD_add_response_header(response, name, value);
}

/* Takes `response`. If it is NULL, the connection is closed. */
static void queue(struct request *request, unsigned status, const char *content_type,
                  struct MHD_Response *response) {
    size_t index;
    const json_t *header;
    if (!response)
        return;
    json_array_foreach(request->headers, index, header) {
        (void)MHD_add_response_header(response, json_string_value(json_array_get(header, 0)),
                                      json_string_value(json_array_get(header, 1)));
    }
    add_default(response, MHD_HTTP_HEADER_CONTENT_TYPE, content_type);
    add_default(response, MHD_HTTP_HEADER_CACHE_CONTROL, "no-store");
    add_default(response, "X-Content-Type-Options", "nosniff");
    add_default(response, "Cross-Origin-Resource-Policy", "same-origin");
    if (MHD_queue_response(request->connection, status, response) == MHD_YES)
        request->status = status;
    MHD_destroy_response(response);
}

void request_reply(struct request *request, unsigned status, const char *content_type,
                   const void *body, size_t body_bytes) {
    queue(request, status, content_type,
          MHD_create_response_from_buffer(body_bytes, (void *)body, MHD_RESPMEM_MUST_COPY));
}

void request_reply_json(struct request *request, unsigned status, json_t *json) {
    static const char no_memory[] = "{\"message\":\"out of memory\"}\n";
    char *text = json ? json_dumps(json, JSON_COMPACT | JSON_ENCODE_ANY) : NULL;
    json_decref(json);
    if (!text) {
        request_reply(request, MHD_HTTP_INTERNAL_SERVER_ERROR, "application/json", no_memory,
                      sizeof no_memory - 1);
        return;
    }
    size_t length = strlen(text);
    text[length] = '\n';
    request_reply(request, status, "application/json", text, length + 1);
    free(text);
}

void request_reply_error(struct request *request, unsigned status, const char *format, ...) {
    char message[1024];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(message, sizeof message, format, arguments);
    va_end(arguments);
    request_reply_json(request, status, json_pack("{so}", "message", admin_text(message)));
}

/* ---- streams ---- */

static ssize_t read_stream(void *context, uint64_t offset, char *buffer, size_t capacity_bytes) {
    (void)offset;
    struct request *request = context;
    int64_t count = 0;
    (void)MHD_set_connection_option(request->connection, MHD_CONNECTION_OPTION_TIMEOUT, 0U);
    while (!count)
        count = request_is_abandoned(request)
                    ? REQUEST_STREAM_FAILED
                    : request->stream.read(request->stream.context, buffer, capacity_bytes);
    (void)MHD_set_connection_option(request->connection, MHD_CONNECTION_OPTION_TIMEOUT,
                                    (unsigned)SERVER_SILENCE_S);
    return count > 0                     ? count
           : count == REQUEST_STREAM_END ? MHD_CONTENT_READER_END_OF_STREAM
                                         : MHD_CONTENT_READER_END_WITH_ERROR;
}

static void close_stream(void *context) {
    struct request *request = context;
    request->stream.close(request->stream.context);
    request_release(request);
}

void request_reply_stream(struct request *request, unsigned status, const char *content_type,
                          const struct request_stream *stream) {
    request->stream = *stream;
    request->streams++;
    request_add_header(request, "X-Accel-Buffering", "no"); /* nginx would hold records back */
    struct MHD_Response *response = MHD_create_response_from_callback(
        MHD_SIZE_UNKNOWN, STREAM_BLOCK_BYTES, read_stream, request, close_stream);
    if (!response)
        close_stream(request);
    else
        queue(request, status, content_type, response);
}
