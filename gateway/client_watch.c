/* Watches in the client library: gateway_watches between the program and gateway_reads. */
#include "gateway/client_watch.h"

#include <stdlib.h>
#include <string.h>

#include "gateway/client_internal.h"
#include <maroon/error.h>

struct gateway_watch {
    struct watched_read core; /* first */
    mrn_gateway_callback callback;
    void *user;
    struct mrn_gateway_caller caller;
    uint8_t bytes[];
};

static void answer(void *context, struct watched_read *core,
                   const struct gateway_watches_answer *from) {
    const struct gateway_watch *watch = (const struct gateway_watch *)core;
    struct mrn_gateway_answer told = {.user = watch->user,
                                      .id = MRN_GATEWAY_ID_NONE,
                                      .error = from->error,
                                      .epoch_seq = from->epoch_seq,
                                      .logical_time_us = from->logical_time_us,
                                      .latency_us = from->latency_us,
                                      .code = from->code,
                                      .outcome = from->error ? WIRE_TX_UNKNOWN : WIRE_TX_EXECUTED,
                                      .bytes = from->bytes,
                                      .length_bytes = from->length_bytes};
    struct reason_message message;
    void *marked = gateway_format_message(context, &told, &message);
    watch->callback(watch->user, &told);
    free(marked);
}

void gateway_calls_watches_open(struct mrn_gateway *g) {
    const struct gateway_watches_shell shell = {g, answer, {calloc, free}};
    gateway_watches_init(&g->watches, &shell, &g->reads);
}

struct gateway_watch_stats gateway_calls_watch_stats(const struct mrn_gateway *g) {
    const struct gateway_watches *w = &g->watches;
    return (struct gateway_watch_stats){.watches = w->count,
                                        .due = w->due_count,
                                        .reads = w->read_count,
                                        .polls = w->poll_count,
                                        .coarse_polls = w->coarse_poll_count,
                                        .invalidations = w->invalidation_count};
}

struct gateway_watch_stats gateway_watch_stats(struct mrn_gateway *g) {
    pthread_mutex_lock(&g->mutex);
    struct gateway_watch_stats stats = g->watch_stats;
    pthread_mutex_unlock(&g->mutex);
    return stats;
}

void gateway_watch_limits(struct mrn_gateway *g, uint32_t interval_ms, uint32_t reads_per_s) {
    g->watches.interval_us = interval_ms * UINT64_C(1000);
    g->watches.reads_per_s = reads_per_s;
}

uint64_t gateway_watch_newest_epoch(const struct mrn_gateway *g) {
    return g->reads.newest_seq;
}

/* Only the id counts, so that a caller gains no turns by presenting several tokens. */
static uint64_t caller_key(const struct mrn_gateway_caller *caller) {
    uint8_t digest[CALLER_DIGEST_BYTES];
    uint64_t key;
    caller_digest(caller_id(caller->bytes, caller->length_bytes), digest);
    memcpy(&key, digest, sizeof key);
    return key;
}

int gateway_watch_open(struct mrn_gateway *g, const struct gateway_watch_request *request,
                       mrn_gateway_callback callback, void *user,
                       struct gateway_watch **ret_watch) {
    return gateway_watch_open_by_id(g, wire_name_id(request->service, strlen(request->service)),
                                    wire_name_id(request->method, strlen(request->method)), request,
                                    callback, user, ret_watch);
}

int gateway_watch_open_by_id(struct mrn_gateway *g, uint32_t service, uint32_t method,
                             const struct gateway_watch_request *request,
                             mrn_gateway_callback callback, void *user,
                             struct gateway_watch **ret_watch) {
    const struct mrn_gateway_caller *caller =
        caller_prefix_bytes(request->caller) ? request->caller : NULL;
    if (request->length_bytes > WIRE_READ_MAX_BYTES)
        return MRN_ERR_TOO_LARGE;
    if (caller && !caller_is_valid(caller->bytes, caller->length_bytes))
        return MRN_ERR_INVALID;
    struct gateway_watch *watch = calloc(1, sizeof *watch + request->length_bytes);
    if (!watch)
        return MRN_ERR_NO_MEMORY;
    watch->callback = callback;
    watch->user = user;
    if (request->length_bytes)
        memcpy(watch->bytes, request->bytes, request->length_bytes);
    if (caller) {
        watch->caller.length_bytes = caller->length_bytes;
        memcpy(watch->caller.bytes, caller->bytes, caller->length_bytes);
        watch->core.caller_key = caller_key(caller);
    }
    watch->core.read = (struct gateway_read){.service = service,
                                             .method = method,
                                             .length_bytes = (uint32_t)request->length_bytes,
                                             .bytes = watch->bytes,
                                             .caller = caller ? &watch->caller : NULL};
    int error = gateway_watches_open(&g->watches, &watch->core);
    if (error) {
        free(watch);
        return error;
    }
    *ret_watch = watch;
    return 0;
}

void gateway_watch_refresh(struct mrn_gateway *g, struct gateway_watch *watch, uint64_t epoch_seq) {
    gateway_watches_refresh(&g->watches, &watch->core, epoch_seq);
}

bool gateway_watch_may_reach(struct mrn_gateway *g, struct gateway_watch *watch,
                             uint64_t since_us) {
    const uint64_t until_us = since_us + GATEWAY_READS_EPOCH_WAIT_US;
    if (watch->core.own.read_us >= until_us)
        return false;
    gateway_watches_repeat_at(&g->watches, &watch->core, until_us);
    return true;
}

void gateway_watch_close(struct mrn_gateway *g, struct gateway_watch *watch) {
    gateway_watches_close(&g->watches, &watch->core);
    free(watch);
}
