/* Unary calls and streamed responses in gRPC and gRPC-Web.
 *
 * gRPC clients and proxies retry an error that arrives without response headers before it, and many interceptors retry every
 * UNAVAILABLE. So only a call that was not sent gets either. */
#include "gateway/grpc/grpc.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "gateway/grpc/gzip.h"

/* ---- requests ---- */

bool grpc_check_headers(struct request *r, uint64_t *ret_timeout_us) {
    const char *timeout = r->head.values[HEAD_GRPC_TIMEOUT];
    *ret_timeout_us = 0;
    if (gzip_coding(r->head.values[HEAD_GRPC_ENCODING]) == CODING_UNSUPPORTED) {
        server_refuse(r, MRN_CODE_UNIMPLEMENTED, 0, "grpc-encoding must be gzip or identity");
        server_header(r, "Grpc-Accept-Encoding", "gzip,identity");
    } else if (timeout && !grpc_parse_timeout(timeout, ret_timeout_us))
        server_refuse(
            r, MRN_CODE_INVALID_ARGUMENT, 0,
            "grpc-timeout must be at most 8 digits and one of the units H, M, S, m, u, n");
    else
        return true;
    return false;
}

bool grpc_describe_fault(const struct request *r, enum grpc_framing framing,
                         const struct grpc_frame *frame, char ret_text[GRPC_FAULT_BYTES]) {
    if (framing == GRPC_FRAME_BAD_FLAGS)
        snprintf(
            ret_text, GRPC_FAULT_BYTES,
            "the message's frame has the flags 0x%02x; they must be 0, or 1 if it is compressed",
            frame->flags);
    else if (framing == GRPC_FRAME_NO_PREFIX)
        snprintf(ret_text, GRPC_FAULT_BYTES,
                 "the request ends inside the 5-byte prefix of a frame");
    else if (framing == GRPC_FRAME_INCOMPLETE)
        snprintf(ret_text, GRPC_FAULT_BYTES,
                 "the frame announces %" PRIu32 " bytes, but the request ends after %zu",
                 frame->length_bytes, pb_length(frame->message));
    else if (frame->flags && gzip_coding(r->head.values[HEAD_GRPC_ENCODING]) != CODING_GZIP)
        snprintf(ret_text, GRPC_FAULT_BYTES,
                 "the message is marked as compressed, but grpc-encoding is not gzip");
    else
        return false;
    return true;
}

/* The codes are those of gRPC's own servers. */
bool grpc_take_message(struct request *r) {
    char text[GRPC_FAULT_BYTES];
    struct grpc_frame frame;
    enum grpc_framing framing = grpc_read_frame(bytes_of(r->body, r->body_bytes), &frame);
    if (!server_body_fits(r, frame.length_bytes)) {
        server_refuse_too_large(r);
        return false;
    }
    if (r->body_bytes && grpc_describe_fault(r, framing, &frame, text))
        server_refuse(r, MRN_CODE_INTERNAL, 0, text);
    else if (r->body_bytes != GRPC_PREFIX_BYTES + (size_t)frame.length_bytes)
        server_refuse(r, MRN_CODE_UNIMPLEMENTED, 0,
                      r->body_bytes ? "the request continues after its message; send exactly one"
                                    : "the request has no message; send exactly one");
    else {
        server_body_consume(r, GRPC_PREFIX_BYTES);
        return !frame.flags || server_inflate_body(r);
    }
    r->reason = "MALFORMED_FRAME";
    return false;
}

/* ---- frames and trailers ---- */

static const char *content_type(const struct request *r) {
    if (r->protocol == PROTOCOL_GRPC)
        return r->json ? "application/grpc+json" : "application/grpc";
    return r->json ? "application/grpc-web+json" : "application/grpc-web+proto";
}

/* Appends a frame to the response's body, and frees `bytes`. */
static void add_frame(struct response *response, uint8_t flags, char *bytes, size_t length_bytes) {
    char *body = realloc(response->body, response->body_bytes + GRPC_PREFIX_BYTES + length_bytes);
    if (body) {
        grpc_write_prefix((uint8_t *)body + response->body_bytes, flags, length_bytes);
        if (length_bytes)
            memcpy(body + response->body_bytes + GRPC_PREFIX_BYTES, bytes, length_bytes);
        response->body = body;
        response->body_bytes += GRPC_PREFIX_BYTES + length_bytes;
    } else
        response->no_memory = true;
    free(bytes);
}

static bool accepts_gzip(const struct request *r) {
    return gzip_is_accepted(r->head.values[HEAD_GRPC_ACCEPT_ENCODING]);
}

/* Frees `bytes`. Returns whether the message was compressed. */
static bool add_message(struct request *r, char *bytes, size_t length_bytes) {
    bool compressed = length_bytes > GZIP_THRESHOLD_BYTES && accepts_gzip(r) &&
                      gzip_deflate(&bytes, &length_bytes);
    add_frame(&r->response, compressed ? GRPC_FLAG_COMPRESSED : 0, bytes, length_bytes);
    return compressed;
}

struct trailers {
    struct request *r;
    bool in_headers;     /* gRPC's "trailers-only" response */
    struct buffer block; /* gRPC-Web sends them as the last frame */
};

static void add_trailer(struct trailers *trailers, const char *name, const char *value) {
    struct response *response = &trailers->r->response;
    if (trailers->r->protocol == PROTOCOL_GRPC) {
        (trailers->in_headers ? response_add_header : response_add_trailer)(response, name, value);
        return;
    }
    for (; *name; name++)
        buffer_add(&trailers->block, &(char){(char)tolower((unsigned char)*name)}, 1);
    buffer_add_text(&trailers->block, ": ");
    buffer_add_text(&trailers->block, value);
    buffer_add_text(&trailers->block, "\r\n");
}

