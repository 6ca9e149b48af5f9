/* Request bodies: size limits and memory.
 *
 * max-transaction-bytes limits the protobuf encoding of a request. Its JSON text can be many times
 * longer because of escapes, field names and indentation. buffers.h limits the memory of all
 * bodies together. */
#include "gateway/server/server.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/server/shares.h"

#define ENVELOPE_BYTES 4096 /* JSON around a base64 payload */
#define JSON_FACTOR 16
#define JSON_MAX_BYTES (UINT64_C(32) << 20) /* the largest transaction as fully escaped base64 */

static size_t usual_bytes(const struct request *r) {
    struct mrn_gateway_limits
        limits; /* not server_limits: copying its result stalls the processor */
    mrn_gateway_limits(r->server->gateway, &limits);
    return (size_t)limits.transaction_bytes / 3 * 4 + ENVELOPE_BYTES;
}

size_t server_json_max_bytes(uint32_t transaction_bytes) {
    size_t bytes = (size_t)transaction_bytes * JSON_FACTOR;
    return (bytes < JSON_MAX_BYTES ? bytes : JSON_MAX_BYTES) + ENVELOPE_BYTES;
}

static bool is_json(const struct request *r) {
    const char *type = r->head.values[HEAD_TYPE];
    return type && head_type_is(type, "application/json");
}

static void evict_body(struct charge *charge) {
    struct request *r = (void *)((char *)charge - offsetof(struct request, body_charge));
    r->no_memory = true;
    r->discarded_bytes += r->body_bytes;
    server_body_free(r);
}

static void evict_response(struct charge *charge) {
    struct request *r = (void *)((char *)charge - offsetof(struct request, response_charge));
    r->transport->abort(r);
}

void server_body_start(struct request *r) {
    r->body_max = usual_bytes(r);
    r->body_charge.evict = evict_body;
    r->response_charge.evict = evict_response;
}

void server_charge_response(struct request *r) {
    buffers_force(&r->response_charge, auth_holder(r), r->response.body_bytes);
}

bool server_next_piece(struct request *r) {
    buffers_release(&r->response_charge);
    free(r->response.body);
    r->response.body = NULL;
    r->response.body_bytes = 0;
    return r->response.stream->next(r);
}

bool server_body_fits(struct request *r, uint64_t length_bytes) {
    if (length_bytes > r->body_max && is_json(r))
        r->body_max = server_json_max_bytes(server_limits(r->server).transaction_bytes);
    return length_bytes <= r->body_max;
}

bool server_body_declare(struct request *r, uint64_t length_bytes, bool client_waits) {
    if (client_waits || length_bytes > TRANSPORT_DISCARD_MAX_BYTES)
        r->too_large = !server_body_fits(r, length_bytes);
    return !r->too_large;
}

void server_body_free(struct request *r) {
    free(r->body);
    buffers_release(&r->body_charge);
    r->body = NULL;
    r->body_bytes = r->body_room = 0;
}

static bool reserve(struct request *r, size_t bytes, enum charge_kind kind) {
    enum buffers_verdict verdict = buffers_reserve(&r->body_charge, auth_holder(r), bytes, kind);
    r->over_share = verdict == BUFFERS_OVER_SHARE;
    return verdict == BUFFERS_OK;
}

/* The credential is checked only when the body is complete, so an upload counts for its address. */
static bool grow(struct request *r, size_t needed_bytes) {
    size_t room = r->body_room ? r->body_room : 64;
    while (room < needed_bytes)
        room *= 2;
    if (room > BUFFERS_SMALL_BYTES) {
        size_t usual = usual_bytes(r), most = needed_bytes <= usual ? usual : r->body_max;
        room = room < most ? room : most;
        if (!reserve(r, room, room > usual ? CHARGE_LONG_JSON : CHARGE_TRANSFER))
            return false;
    } else
        buffers_force(&r->body_charge, SHARES_NOBODY, room);
    char *grown = realloc(r->body, room);
    if (!grown)
        return false;
    r->body = grown;
    r->body_room = room;
    return true;
}

void server_body_add(struct request *r, const char *bytes, size_t length) {
    size_t needed_bytes = r->body_bytes + r->discarded_bytes + length;
    if (!server_body_fits(r, needed_bytes))
        r->too_large = true;
    else if (!r->too_large && !r->no_memory && needed_bytes > r->body_room)
        r->no_memory = !grow(r, needed_bytes);
    if (r->too_large || r->no_memory) {
        r->discarded_bytes = needed_bytes;
        server_body_free(r);
        return;
    }
    memcpy(r->body + r->body_bytes, bytes, length);
    r->body_bytes += length;
}

void server_body_consume(struct request *r, size_t length_bytes) {
    r->body_bytes -= length_bytes;
    if (r->body_bytes)
        memmove(r->body, r->body + length_bytes, r->body_bytes);
    else
        server_body_free(r);
}

/* Counts the members, elements and containers of a JSON text. The parser allocates memory for each,
 * and each takes at least one byte in protobuf unless it has its default value. */
static size_t count_values(const char *text, size_t length) {
    size_t count = 0;
    bool quoted = false;
    for (size_t at = 0; at < length; at++) {
        if (quoted && text[at] == '\\')
            at++;
        else if (text[at] == '"')
            quoted = !quoted;
        else if (!quoted)
            count += text[at] == ',' || text[at] == '{' || text[at] == '[';
    }
    return count;
}

void server_refuse_too_large(struct request *r) {
    char text[200];
    uint32_t limit_bytes = server_limits(r->server).transaction_bytes;
    limits_reached(LIMITS_REQUEST, limit_bytes);
    snprintf(text, sizeof text,
             "the request is larger than a transaction may be: max-transaction-bytes is %" PRIu32
             "; send less, or raise it with `maroonctl set max-transaction-bytes`",
             limit_bytes);
    server_refuse(r, MRN_CODE_RESOURCE_EXHAUSTED, 413, text);
}

static void refuse_long_json(struct request *r) {
    char text[200];
    uint32_t limit_bytes = server_limits(r->server).transaction_bytes;
    limits_reached(LIMITS_REQUEST, limit_bytes);
    snprintf(text, sizeof text,
             "the JSON text is longer than %zu bytes, the limit when max-transaction-bytes is "
             "%" PRIu32 "; send less, or use application/proto",
             r->body_max, limit_bytes);
    server_refuse(r, MRN_CODE_RESOURCE_EXHAUSTED, 413, text);
}

static void refuse_for_memory(struct request *r) {
    if (r->over_share)
        auth_refuse_share(r, limits_name(LIMITS_BUFFERS));
    else
        server_refuse_for_now(
            r, MRN_CODE_UNAVAILABLE,
            "too many large bodies are being transferred or queued (http-buffer-bytes); try again");
}

bool server_body_pin(struct request *r, size_t length_bytes) {
    server_body_free(r);
    if (reserve(r, length_bytes, CHARGE_PINNED))
        return true;
    refuse_for_memory(r);
    return false;
}

bool server_refuse_body(struct request *r) {
    if (r->too_large && r->json)
        refuse_long_json(r);
    else if (r->no_memory && !r->too_large)
        refuse_for_memory(r);
    else if (r->too_large || (r->body_charge.kind == CHARGE_LONG_JSON &&
                              count_values(r->body, r->body_bytes) >
                                  server_limits(r->server).transaction_bytes + ENVELOPE_BYTES))
        server_refuse_too_large(r);
    else
        return false;
    return true;
}
