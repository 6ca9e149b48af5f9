/* Chooses a request's protocol by its content type, decodes its body, and encodes its response. The routes in between see
 * only Connect's terms: a message, or an error with a code and an HTTP status. */
#include "gateway/server/server.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/text.h"
#include "gateway/grpc/grpc.h"
#include "gateway/grpc/gzip.h"
#include "gateway/rest/rest.h"
#include "gateway/server/loop.h"

#define BLANKS " \t"
#define GRPC_TYPE "application/grpc"
#define CONNECT_FLAG_END_OF_STREAM 0x02
#define TIMEOUT_DIGITS_MAX 10 /* of Connect-Timeout-Ms */

/* ---- the protocol ---- */

static bool starts_with(const char *text, const char *prefix) {
    return text && !strncasecmp(text, prefix, strlen(prefix));
}

static enum request_protocol protocol_of(const struct request *r, bool *ret_json) {
    const char *type = r->head.values[HEAD_TYPE];
    if (!starts_with(type, GRPC_TYPE) || strcmp(r->method, "POST") != 0)
        return PROTOCOL_CONNECT;
    const char *codec = type + strlen(GRPC_TYPE);
    bool web = starts_with(codec, "-web");
    codec += web ? strlen("-web") : 0;
    bool json = *codec && head_type_is(codec, "+json");
    bool known = json || strchr(";" BLANKS, *codec) || head_type_is(codec, "+proto");
    if (!known || (!web && !r->http_2))
        return PROTOCOL_CONNECT;
    *ret_json = json;
    return web ? PROTOCOL_GRPC_WEB : PROTOCOL_GRPC;
}

void server_choose_protocol(struct request *r) {
    r->protocol = protocol_of(r, &r->json);
}

bool server_is_duplex(const struct request *r) {
    bool json;
    return grpc_is_reflection(r->url) && protocol_of(r, &json) != PROTOCOL_CONNECT;
}

/* A message that is merely too large is read to its end, as in the other protocols, so that every client sees the error. */
bool server_is_hopeless(const struct request *r) {
    struct grpc_frame frame;
    bool json;
    enum grpc_framing framing = grpc_read_frame(bytes_of(r->body, r->body_bytes), &frame);
    bool malformed = framing == GRPC_FRAME_BAD_FLAGS ||
                     frame.length_bytes >= TRANSPORT_DISCARD_MAX_BYTES ||
                     r->body_bytes > GRPC_PREFIX_BYTES + (size_t)frame.length_bytes;
    return malformed && !r->head.values[HEAD_ENCODING] && protocol_of(r, &json) != PROTOCOL_CONNECT;
}

/* ---- request headers ---- */

/* A browser lets a page send text/plain, forms, or no type to other origins without a preflight, so those are not calls. */
static void refuse_type(struct request *r, const char *type) {
    const char *why = "Content-Type must be application/json, application/proto, application/grpc "
                      "or application/grpc-web";
    if (starts_with(type, GRPC_TYPE "-web-text"))
        why = "grpc-web-text is not supported: use binary gRPC-Web, application/grpc-web+proto";
    else if (starts_with(type, GRPC_TYPE) && !starts_with(type, GRPC_TYPE "-web") && !r->http_2)
        why = "gRPC needs HTTP/2, but this request came over HTTP/1: enable HTTP/2 in the client "
              "or proxy, or use gRPC-Web or the Connect protocol over HTTP/1.1";
    else if (starts_with(type, GRPC_TYPE))
        why = "the codec after '+' in Content-Type must be proto or json";
    else if (starts_with(type, "application/connect+"))
        why = "a Connect stream needs an rpc that is declared with (maroon.watch), and the codec "
              "json or proto; unary calls are application/json or application/proto";
    server_refuse(r, MRN_CODE_UNKNOWN, 415, why);
    server_header(r, "Accept-Post",
                  "application/json, application/proto, application/grpc, application/grpc-web");
    if (starts_with(type, GRPC_TYPE)) { /* such a client does not read the body */
        server_header(r, "Grpc-Status", "12");
        server_header(r, "Grpc-Message", why);
    }
}

