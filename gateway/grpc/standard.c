/* gRPC's standard services: grpc.health.v1, and reflection. */
#include "gateway/grpc/grpc.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/clock.h"
#include "gateway/auth/auth.h"
#include "gateway/grpc/gzip.h"
#include "gateway/grpc/reflection.h"
#include "gateway/server/learn.h"

#define HEALTH "grpc.health.v1.Health"
#define SERVICE_NAME_BYTES 128
/* A reflection stream is authenticated and counted once, so it must not last. */
#define REFLECTION_MS 60000
#define REFLECTION_REQUESTS_MAX 10000
/* Packets wait while one HTTP/1.1 request is answered. */
#define BUFFERED_REQUESTS_MAX 100
#define BUFFERED_MAX_BYTES (UINT64_C(8) << 20)

extern const unsigned char grpc_own_files[]; /* a descriptor set; see meson.build */
extern const size_t grpc_own_files_bytes;

enum health { HEALTH_SERVING = 1, HEALTH_NOT_SERVING, HEALTH_SERVICE_UNKNOWN };

struct stream {
    uint64_t deadline_ms; /* the client's; UINT64_MAX if it has none */
    uint64_t started_ms;
    uint32_t request_count;
    enum health reported;
    char service[SERVICE_NAME_BYTES];
};

static struct stream *start_stream(struct request *r, const struct response_stream *kind,
                                   uint64_t timeout_us) {
    struct stream *stream = calloc(1, sizeof *stream);
    if (!stream)
        return NULL;
    stream->started_ms = clock_now_ms();
    stream->deadline_ms = timeout_us ? stream->started_ms + timeout_us / 1000 + 1 : UINT64_MAX;
    grpc_start_stream(r, kind, stream);
    return stream;
}

/* Returns false, as a stream's `next` does at its end. */
static bool end(struct request *r, uint32_t code, const char *reason, const char *message) {
    grpc_end_stream(r, code, reason, message);
    return false;
}

/* Ends the stream at its deadline, and when the gateway stops. */
static bool continues(struct request *r, const struct stream *stream) {
    if (atomic_load(&r->server->stopping))
        return end(r, MRN_CODE_UNAVAILABLE, "GATEWAY_STOPPING", "the gateway is stopping");
    if (clock_now_ms() >= stream->deadline_ms)
        return end(r, MRN_CODE_DEADLINE_EXCEEDED, "TIMEOUT",
                   "the stream's grpc-timeout has passed");
    return true;
}

/* ---- health ---- */

/* Asks the handler of /readyz, so that the two always agree. */
static bool is_ready(struct server *server) {
    struct request probe = {.server = server};
    server_ready(&probe);
    bool ready = probe.response.status == 200;
    response_clear(&probe.response);
    return ready;
}

static enum health health_of(struct server *server, const char *service) {
    if (!is_ready(server))
        return HEALTH_NOT_SERVING;
    struct catalog *catalog = catalog_take();
    bool known = !*service || !strcmp(service, HEALTH) || catalog_find(catalog, service);
    catalog_give(catalog);
    return known ? HEALTH_SERVING : HEALTH_SERVICE_UNKNOWN;
}

static struct buffer health_response(const struct request *r, enum health health) {
    static const char *const JSON[] = {[HEALTH_SERVING] = "{\"status\":\"SERVING\"}",
                                       [HEALTH_NOT_SERVING] = "{\"status\":\"NOT_SERVING\"}",
                                       [HEALTH_SERVICE_UNKNOWN] =
                                           "{\"status\":\"SERVICE_UNKNOWN\"}"};
    struct buffer out = {0};
    if (r->json)
        buffer_add_text(&out, JSON[health]);
    else
        pb_put_number(&out, 1, health);
    return out;
}

