#include "gateway/server/tracing.h"

#include <stdlib.h>
#include <strings.h>

#include "common/clock.h"
#include "gateway/rest/table.h"

static struct {
    bool on;
    uint64_t below;  /* a request is sampled if a random 32-bit number is */
    uint64_t random; /* the state of xorshift64 */
    uint64_t second;
    uint32_t count, count_max; /* of traces in that second */
} sampler;

bool tracing_configure(const struct config *config, char ret_error[CONFIG_ERROR_BYTES]) {
    char *end;
    const double ratio = strtod(config->trace_ratio, &end);
    if (end == config->trace_ratio || *end || !(ratio >= 0 && ratio <= 1)) {
        snprintf(ret_error, CONFIG_ERROR_BYTES,
                 "trace-ratio = %s: it must be a number from 0 to 1, such as 0.01",
                 config->trace_ratio);
        return false;
    }
    if (!otlp_configure(config->otlp_endpoint, config->otlp_headers_file, config->otlp_service_name,
                        ret_error, CONFIG_ERROR_BYTES))
        return false;
    sampler.on = otlp_is_configured();
    sampler.below = (uint64_t)(ratio * 0x1p32);
    sampler.random = clock_read_ns(CLOCK_REALTIME) | 1;
    sampler.count_max = config->traces_per_s;
    return true;
}

static bool draw(void) {
    sampler.random ^= sampler.random << 13;
    sampler.random ^= sampler.random >> 7;
    sampler.random ^= sampler.random << 17;
    return sampler.random >> 32 < sampler.below;
}

static bool is_within_rate(void) {
    const uint64_t second = clock_now_ms() / 1000;
    if (second != sampler.second)
        sampler.count = 0;
    sampler.second = second;
    return sampler.count++ < sampler.count_max;
}

static void add_tracestate(void *state, const char *name, const char *value) {
    if (!strcasecmp(name, "tracestate"))
        otlp_add_tracestate(state, value);
}

static void describe_request(const struct request *r, struct otlp_span *span) {
    snprintf(span->verb, sizeof span->verb, "%s", r->method);
    snprintf(span->scheme, sizeof span->scheme, "%s",
             r->tls || auth_proxy_ended_tls(r) ? "https" : "http");
    snprintf(span->http_version, sizeof span->http_version, "%s", r->http_2 ? "2" : "1.1");
    if (r->route) {
        snprintf(span->route, sizeof span->route, "%s", r->route->route->rule->path);
    } else {
        snprintf(span->route, sizeof span->route, "/%.*s", (int)sizeof span->route - 2,
                 span->method);
        span->rpc = r->protocol == PROTOCOL_CONNECT ? OTLP_CONNECT : OTLP_GRPC;
    }
}

void tracing_begin_request(struct request *r, const struct target *target) {
    if (!sampler.on || r->sampled)
        return;
    r->sampled = true;

    /* A client's context is always passed on, or the services behind us would start traces of their own. */
    const char *header = r->head.values[HEAD_TRACEPARENT];
    struct wire_trace_context parent;
    const bool has_parent = header && !head_differs(&r->head, HEAD_TRACEPARENT) &&
                            otlp_read_traceparent(header, &parent);
    if (has_parent) {
        r->transport->each(r, TRANSPORT_HEADER, add_tracestate, &parent.state);
        parent.state.unsampled = parent.state.unsampled || !is_within_rate();
    } else if (!draw() || !is_within_rate())
        return;

    r->span = otlp_span_begin(has_parent ? &parent : NULL, OTLP_SERVER, target->service,
                              (target->stream ? target->stream : target->method)->name);
    if (!r->span || r->span->context.state.unsampled)
        return;
    const struct catalog_service *service = catalog_find(r->catalog, target->service);
    r->span->version = service ? service->version : 0;
    describe_request(r, r->span);
}

void tracing_end_request(struct request *r) {
    struct otlp_span *span = r->span;
    const unsigned status = r->response.status;
    span->has_call = r->answer.id != MRN_GATEWAY_ID_NONE;
    span->call = r->answer.id;
    span->epoch = r->answer.epoch_seq;

    /* A client's mistake is not an error of the server. gRPC and streams send their errors with status 200. */
    span->failed = (status == 200 ? mrn_code_http_status(span->code) : status) >= 500;
    otlp_span_end(span, span->code, status);
    r->span = NULL;
}