/* Ignores blanks around the value. */
static bool value_is(const char *value, const char *wanted) {
    size_t length = strlen(wanted);
    value += strspn(value, BLANKS);
    return !strncasecmp(value, wanted, length) && !value[length + strspn(value + length, BLANKS)];
}

static bool is_number(const char *value) {
    value += strspn(value, BLANKS);
    size_t digits = strspn(value, "0123456789");
    return digits && digits <= TIMEOUT_DIGITS_MAX &&
           !value[digits + strspn(value + digits, BLANKS)];
}

static bool check_encoding(struct request *r) {
    const char *coding = r->head.values[HEAD_ENCODING];
    if (!coding ||
        (gzip_coding(coding) != CODING_UNSUPPORTED && !head_differs(&r->head, HEAD_ENCODING)))
        return true;
    server_refuse(r, MRN_CODE_UNIMPLEMENTED, 0, "Content-Encoding must be gzip or identity");
    server_header(r, "Accept-Encoding", "gzip, identity");
    return false;
}

bool server_check_protocol(struct request *r, uint64_t *ret_timeout_us) {
    const char *type = r->head.values[HEAD_TYPE];
    const char *timeout = r->head.values[HEAD_TIMEOUT];
    const char *version = r->head.values[HEAD_VERSION];
    r->connect = version || r->protocol != PROTOCOL_CONNECT;
    if (r->protocol != PROTOCOL_CONNECT)
        return check_encoding(r) && grpc_check_headers(r, ret_timeout_us);
    bool typed = !r->get && !r->route && !r->enveloped; /* those have chosen already */
    if (typed)
        r->json = type && head_type_is(type, "application/json");
    if (typed && (!type || (!r->json && !head_type_is(type, "application/proto"))))
        refuse_type(r, type);
    else if (!check_encoding(r))
        return false;
    else if (version && !value_is(version, "1"))
        server_refuse(r, MRN_CODE_INVALID_ARGUMENT, 0, "Connect-Protocol-Version must be 1");
    else if (timeout && !is_number(timeout))
        server_refuse(r, MRN_CODE_INVALID_ARGUMENT, 0,
                      "Connect-Timeout-Ms must be a number of at most ten digits");
    else {
        *ret_timeout_us = timeout ? strtoull(timeout, NULL, 10) * 1000 + 1 : 0;
        return true;
    }
    return false;
}

/* ---- request bodies ---- */

static bool add_to_body(void *user, struct bytes piece) {
    struct request *r = user;
    server_body_add(r, (const char *)piece.at, pb_length(piece));
    loop_count(pb_length(piece));
    return !r->too_large && !r->no_memory;
}

bool server_inflate_body(struct request *r) {
    struct buffer compressed = {0};
    if (!r->body_bytes) /* clients send an empty message as it is */
        return true;
    buffer_add(&compressed, r->body, r->body_bytes);
    server_body_free(r);
    enum gzip_result result = compressed.failed
                                  ? GZIP_NO_MEMORY
                                  : gzip_inflate(buffer_bytes(&compressed), add_to_body, r);
    free(compressed.bytes);
    r->no_memory |= result == GZIP_NO_MEMORY;
    if (result == GZIP_MALFORMED) {
        server_refuse(r, MRN_CODE_INVALID_ARGUMENT, 0,
                      "the request is marked as gzip, but its data is invalid or incomplete");
        r->reason = "MALFORMED_GZIP";
    }
    if (result != GZIP_MALFORMED && !server_refuse_body(r))
        return true;
    server_body_free(r);
    return false;
}

bool server_decode_body(struct request *r) {
    const char *coding = r->get ? NULL : r->head.values[HEAD_ENCODING];
    if (server_refuse_body(r))
        return false;
    bool has_frame = r->protocol != PROTOCOL_CONNECT || r->enveloped;
    if (r->decoded || (!coding && !has_frame))
        return true;
    r->decoded = true;
    return check_encoding(r) && (gzip_coding(coding) != CODING_GZIP || server_inflate_body(r)) &&
           (!has_frame || grpc_take_message(r));
}