static bool read_health_request(struct request *r, char ret_service[SERVICE_NAME_BYTES]) {
    if (!server_decode_body(r))
        return false;
    struct bytes body = bytes_of(r->body, r->body_bytes), name = pb_text("");
    json_t *object = NULL;
    bool valid = r->body_bytes <= REFLECTION_REQUEST_BYTES;
    if (valid && r->json) {
        object = json_loadb((const char *)body.at, r->body_bytes, 0, NULL);
        const json_t *service = json_object_get(object, "service");
        valid = json_is_object(object) &&
                (!service || json_is_null(service) || json_is_string(service));
        name = bytes_of(json_string_value(service), json_string_length(service));
    } else if (valid) {
        valid = pb_is_valid(body);
        name = pb_last_bytes(body, 1);
    }
    valid = valid && pb_length(name) < SERVICE_NAME_BYTES && !memchr(name.at, 0, pb_length(name));
    if (valid)
        snprintf(ret_service, SERVICE_NAME_BYTES, "%.*s", (int)pb_length(name), name.at);
    else
        server_refuse(
            r, MRN_CODE_INVALID_ARGUMENT, 0,
            "the request must be a HealthCheckRequest whose service has at most 127 bytes");
    json_decref(object);
    server_body_free(r);
    return valid;
}

static void check(struct request *r) {
    char service[SERVICE_NAME_BYTES];
    if (!read_health_request(r, service))
        return;
    enum health health = health_of(r->server, service);
    if (health == HEALTH_SERVICE_UNKNOWN) {
        server_refuse(r, MRN_CODE_NOT_FOUND, 0, "no such service");
        return;
    }
    struct buffer out = health_response(r, health);
    server_respond(r, 200, r->json ? "application/json" : "application/proto", out.bytes,
                   out.length_bytes);
    r->response.no_memory = out.failed;
}

static bool next_health(struct request *r) {
    struct stream *stream = r->response.stream_state;
    bool stopping = atomic_load(&r->server->stopping); /* NOT_SERVING comes before the end */
    enum health health = health_of(r->server, stream->service);
    if (health != stream->reported) {
        struct buffer out = health_response(r, health);
        grpc_add_message(r, &out);
        stream->reported = health;
    }
    return (!stopping && clock_now_ms() < stream->deadline_ms) || continues(r, stream);
}

static void watch(struct request *r, uint64_t timeout_us) {
    static const struct response_stream WATCH = {next_health, free};
    char service[SERVICE_NAME_BYTES];
    if (r->protocol == PROTOCOL_CONNECT || !r->http_2) {
        server_refuse(r, MRN_CODE_UNIMPLEMENTED, 0,
                      "Watch needs gRPC or gRPC-Web over HTTP/2; use Check instead");
        return;
    }
    if (server_refuse_crowded(r) || !read_health_request(r, service))
        return;
    struct stream *stream = start_stream(r, &WATCH, timeout_us);
    if (stream)
        memcpy(stream->service, service, sizeof service);
}

/* ---- reflection ---- */

/* Returns the files of the current catalog, or NULL if there is no memory. They are valid until the next call. */
static const struct files *current_files(void) {
    static struct catalog *source; /* held, so that no other catalog gets its address */
    static struct files files;
    struct catalog *catalog = catalog_take();
    catalog_give(source);
    if (catalog != source || !files.count) {
        files_close(&files);
        (void)files_open(&files, catalog, bytes_of(grpc_own_files, grpc_own_files_bytes));
    }
    source = catalog;
    return files.count ? &files : NULL;
}

static bool collect(void *user, struct bytes piece) {
    struct buffer *request = user;
    buffer_add_bytes(request, piece);
    return !request->failed && request->length_bytes <= REFLECTION_REQUEST_BYTES;
}

static bool reflect(struct request *r, const struct grpc_frame *frame) {
    struct buffer inflated = {0}, out = {0};
    const struct files *files = current_files();
    bool valid = !frame->flags || gzip_inflate(frame->message, collect, &inflated) == GZIP_DONE;
    valid =
        valid && files &&
        reflection_respond(files, frame->flags ? buffer_bytes(&inflated) : frame->message, &out);
    free(inflated.bytes);
    if (!files || out.failed) {
        free(out.bytes);
        return end(r, MRN_CODE_UNAVAILABLE, "NOT_AVAILABLE",
                   "the gateway has no memory for the response; try again");
    }
    if (!valid)
        return end(r, MRN_CODE_INVALID_ARGUMENT, "INVALID_REQUEST",
                   "the message must be a ServerReflectionRequest of at most 4096 bytes that asks "
                   "for a file, a symbol, an extension or the services");
    grpc_add_message(r, &out);
    server_body_consume(r, GRPC_PREFIX_BYTES + (size_t)frame->length_bytes);
    return true;
}

