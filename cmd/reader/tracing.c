#include "reader/tracing.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "common/files.h"
#include "common/http/otlp.h"
#include "proto/wire_hash.h"
#include "runtime/tracing.h"

#define CURSOR_FILE "traced"
#define CURSOR_BYTES 48

static struct {
    const char *directory;
    _Atomic uint64_t cluster_id;
    uint64_t
        skipped_epoch; /* spans up to this epoch had been queued when the runtime was attached */
    uint64_t epoch;    /* of the last span that was queued */
    uint64_t count;    /* of the spans of that epoch */
} tracing;

/* Ids are derived, so a span can name a parent that has not ended. The request's random id keeps them apart
 * from those of other clusters in the same trace. */
static void derive_id(const struct wire_trace *request, uint64_t call, uint64_t epoch,
                      uint64_t count, uint8_t ret_id[8]) {
    const uint64_t numbers[] = {call, epoch, count};
    const struct wire_hash hash =
        wire_hash_blake2b_pair(request, sizeof *request, numbers, sizeof numbers);
    memcpy(ret_id, hash.bytes, sizeof request->span_id);
}

static void on_span(void *user, const struct runtime_span *from) {
    const struct wire_trace *request = &from->trace->request;
    (void)user;
    if (from->epoch <= tracing.skipped_epoch)
        return;
    tracing.count = from->epoch == tracing.epoch ? tracing.count + 1 : 1;
    tracing.epoch = from->epoch;
    struct otlp_span span = {.context = {*request, from->trace->state},
                             .start_us = from->start_us,
                             .end_us = from->end_us,
                             .call = from->call,
                             .epoch = from->epoch,
                             .version = from->version,
                             .code = from->code,
                             .failed = from->code != 0,
                             .kind = OTLP_INTERNAL,
                             .has_call = true,
                             .continues = from->continues};
    snprintf(span.method, sizeof span.method, "%s", from->method);
    if (from->kind == RUNTIME_SPAN_CALL) {
        derive_id(request, from->call, 0, 0, span.context.ids.span_id);
        if (from->trace->parent != 0)
            derive_id(request, from->trace->parent, 0, 0, span.parent_id);
        else
            memcpy(span.parent_id, request->span_id, sizeof span.parent_id);
    } else {
        derive_id(request, from->call, from->epoch, tracing.count, span.context.ids.span_id);
        derive_id(request, from->call, 0, 0, span.parent_id);
    }
    switch (from->kind) {
    case RUNTIME_SPAN_CALL: snprintf(span.prefix, sizeof span.prefix, "call "); break;
    case RUNTIME_SPAN_STEP:
        snprintf(span.prefix, sizeof span.prefix, "step %" PRIu32 " ", from->step);
        break;
    case RUNTIME_SPAN_COMPENSATION:
        snprintf(span.prefix, sizeof span.prefix, "compensation ");
        break;
    }
    otlp_export(&span);
}

static void save_cursor(void *user, uint64_t epoch) {
    char text[CURSOR_BYTES];
    int length = snprintf(text, sizeof text, "%" PRIu64 " %" PRIu64 "\n",
                          (uint64_t)tracing.cluster_id, epoch);
    (void)user;
    (void)files_replace(tracing.directory, CURSOR_FILE, text, (size_t)length);
}

void tracing_start(const char *directory) {
    char *text, *rest;
    tracing.directory = directory;
    if (otlp_is_configured() && files_read(directory, CURSOR_FILE, CURSOR_BYTES, &text) == 0) {
        tracing.cluster_id = strtoull(text, &rest, 10);
        tracing.epoch = strtoull(rest, NULL, 10);
        free(text);
    }
    otlp_start(save_cursor, NULL);
}

void tracing_attach(struct runtime *runtime, uint64_t cluster_id) {
    if (atomic_exchange(&tracing.cluster_id, cluster_id) != cluster_id)
        tracing.epoch = 0;
    tracing.skipped_epoch = tracing.epoch;
    if (otlp_is_configured())
        runtime_on_span(runtime, on_span, NULL);
}