static void end_trailers(struct trailers *trailers) {
    struct response *response = &trailers->r->response;
    response->no_memory |= trailers->block.failed;
    if (trailers->r->protocol == PROTOCOL_GRPC_WEB)
        add_frame(response, GRPC_FLAG_TRAILERS, (char *)trailers->block.bytes,
                  trailers->block.length_bytes);
}

static void add_error(struct trailers *trailers, uint32_t code, struct bytes text,
                      const struct details *details) {
    struct grpc_message message;
    char number[12];
    snprintf(number, sizeof number, "%" PRIu32, code);
    add_trailer(trailers, "grpc-status", number);
    grpc_encode_message(text, &message);
    if (message.text_bytes)
        add_trailer(trailers, "grpc-message", message.encoded);
    if (!*details->reason)
        return;
    struct buffer status = {0};
    details_write_status(&status, details, code, bytes_of(message.text, message.text_bytes));
    if (!status.failed)
        add_trailer(trailers, "grpc-status-details-bin", (const char *)status.bytes);
    free(status.bytes);
}

/* ---- unary responses ---- */

void grpc_encode_result(struct request *r) {
    struct response *response = &r->response;
    char *message = response->body;
    size_t message_bytes = response->body_bytes;
    if (response->status == 202) { /* Prefer: respond-async. The metadata has the id. */
        message_bytes = r->json ? 2 : 0;
        memcpy(message, "{}", message_bytes);
    }
    response->status = 200;
    response->type = content_type(r);
    response->body = NULL;
    response->body_bytes = 0;
    bool compressed = add_message(r, message, message_bytes);
    if (compressed)
        response_add_header(response, "grpc-encoding", "gzip");
    grpc_end_stream(r, MRN_CODE_OK, NULL, NULL);
    /* Browsers accept gzip only for the body as a whole. */
    if (r->protocol == PROTOCOL_GRPC_WEB && !accepts_gzip(r))
        server_compress_body(r);
}

static bool is_for_browsers(const char *header) {
    return !strncasecmp(header, "Access-Control-", 15) || !strcasecmp(header, "Vary");
}

void grpc_encode_error(struct request *r, struct details *details) {
    struct response *response = &r->response, error = *response;
    if (response->headers == response->inline_headers)
        error.headers = error.inline_headers;
    *response =
        (struct response){.status = 200, .type = content_type(r), .no_memory = error.no_memory};
    uint32_t code = error.code && error.code < MRN_CODE_COUNT ? error.code : MRN_CODE_UNKNOWN;
    bool sent = server_may_have_sent(r);
    if (sent && code == MRN_CODE_UNAVAILABLE) {
        code = MRN_CODE_UNKNOWN;
        details->hidden_code = r->reason ? NULL : "unavailable";
        if (!*details->reason)
            *details = (struct details){.reason = "METHOD_UNAVAILABLE",
                                        .domain = DETAILS_DOMAIN,
                                        .hidden_code = "unavailable"};
    }
    struct trailers trailers = {.r = r, .in_headers = !sent};
    add_error(&trailers, code, bytes_of(error.body, error.body_bytes), details);
    if (sent || details->retry_s) { /* a negative value forbids retries */
        char pushback[24];
        snprintf(pushback, sizeof pushback, "%" PRId64,
                 sent ? -1 : (int64_t)details->retry_s * 1000);
        add_trailer(&trailers, "grpc-retry-pushback-ms", pushback);
    }
    /* Clients attach the trailers to an error, and some of them only those. */
    for (struct response_header header = {0}; response_next_header(&error, &header);)
        if (is_for_browsers(header.name))
            response_add_header(response, header.name, header.value);
        else if (!sent || strcasecmp(header.name, "Retry-After") != 0)
            add_trailer(&trailers, header.name, header.value);
    end_trailers(&trailers);
    response_clear(&error);
}

/* ---- streamed responses ---- */

void grpc_start_stream(struct request *r, const struct response_stream *stream, void *state) {
    server_respond(r, 200, content_type(r), NULL, 0);
    r->response.stream = stream;
    r->response.stream_state = state;
    r->framed = true;
    if (r->protocol != PROTOCOL_GRPC) /* nginx would hold messages back */
        server_header(r, "X-Accel-Buffering", "no");
    if (accepts_gzip(r))
        server_header(r, "grpc-encoding", "gzip");
}

void grpc_add_message(struct request *r, struct buffer *message) {
    r->response.no_memory |= message->failed;
    add_message(r, (char *)message->bytes, message->length_bytes);
    *message = (struct buffer){0};
}

void grpc_end_stream(struct request *r, uint32_t code, const char *reason, const char *message) {
    struct trailers trailers = {.r = r};
    if (reason) {
        struct details details = {.domain = DETAILS_DOMAIN};
        snprintf(details.reason, sizeof details.reason, "%s", reason);
        add_error(&trailers, code, pb_text(message), &details);
    } else
        add_trailer(&trailers, "grpc-status", "0");
    end_trailers(&trailers);
}

void grpc_fail_stream(struct request *r, uint32_t code, struct bytes message,
                      const struct details *details) {
    struct trailers trailers = {.r = r};
    add_error(&trailers, code, message, details);
    end_trailers(&trailers);
}