/* ---- responses ---- */

bool server_compress_body(struct request *r) {
    struct response *response = &r->response;
    if (response->body_bytes <= GZIP_THRESHOLD_BYTES)
        return false;
    if (!r->tag)
        server_header(r, "Vary", "Accept-Encoding");
    if (!gzip_is_accepted(r->head.values[HEAD_ACCEPT_ENCODING]) ||
        !gzip_deflate(&response->body, &response->body_bytes))
        return false;
    server_header(r, "Content-Encoding", "gzip");
    return true;
}

static void find_details(const struct request *r, struct details *ret_details) {
    const struct response *response = &r->response;
    *ret_details = (struct details){.domain = DETAILS_DOMAIN};
    if (!r->reason) {
        if (details_take_reason(ret_details, bytes_of(response->body, response->body_bytes)))
            ret_details->domain = r->service ? r->service : "";
        return;
    }
    snprintf(ret_details->reason, sizeof ret_details->reason, "%s", r->reason);
    for (struct response_header header = {0}; response_next_header(response, &header);)
        if (!strcasecmp(header.name, "Retry-After") && !server_may_have_sent(r))
            ret_details->retry_s = (uint32_t)strtoul(header.value, NULL, 10);
}

void server_write_error(struct buffer *out, uint32_t code, struct bytes message,
                        const struct details *details) {
    char *escaped = malloc(TEXT_ESCAPED_MAX(pb_length(message)) + 1);
    if (!escaped) {
        out->failed = true;
        return;
    }
    buffer_add_text(out, "{\"code\":\"");
    buffer_add_text(out, code ? mrn_code_text(code) : "unknown");
    buffer_add_text(out, "\",\"message\":\"");
    buffer_add(out, escaped, text_escape(escaped, (const char *)message.at, pb_length(message)));
    buffer_add_text(out, "\"");
    if (*details->reason)
        details_write_json(out, details);
    buffer_add_text(out, "}");
    free(escaped);
}

void server_write_end_of_stream(struct buffer *out, uint32_t code, struct bytes message,
                                const struct details *details) {
    size_t start = out->length_bytes;
    buffer_add(out, (uint8_t[GRPC_PREFIX_BYTES]){0}, GRPC_PREFIX_BYTES);
    buffer_add_text(out, "{\"error\":");
    server_write_error(out, code, message, details);
    buffer_add_text(out, "}");
    if (!out->failed)
        grpc_write_prefix(out->bytes + start, CONNECT_FLAG_END_OF_STREAM,
                          out->length_bytes - start - GRPC_PREFIX_BYTES);
}

const char *server_envelope_type(const struct request *r) {
    return r->json ? "application/connect+json" : "application/connect+proto";
}

/* A Connect stream has the status 200 even if it fails at once. */
static void encode_connect_error(struct request *r, const struct details *details) {
    struct response *response = &r->response;
    struct buffer text = {0};
    (r->enveloped ? server_write_end_of_stream : server_write_error)(
        &text, response->code, bytes_of(response->body, response->body_bytes), details);
    if (!r->enveloped && !r->rest.route)
        rest_add_to_connect_error(r, &text);
    free(response->body);
    response->body = (char *)text.bytes;
    response->body_bytes = text.length_bytes;
    response->type = r->enveloped ? server_envelope_type(r) : "application/json";
    response->status = r->enveloped ? 200 : response->status;
    response->no_memory |= text.failed;
}

void server_encode_response(struct request *r) {
    if (!server_has_response(r))
        return;
    if (r->response.failed) {
        struct details details;
        if (rest_encode_error(r))
            return;
        find_details(r, &details);
        if (r->protocol == PROTOCOL_CONNECT)
            encode_connect_error(r, &details);
        else
            grpc_encode_error(r, &details);
    } else if (r->protocol == PROTOCOL_CONNECT) {
        bool compressed = server_compress_body(r);
        if (r->tag)
            server_add_tag(r, compressed);
    } else if (!r->framed)
        grpc_encode_result(r);
}