/* Responds to at most one request. */
static bool next_reflection(struct request *r) {
    struct stream *stream = r->response.stream_state;
    char text[GRPC_FAULT_BYTES];
    struct grpc_frame frame;
    enum grpc_framing framing = grpc_read_frame(bytes_of(r->body, r->body_bytes), &frame);
    if (r->too_large || r->no_memory || frame.length_bytes > REFLECTION_REQUEST_BYTES)
        return end(r, MRN_CODE_RESOURCE_EXHAUSTED, "REQUEST_TOO_LARGE",
                   "a reflection request may have 4096 bytes; send fewer or shorter requests");
    if (r->body_ended && !r->body_bytes)
        return end(r, MRN_CODE_OK, NULL, NULL);
    if (!continues(r, stream))
        return false;
    if (auth_lease_ended(auth_lease_of(r)))
        return end(r, MRN_CODE_UNAUTHENTICATED, "UNAUTHENTICATED",
                   "the stream's credential has expired, or must be checked again; open another");
    if (clock_now_ms() - stream->started_ms > REFLECTION_MS ||
        stream->request_count == REFLECTION_REQUESTS_MAX)
        return end(r, MRN_CODE_UNAVAILABLE, "STREAM_EXPIRED",
                   "a reflection stream ends after 60 s or 10000 requests; open another");
    if (!r->body_ended && (framing == GRPC_FRAME_NO_PREFIX || framing == GRPC_FRAME_INCOMPLETE))
        return true;
    if (grpc_describe_fault(r, framing, &frame, text))
        return end(r, MRN_CODE_INTERNAL, "MALFORMED_FRAME", text);
    stream->request_count++;
    return reflect(r, &frame);
}

/* HTTP/1.1 has delivered all requests, and gets all responses in one body. */
static void buffer_stream(struct request *r) {
    const struct stream *stream = r->response.stream_state;
    bool more = true;
    r->body_ended = true;
    while (more && !r->response.no_memory) {
        more = next_reflection(r);
        if (more && r->body_bytes &&
            (stream->request_count == BUFFERED_REQUESTS_MAX ||
             r->response.body_bytes > BUFFERED_MAX_BYTES))
            more = end(r, MRN_CODE_RESOURCE_EXHAUSTED, "REQUEST_TOO_LARGE",
                       "over HTTP/1.1, reflection sends at most 100 responses or 8 MiB; send fewer "
                       "requests at once, or use HTTP/2");
    }
    free(r->response.stream_state);
    r->response.stream = NULL;
}

static bool serve_reflection(struct request *r, uint64_t timeout_us) {
    static const struct response_stream REFLECTION = {next_reflection, free};
    if (r->protocol == PROTOCOL_CONNECT || r->json) {
        server_refuse(r, MRN_CODE_UNIMPLEMENTED, 0,
                      "reflection needs gRPC or gRPC-Web with protobuf; /v1/services lists the "
                      "services as JSON");
        return false;
    }
    if (server_refuse_foreign(r) || auth_refuse(r, AUTH_CALLER) || server_refuse_crowded(r))
        return false;
    if (is_ready(r->server) && server_look(r)) /* to include what was just deployed */
        return r->routes_again = true;
    if (!learn_settled() && server_refuse_unlearned(r))
        return false;
    if (start_stream(r, &REFLECTION, timeout_us) && !r->http_2)
        buffer_stream(r);
    return false;
}

/* ---- routing ---- */

bool grpc_is_reflection(const char *path) {
    return !strcmp(path, "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo") ||
           !strcmp(path, "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo");
}

bool grpc_is_standard(const char *path) {
    return !strcmp(path, "/" HEALTH "/Check") || !strcmp(path, "/" HEALTH "/Watch") ||
           grpc_is_reflection(path);
}

bool grpc_serve_standard(struct request *r, const char *path) {
    uint64_t timeout_us;
    if (!server_check_protocol(r, &timeout_us))
        return false;
    if (grpc_is_reflection(path))
        return serve_reflection(r, timeout_us);
    if (!strcmp(path, "/" HEALTH "/Check"))
        check(r);
    else
        watch(r, timeout_us);
    return false;
}
