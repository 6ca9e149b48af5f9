#include "gateway/server/limits.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <time.h>

#include "common/clock.h"
#include "common/log.h"

#define QUIET_S 600

static const struct {
    const char *name, *advice;
} kinds[LIMITS_COUNT] = {
    [LIMITS_CONNECTIONS] = {"http-connections-max",
                            "idle connections are closed to make room, then calls get 429 or 503: "
                            "raise the key, or let clients share connections"},
    [LIMITS_WINDOW] =
        {"results-kept",
         "calls wait too long for those in flight, and are refused: look for slow nodes or "
         "expensive methods, or else use more gateways"},
    [LIMITS_REQUEST] = {"max-transaction-bytes", "a request is larger, and was refused"},
    [LIMITS_RESULTS] =
        {"http-results-bytes",
         "results that were to be fetched later are forgotten before http-results-s"},
    [LIMITS_WATCHERS] = {"monitor-watchers", "more WebSockets of /v1/monitor are refused"},
    [LIMITS_BUFFERS] = {"http-buffer-bytes",
                        "large requests get 429 or 503, and responses that clients do not read "
                        "are dropped: raise the key if the clients are legitimate"},
    [LIMITS_WATCHES] = {"watches-max", "more watches get 429 or 503: raise the key and the limit "
                                       "on open files (LimitNOFILE), or add gateways"},
};

static struct {
    _Atomic uint64_t count, quiet_until_s;
} reached[LIMITS_COUNT];

void limits_reached(enum limits_kind kind, uint64_t most) {
    struct timespec now = clock_read(CLOCK_MONOTONIC);
    uint64_t now_s = (uint64_t)now.tv_sec, until_s = atomic_load(&reached[kind].quiet_until_s);
    atomic_fetch_add(&reached[kind].count, 1);
    if (now_s >= until_s &&
        atomic_compare_exchange_strong(&reached[kind].quiet_until_s, &until_s, now_s + QUIET_S))
        mrn_log_warning("limit_reached", "limit=%s most=%" PRIu64 " do=%s", kinds[kind].name, most,
                        mrn_log_quote(kinds[kind].advice));
}

const char *limits_name(enum limits_kind kind) {
    return kinds[kind].name;
}

uint64_t limits_count(enum limits_kind kind) {
    return atomic_load(&reached[kind].count);
}

static void tell_cluster(const char *what, uint32_t ours, uint32_t clusters, uint32_t *told) {
    if (clusters == *told)
        return;
    *told = clusters;
    mrn_log_info("cluster_value_rules", "what=%s ours=%" PRIu32 " cluster=%" PRIu32, what, ours,
                 clusters);
}

void limits_tell_cluster(const struct config *config, struct mrn_gateway *gateway) {
    static uint32_t results, bytes;
    struct mrn_gateway_limits limits;
    results = results ? results : config->results_kept;
    bytes = bytes ? bytes : config->max_transaction_bytes;
    mrn_gateway_limits(gateway, &limits);
    if (!limits.told)
        return;
    tell_cluster("results-kept", config->results_kept, limits.outstanding, &results);
    tell_cluster("max-transaction-bytes", config->max_transaction_bytes, limits.transaction_bytes,
                 &bytes);
}
