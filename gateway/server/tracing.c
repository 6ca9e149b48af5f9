#include "gateway/server/tracing.h"

#include <stdlib.h>

#include "common/clock.h"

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

void tracing_begin_request(struct request *r, const struct target *target) {
    if (!sampler.on || r->sampled)
        return;
    r->sampled = true;
    const char *header = r->head.values[HEAD_TRACEPARENT];
    struct wire_trace parent;
    bool wanted;
    const bool has_parent = header && !head_differs(&r->head, HEAD_TRACEPARENT) &&
                            otlp_read_traceparent(header, &parent, &wanted);
    if (!(has_parent ? wanted : draw()) || !is_within_rate())
        return;
    const struct catalog_service *service = catalog_find(r->catalog, target->service);
    r->span = otlp_span_begin(has_parent ? &parent : NULL, OTLP_SERVER, target->service,
                              (target->stream ? target->stream : target->method)->name);
    if (r->span && service)
        r->span->version = service->version;
}

void tracing_end_request(struct request *r, uint32_t code) {
    r->span->has_call = r->answer.id != MRN_GATEWAY_ID_NONE;
    r->span->call = r->answer.id;
    r->span->epoch = r->answer.epoch_seq;
    otlp_span_end(r->span, code, 0);
    r->span = NULL;
}
