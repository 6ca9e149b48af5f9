#include "gateway/watch/events.h"

#include <inttypes.h>
#include <stdio.h>

#include "gateway/grpc/grpc.h"

static void set_body(struct request *r, const struct buffer *body) {
    r->response.body = (char *)body->bytes;
    r->response.body_bytes = body->length_bytes;
    r->response.no_memory |= body->failed;
}

static bool is_sse(const struct request *r) {
    return r->protocol == PROTOCOL_CONNECT && !r->enveloped;
}

void events_start(struct request *r, const struct response_stream *stream) {
    if (r->protocol != PROTOCOL_CONNECT)
        grpc_start_stream(r, stream, NULL);
    else {
        server_respond(r, 200, is_sse(r) ? "text/event-stream" : server_envelope_type(r), NULL, 0);
        r->response.stream = stream;
        server_header(r, "X-Accel-Buffering", "no"); /* nginx would hold events back */
    }
    if (r->protocol == PROTOCOL_GRPC)
        return;
    server_header(r, "Cache-Control", "no-store");
}

/* Browsers' atob and most other decoders need the padding. */
static void add_padded_base64(struct buffer *out, struct bytes bytes) {
    static const char *const PADDING[] = {"", "==", "="};
    buffer_add_base64(out, bytes);
    buffer_add_text(out, PADDING[pb_length(bytes) % 3]);
}

void events_add_message(struct request *r, struct bytes message, uint64_t epoch_seq) {
    struct buffer out = {0};
    if (r->protocol != PROTOCOL_CONNECT) {
        buffer_add_bytes(&out, message);
        grpc_add_message(r, &out);
        return;
    }
    if (r->enveloped) {
        uint8_t prefix[GRPC_PREFIX_BYTES];
        grpc_write_prefix(prefix, 0, pb_length(message));
        buffer_add(&out, prefix, sizeof prefix);
        buffer_add_bytes(&out, message);
    } else {
        char head[64];
        snprintf(head, sizeof head,
                 "id: %016" PRIx64 "-%" PRIu64 "\ndata: ", mrn_gateway_cluster(r->server->gateway),
                 epoch_seq);
        buffer_add_text(&out, head);
        if (r->json) /* it is one line, because JSON escapes line breaks */
            buffer_add_bytes(&out, message);
        else
            add_padded_base64(&out, message);
        buffer_add_text(&out, "\n\n");
    }
    set_body(r, &out);
}

void events_add_keep_alive(struct request *r) {
    struct buffer out = {0};
    if (is_sse(r))
        buffer_add_text(&out, ": keep-alive\n\n");
    set_body(r, &out);
}

void events_add_error(struct request *r, uint32_t code, const char *reason, struct bytes message) {
    struct details details = {.domain = DETAILS_DOMAIN};
    struct buffer out = {0};
    if (reason)
        snprintf(details.reason, sizeof details.reason, "%s", reason);
    else if (details_take_reason(&details, message))
        details.domain = r->service;
    if (r->protocol != PROTOCOL_CONNECT) {
        grpc_fail_stream(r, code, message, &details);
        return;
    }
    if (r->enveloped)
        server_write_end_of_stream(&out, code, message, &details);
    else {
        buffer_add_text(&out, "event: error\ndata: ");
        server_write_error(&out, code, message, &details);
        buffer_add_text(&out, "\n\n");
    }
    set_body(r, &out);
}
