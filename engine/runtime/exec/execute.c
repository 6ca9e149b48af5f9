/* Executes an epoch: controls, then each transaction to its end. */
#include <inttypes.h>
#include <string.h>

#include "common/cache.h"
#include "common/mutant.h"
#include "proto/refusals.h"
#include "runtime/crash.h"
#include "runtime/exec/callers.h"
#include "runtime/exec/idempotency.h"
#include "runtime/exec/import.h"
#include "runtime/exec/key_markers.h"
#include "runtime/exec/observe.h"
#include "runtime/exec/partition.h"
#include "runtime/exec/report.h"
#include "runtime/internal.h"
#include "runtime/state/key_horizon.h"
#include "runtime/state/key_sealing.h"
#include "runtime/state/members.h"
#include "runtime/upcalls.h"
#include "runtime/watch/hooks.h"

/* Rows that move to another layout after an epoch, and after one without transactions. */
enum { ROWS_MOVED = 64, ROWS_MOVED_IDLE = 1000 };

/* Chunks of garbage that are freed after such epochs, beyond as many as they wrote. */
enum { CHUNKS_FREED = 64, CHUNKS_FREED_IDLE = 1000 };

enum { BODIES_AHEAD = 2 }; /* a body is fetched into the cache so many before its turn */

/* One transaction's bodies put together. */
struct request {
    struct wire_body_header header;
    struct wire_body_extension extension;
    uint64_t first_attempt_us;               /* only with WIRE_BODY_RETRIES_BUGS */
    uint8_t guest_key[WIRE_GUEST_KEY_BYTES]; /* only with WIRE_BODY_GUEST_KEY */
    bool keyed;
    const uint8_t *bytes;
    uint32_t length_bytes;
    uint32_t part_count;   /* bodies it takes */
    const char *malformed; /* why it is, or NULL */
    bool too_large;
};

static enum mrn_code refuse(struct runtime *runtime, enum mrn_code code, const char *message) {
    return runtime_fail(&runtime->context, code, message);
}

/* ---- bodies to a request ---- */

/* Of a transaction's first part. */
static uint16_t flags_known(const struct runtime *runtime) {
    return WIRE_BODY_EXTENDED | (runtime->deployment != NULL ? WIRE_BODY_SYSTEM : 0) |
           (runtime_has(runtime, FEATURE_FOLDED_BODIES) ? WIRE_BODY_FOLDED : 0) |
           (runtime_has(runtime, FEATURE_DEFERRAL) ? WIRE_BODY_DEFERRABLE : 0);
}

/* For a first part with flags beyond flags_known. Only a caller may be among them; it becomes the
 * context's. */
static __attribute__((noinline)) const char *request_caller(struct runtime *runtime,
                                                            const struct runtime_body *body,
                                                            uint16_t flags, uint32_t *at) {
    const char *caller;
    uint32_t caller_bytes;
    if (flags != WIRE_BODY_CALLER || !runtime_has(runtime, FEATURE_CALLERS))
        return "a body has unknown flags";
    uint32_t prefix_bytes = caller_read_prefix((const uint8_t *)body->bytes + *at,
                                               body->length_bytes - *at, &caller, &caller_bytes);
    if (prefix_bytes == 0)
        return "a body has an invalid caller";
    runtime_caller_begin(&runtime->context, caller, caller_bytes);
    runtime_callers_note(runtime);
    *at += prefix_bytes;
    return NULL;
}

static inline void trace_begin(struct mrn_context *context, const uint8_t *bytes) {
    memcpy(&context->trace.request, bytes, sizeof context->trace.request);
    context->trace.parent = context->trace.hops = 0;
    memset(&context->trace.state, 0, WIRE_TRACE_STATE_HEAD_BYTES);
    context->traced = true;
}

/* Returns the length of the state at this offset, or 0 if it is malformed. */
static uint32_t trace_take_state(struct mrn_context *context, const struct runtime_body *body,
                                 uint32_t at) {
    const uint8_t *state = (const uint8_t *)body->bytes + at;
    const uint32_t state_bytes = wire_trace_state_measure(state, body->length_bytes - at);
    memcpy(&context->trace.state, state, state_bytes);
    return state_bytes;
}

/* Reads header, extension, trace context and caller; *ret_at is where the payload begins. */
static const char *request_head(struct runtime *runtime, const struct runtime_body *body,
                                uint16_t known_flags, struct request *request, uint32_t *ret_at) {
    uint32_t at = sizeof request->header;
    if (body->length_bytes < at) {
        memset(&request->header, 0, sizeof request->header);
        return "a body is shorter than its header";
    }
    memcpy(&request->header, body->bytes, sizeof request->header);
    if (request->header.flags & WIRE_BODY_EXTENDED) {
        static const uint8_t none[16];
        if (body->length_bytes < at + sizeof request->extension)
            return "a body is shorter than its extension";
        memcpy(&request->extension, (const uint8_t *)body->bytes + at, sizeof request->extension);
        request->keyed = memcmp(request->extension.idempotency_key, none, sizeof none) != 0;
        at += (uint32_t)sizeof request->extension;
        if ((request->header.flags & WIRE_BODY_RETRIES_BUGS) &&
            runtime_has(runtime, FEATURE_DECISIONS)) {
            if (body->length_bytes < at + sizeof request->first_attempt_us)
                return "a body is shorter than its extension";
            memcpy(&request->first_attempt_us, (const uint8_t *)body->bytes + at,
                   sizeof request->first_attempt_us);
            at += (uint32_t)sizeof request->first_attempt_us;
            known_flags |= WIRE_BODY_RETRIES_BUGS;
        }
        if ((request->header.flags & WIRE_BODY_GUEST_KEY) &&
            runtime_has(runtime, FEATURE_DECISIONS)) {
            if (body->length_bytes < at + sizeof request->guest_key)
                return "a body is shorter than its extension";
            memcpy(request->guest_key, (const uint8_t *)body->bytes + at,
                   sizeof request->guest_key);
            at += (uint32_t)sizeof request->guest_key;
            known_flags |= WIRE_BODY_GUEST_KEY;
        }
    }
    if ((request->header.flags & WIRE_BODY_TRACE) && runtime_has(runtime, FEATURE_TRACES)) {
        if (body->length_bytes < at + sizeof(struct wire_trace))
            return "a body is shorter than its trace context";
        trace_begin(&runtime->context, (const uint8_t *)body->bytes + at);
        known_flags |= WIRE_BODY_TRACE;
        at += (uint32_t)sizeof(struct wire_trace);
        if ((request->header.flags & WIRE_BODY_TRACE_STATE) &&
            runtime_has(runtime, FEATURE_TRACE_STATE)) {
            const uint32_t state_bytes = trace_take_state(&runtime->context, body, at);
            if (state_bytes == 0)
                return "a body has an invalid trace state";
            known_flags |= WIRE_BODY_TRACE_STATE;
            at += state_bytes;
        }
    }
    if (request->header.flags & ~known_flags) {
        uint32_t end = at;
        const char *wrong =
            request_caller(runtime, body, request->header.flags & ~known_flags, &end);
        if (wrong != NULL)
            return wrong;
        at = end;
    }
    if (request->header.low_water > wire_tx_offset(body->id))
        return "the low-water mark is above the body's own offset";
    *ret_at = at;
    return NULL;
}

static const char *part_wrong(const struct request *request, const struct runtime_body *part,
                              uint32_t number, uint16_t known_flags) {
    struct wire_body_header header;
    if (part->length_bytes < sizeof header)
        return "a part is shorter than its header";
    memcpy(&header, part->bytes, sizeof header);
    if (header.parts_following + number != request->header.parts_following)
        return "parts contradict each other: parts_following";
    if (header.service != request->header.service || header.method != request->header.method)
        return "parts contradict each other: service or method";
    return header.flags & ~(known_flags & WIRE_BODY_FOLDED)
               ? "a part that is not the first is extended"
               : NULL;
}

/* Puts the parts behind the first one's payload, in the runtime's buffer. */
static const char *request_join(struct runtime *runtime, const struct runtime_body *bodies,
                                uint32_t first_at, struct request *request) {
    uint64_t length_bytes = bodies[0].length_bytes - first_at;
    unpoison(runtime->parts, runtime->context.transaction_max_bytes);
    if (length_bytes <= runtime->rules.max_transaction_bytes)
        memcpy(runtime->parts, (const uint8_t *)bodies[0].bytes + first_at, length_bytes);
    for (uint32_t i = 1; i < request->part_count; i++) {
        const char *wrong = part_wrong(request, &bodies[i], i, flags_known(runtime));
        if (wrong != NULL)
            return wrong;
        uint32_t piece = bodies[i].length_bytes - (uint32_t)sizeof request->header;
        if (length_bytes + piece <= runtime->rules.max_transaction_bytes)
            memcpy(runtime->parts + length_bytes,
                   (const uint8_t *)bodies[i].bytes + sizeof request->header, piece);
        length_bytes += piece;
    }
    request->too_large = length_bytes > runtime->rules.max_transaction_bytes;
    request->bytes = runtime->parts;
    request->length_bytes = request->too_large ? 0 : (uint32_t)length_bytes;
    return NULL;
}

/* Makes a request of the transaction that begins at bodies[0]; `count`: bodies left in the epoch.
 */
static void request_make(struct runtime *runtime, const struct runtime_body *bodies, uint32_t count,
                         uint16_t known_flags, struct request *request) {
    uint32_t at = 0;
    request->keyed = request->too_large = false;
    request->bytes = NULL;
    request->length_bytes = 0;
    request->part_count = 1;
    request->malformed = request_head(runtime, bodies, known_flags, request, &at);
    uint32_t claimed = 1 + (uint32_t)request->header.parts_following;
    while (request->part_count < claimed && request->part_count < count &&
           bodies[request->part_count].id == bodies[0].id + request->part_count &&
           wire_tx_range(bodies[request->part_count].id) == wire_tx_range(bodies[0].id))
        request->part_count++;
    if (request->malformed != NULL)
        return;
    if (request->part_count < claimed) {
        request->malformed = wire_tx_offset(bodies[0].id) + (uint64_t)claimed > WIRE_RANGE_OFFSETS
                                 ? "parts reach over the end of their range"
                                 : "the epoch ends before the parts do";
        return;
    }
    if (claimed > 1) {
        request->malformed = request_join(runtime, bodies, at, request);
        return;
    }
    request->bytes = (const uint8_t *)bodies[0].bytes + at;
    request->length_bytes = bodies[0].length_bytes - at;
    request->too_large = request->length_bytes > runtime->rules.max_transaction_bytes;
}

/* ---- a request to a code; the bytes are in context.response ---- */

const struct method_entry *runtime_method_find(const struct runtime *runtime, uint32_t service,
                                               uint32_t method) {
    uint64_t ids = (uint64_t)service << 32 | method;
    uint32_t at = (uint32_t)(ids ^ ids >> 32) & runtime->method_mask;
    for (; runtime->methods[at].handler != NULL; at = (at + 1) & runtime->method_mask)
        if (runtime->methods[at].ids == ids)
            return &runtime->methods[at];
    return NULL;
}

enum mrn_code runtime_handle(struct mrn_context *context, const void *request,
                             size_t request_bytes) {
    enum mrn_code code = context->method->handler(context, request, request_bytes);
    if (context->exhausted && code != MRN_CODE_RESOURCE_EXHAUSTED)
        code =
            runtime_fail_reason(context, REASON_HANDLER_LIMIT,
                                "the transaction writes or allocates too much, or a table is full",
                                "%u|%" PRIu64 "|%" PRIu64, context->runtime->config.undo_bytes,
                                context->arena_bytes, context->runtime->rules.state_bytes);
    if ((uint32_t)code >= MRN_CODE_COUNT && ((uint32_t)code != WIRE_CODE_BEGUN || !context->waits))
        code = mrn_fail(context, MRN_CODE_INTERNAL, "the handler returned no known code");
    return code;
}

/* Internal methods, and those of maroon.v1.Tasks that change something, are not for clients. */
static bool door_open(const struct method_entry *method, uint16_t flags) {
    const struct schema_method *schema = method->schema;
    bool system = method->application->code == CATALOGUE_SYSTEM_CODE;
    return (flags & WIRE_BODY_SYSTEM) || (!schema->internal && (!system || schema->reads));
}

static inline void transaction_begin(struct execution *execution, const struct method_entry *method,
                                     uint64_t id) {
    struct runtime *runtime = execution->runtime;
    runtime_state_transaction_begin(&runtime->state);
    runtime_context_begin(&runtime->context, method, id, execution->epoch->logical_time_us,
                          execution->seed);
}

/* For a method that no application has. */
__attribute__((noinline, cold)) static enum mrn_code
execute_unlisted(struct execution *execution, uint64_t id, const struct request *request) {
    struct runtime *runtime = execution->runtime;
    const struct method_entry *method =
        runtime_import_method(runtime, request->header.service, request->header.method);
    if (method == NULL)
        return refuse(runtime, MRN_CODE_UNIMPLEMENTED, REFUSAL_NO_METHOD);
    if (!(request->header.flags & WIRE_BODY_SYSTEM))
        return refuse(runtime, MRN_CODE_PERMISSION_DENIED, REFUSAL_INTERNAL_METHOD);
    transaction_begin(execution, method, id);
    enum mrn_code code = runtime_handle(&runtime->context, request->bytes, request->length_bytes);
    runtime_transaction_end(runtime, code);
    return code;
}

static bool may_be_forgotten(const struct runtime *runtime, const struct method_entry *method,
                             const struct request *request) {
    return (request->header.flags & WIRE_BODY_RETRIES_BUGS) && request->first_attempt_us != 0 &&
           !runtime_key_horizon_covers(runtime, method != NULL ? method->schema : NULL,
                                       request->first_attempt_us);
}

/* Gateways must report all of these as unsettled (FAILURE_BUG and FAILURE_LIMIT). A value that exceeds its
 * bound is a refusal of the request. */
static bool is_retried_bug(const struct mrn_context *context, const struct request *request,
                           enum mrn_code code) {
    if (!(request->header.flags & WIRE_BODY_RETRIES_BUGS) || code == MRN_CODE_OK ||
        (uint32_t)code == WIRE_CODE_BEGUN)
        return false;
    const uint8_t *message = context->response + sizeof(uint32_t);
    const enum reason_mark_kind mark = reason_mark_of(message, context->response_bytes).kind;
    return (mark == REASON_DETAIL && code != MRN_CODE_INVALID_ARGUMENT) || mark == REASON_HIDDEN ||
           (code == MRN_CODE_RESOURCE_EXHAUSTED &&
            reason_number(message, context->response_bytes) != 0);
}

static enum mrn_code execute_checked(struct execution *execution, uint64_t id,
                                     struct request *request) {
    struct runtime *runtime = execution->runtime;
    const struct method_entry *method =
        runtime_method_find(runtime, request->header.service, request->header.method);
    struct key_marker marker = {0};
    if (request->keyed)
        marker = runtime_key_marker(runtime, method, request->header.flags, &request->extension,
                                    request->guest_key);
    if (request->keyed && runtime->context.caller_bytes > 0)
        runtime_callers_scope_key(runtime, method, &request->extension);
    if (method != NULL && runtime_has_rules(method) &&
        !runtime_rules_admit(&runtime->context, method) &&
        !(MUTANT(rule_after_key) && request->keyed &&
          runtime_key_is_known(runtime, request->extension.idempotency_key))) {
        runtime_observe_request(runtime, method, id, request->bytes, request->length_bytes, false);
        return runtime_rules_refuse(&runtime->context, method);
    }
    const struct schema_field *key = runtime_partition_key(method);
    if (runtime_is_foreign(runtime, key, request->bytes, request->length_bytes) &&
        !(MUTANT(partition_after_key) && request->keyed &&
          runtime_key_is_known(runtime, request->extension.idempotency_key))) {
        runtime_observe_request(runtime, method, id, request->bytes, request->length_bytes, false);
        return runtime_refuse_foreign(&runtime->context, key, request->bytes,
                                      request->length_bytes);
    }
    enum mrn_code code;
    if (request->keyed &&
        runtime_idempotency_answer(runtime, &request->extension, &marker,
                                   may_be_forgotten(runtime, method, request), &code)) {
        runtime_observe_request(runtime, method, id, request->bytes, request->length_bytes, false);
        return code;
    }
    if (method == NULL)
        return execute_unlisted(execution, id, request);
    bool tasks = method->schema != NULL && runtime->deployment != NULL;
    if (tasks && !door_open(method, request->header.flags))
        return refuse(runtime, MRN_CODE_PERMISSION_DENIED, REFUSAL_INTERNAL_METHOD);
    if (request->keyed && runtime->observer != NULL && runtime->observer->keyed != NULL)
        runtime->observer->keyed(runtime->observer->user, id, request->extension.idempotency_key);
    transaction_begin(execution, method, id);
    if (tasks && method->schema->durable)
        tasks_step_begin(runtime, id, method, request->bytes, request->length_bytes,
                         request->keyed ? &request->extension : NULL, &marker);
    if (!tasks || method->schema->queue == NULL || !tasks_enqueue(&runtime->context, &code))
        code = runtime_handle(&runtime->context, request->bytes, request->length_bytes);
    if (code == MRN_CODE_OK && tasks && method->schema->durable)
        code = tasks_step_finish(&runtime->context);
    bool stores = request->keyed && !is_retried_bug(&runtime->context, request, code) &&
                  runtime_idempotency_admit(runtime, &code);
    runtime_transaction_end(runtime, code);
    if (stores) {
        runtime_idempotency_store(runtime, &request->extension, code);
        runtime_key_marker_store(runtime, method->schema, &marker);
    }
    return code;
}

static enum mrn_code execute_request(struct execution *execution, uint64_t id,
                                     struct request *request) {
    struct runtime *runtime = execution->runtime;
    if (request->malformed != NULL) {
        runtime->counters.malformed++;
        return refuse(runtime, MRN_CODE_INVALID_ARGUMENT, request->malformed);
    }
    if (request->too_large)
        return runtime_fail_reason(&runtime->context, REASON_REQUEST_LIMIT,
                                   "the transaction is too large", "%" PRIu64,
                                   runtime->rules.max_transaction_bytes);
    return execute_checked(execution, id, request);
}

/* ---- a code to a result ---- */

/* What the transactions of one range in one epoch have in common. */
struct interval {
    uint64_t range_offset;
    struct range_record *range;
    struct runtime_result result; /* of the last one */
};

/* `method_key`: 0 for what is no call, which is "rejected" where states are named. */
static inline __attribute__((always_inline)) void finish(struct execution *execution,
                                                         struct interval *interval, uint64_t id,
                                                         uint32_t method_key, enum mrn_code code,
                                                         bool has_caller) {
    struct runtime *runtime = execution->runtime;
    struct runtime_result *result = &interval->result;
    struct mrn_context *context = &runtime->context;
    uint32_t value = (uint32_t)code;
    memcpy(context->response, &value, sizeof value);
    runtime_digests_add(&runtime->digests, &runtime->digest_key, id, context->response,
                        (uint32_t)sizeof value + context->response_bytes,
                        &execution->progress.digest);
    result->id = id;
    result->code = value;
    result->method_key = method_key;
    result->length_bytes = context->response_bytes;
    result->bytes = context->response + sizeof value;
    const struct result_record record = {.offset = wire_tx_offset(id),
                                         .code = value,
                                         .epoch_seq = result->epoch_seq,
                                         .logical_time_us = result->logical_time_us,
                                         .length_bytes = result->length_bytes,
                                         .method_key = method_key};
    if (has_caller) {
        runtime_results_keep_as(runtime, interval->range_offset, interval->range, record,
                                runtime_caller_hash(runtime), result->bytes);
        runtime_caller_end(context);
        result->has_caller = true;
    } else {
        runtime_results_keep(runtime, interval->range_offset, interval->range, record,
                             result->bytes);
    }
    execution->progress.transaction_count++;
    runtime->counters.by_code[value < MRN_CODE_COUNT ? value : MRN_CODE_OK]++;
    if (execution->callback != NULL)
        execution->callback(execution->user, result);
    if (has_caller)
        result->has_caller = false;
}

static inline void keep_expiry_up(struct execution *execution) {
    if (__builtin_expect(!execution->progress.has_expiry_backlog, 1))
        return;
    const enum crash_activity activity = crash_site.activity;
    crash_site.activity = CRASH_UPKEEP;
    tasks_expire_added(execution);
    crash_site.activity = activity;
    report_time_start(execution->runtime); /* no method is charged for it */
}

/* Takes the request's low-water mark, and decides whether it is deferred. Once one transaction is, all later ones are, so that they
 * keep their order. A mark at the request's own offset shows that the client knows, and has started again. */
static bool is_deferred(struct runtime *runtime, const struct interval *interval, uint64_t id,
                        const struct request *request) {
    struct range_record *range = interval->range;
    if (request->malformed == NULL) {
        range->is_exact |= (request->header.flags & WIRE_BODY_DEFERRABLE) != 0;
        range->is_deferring &= request->header.low_water != wire_tx_offset(id);
        if (request->header.low_water > range->low_water)
            runtime_results_low_water(runtime, interval->range_offset, request->header.low_water);
    }
    if (range->is_exact && !range->is_deferring)
        range->is_deferring = !runtime_results_make_room(runtime, interval->range_offset);
    return range->is_deferring;
}

/* A transaction without a method only reports its mark, or fills a gap in the range. It is no failed call. */
static bool is_filler(const struct request *request) {
    const struct wire_body_header *header = &request->header;
    return request->malformed == NULL && header->service == 0 && header->method == 0 &&
           (header->flags & WIRE_BODY_DEFERRABLE);
}

/* The transaction that begins at bodies[0]; `count`: bodies left in the epoch. Returns the number of its
 * bodies; 0: the system refused memory. */
static uint32_t execute_any(struct execution *execution, struct interval *interval,
                            const struct runtime_body *bodies, uint32_t count) {
    struct runtime *runtime = execution->runtime;
    struct request request;
    if (count > BODIES_AHEAD)
        cache_fetch(bodies[BODIES_AHEAD].bytes, bodies[BODIES_AHEAD].length_bytes);
    if (count > 1)
        runtime_lookahead_prefetch_key(runtime, &bodies[1]);
    const uint32_t at = (uint32_t)(bodies - execution->epoch->bodies);
    if (execution->progress.keys_read_count <= at && count > 1)
        execution->progress.keys_read_count =
            at + runtime_lookahead_read_keys(runtime, bodies, count);
    request_make(runtime, bodies, count, flags_known(runtime), &request);
    crash_note_method(CRASH_TRANSACTION, request.header.service, request.header.method);
    const bool defers = is_deferred(runtime, interval, bodies->id, &request);
    const bool is_call = !defers && !is_filler(&request);
    runtime->context.response_bytes = 0;
    enum mrn_code code = is_call ? execute_request(execution, bodies->id, &request) : MRN_CODE_OK;
    runtime->context.traced = false;
    if (runtime->state.failed) {
        runtime_caller_end(&runtime->context);
        return 0;
    }
    struct method_stats *stats =
        is_call ? report_stats(runtime, 0, request.header.service, request.header.method) : NULL;
    report_count(stats, code);
    if (defers)
        runtime_caller_end(&runtime->context);
    else
        finish(execution, interval, bodies->id,
               request.malformed ? 0
                                 : wire_method_key(request.header.service, request.header.method),
               code, runtime->context.caller_bytes > 0);
    report_time(runtime, stats, 1);
    if (request.bytes == runtime->parts)
        poison_arena(runtime->parts, 0, request.length_bytes);
    interval->range->executed += request.part_count;
    keep_expiry_up(execution);
    return request.part_count;
}

/* Of the method, if bodies with this header pass all checks of execute_any but those of their length,
 * low-water mark, room and partition, and call it at once. Else NULL. */
static const struct method_entry *plain_method(const struct runtime *runtime,
                                               const struct wire_body_header *header) {
    if (header->parts_following != 0 ||
        header->flags & ~(WIRE_BODY_FOLDED | WIRE_BODY_DEFERRABLE) ||
        header->flags & ~flags_known(runtime))
        return NULL;
    const struct method_entry *method =
        runtime_method_find(runtime, header->service, header->method);
    if (method == NULL || method->schema == NULL || runtime->deployment == NULL)
        return method;
    if (runtime_has_rules(method) && !runtime_rules_admit(&runtime->context, method))
        return NULL;
    return door_open(method, header->flags) && !method->schema->durable ? method : NULL;
}

/* As execute_any, in short for those with which the bodies begin that are plain calls of one method.
 * Returns their number, also when the system refused memory. */
static uint32_t execute_plain(struct execution *execution, struct interval *interval,
                              const struct runtime_body *bodies, uint32_t count) {
    struct runtime *runtime = execution->runtime;
    struct wire_body_header first, header;
    if (bodies->length_bytes < sizeof first)
        return 0;
    memcpy(&first, bodies->bytes, sizeof first);
    const bool is_exact = interval->range->is_exact;
    if (is_exact ? interval->range->is_deferring : first.flags & WIRE_BODY_DEFERRABLE)
        return 0;
    crash_note_method(CRASH_TRANSACTION, first.service, first.method);
    const struct method_entry *method = plain_method(runtime, &first);
    const uint32_t method_key = wire_method_key(first.service, first.method);
    struct method_stats *stats =
        method != NULL ? report_stats(runtime, 0, first.service, first.method) : NULL;
    /* Built-in methods are too short to be timed one by one. */
    struct method_stats *timed = method != NULL && method->schema != NULL ? stats : NULL;
    const struct schema_field *key = runtime_partition_key(method);
    const struct runtime_body *body = bodies, *end = bodies + count;
    for (uint64_t id = body->id; method != NULL && body < end && !runtime->pause; body++, id++) {
        uint64_t length_bytes = (uint64_t)body->length_bytes - sizeof header;
        if (body->id != id || length_bytes > runtime->rules.max_transaction_bytes)
            break;
        memcpy(&header, body->bytes, sizeof header);
        if (memcmp(&header, &first, offsetof(struct wire_body_header, low_water)) != 0 ||
            header.low_water > wire_tx_offset(id))
            break;
        const uint8_t *request = (const uint8_t *)body->bytes + sizeof header;
        if (runtime_is_foreign(runtime, key, request, length_bytes) &&
            !(MUTANT(partition_unchecked_in_batch) && body > bodies))
            break;
        if (end - body > BODIES_AHEAD)
            cache_fetch(body[BODIES_AHEAD].bytes, body[BODIES_AHEAD].length_bytes);
        if (header.low_water > interval->range->low_water)
            runtime_results_low_water(runtime, interval->range_offset, header.low_water);
        if (is_exact && !runtime_results_have_room(runtime, interval->range))
            break;
        transaction_begin(execution, method, id);
        enum mrn_code code = runtime_handle(&runtime->context, request, length_bytes);
        runtime_transaction_end(runtime, code);
        if (runtime->state.failed)
            break;
        report_count(stats, code);
        finish(execution, interval, id, method_key, code, false);
        report_time(runtime, timed, 1);
        interval->range->executed++;
        keep_expiry_up(execution);
    }
    if (timed == NULL && body > bodies)
        report_time(runtime, stats, (uint32_t)(body - bodies));
    return (uint32_t)(body - bodies);
}

/* Returns how many of the `count` bodies from `next` on should run before it is called again. */
static uint32_t look_ahead(struct execution *execution, const struct runtime_body *next,
                           uint32_t count) {
    if (execution->runtime->lookahead.rule_count == 0)
        return count;
    const uint32_t at = (uint32_t)(next - execution->epoch->bodies);
    uint32_t *end = &execution->progress.prefetched_count;
    if (*end <= at)
        *end = at + runtime_lookahead_prefetch(execution->runtime, next, count);
    return *end - at;
}

/* Executes the bodies of one range from bodies[0] on, until a pause is wanted. Returns their number, or
 * MISMATCH, or NO_MEMORY: other nodes had the memory, and give another answer. */
static int64_t execute_interval(struct execution *execution, const struct runtime_body *bodies,
                                uint32_t count) {
    struct runtime *runtime = execution->runtime;
    uint64_t range = wire_tx_range(bodies[0].id);
    struct interval interval = {.range_offset = runtime_range_place(runtime, range)};
    if (interval.range_offset == 0)
        return MRN_ERR_MISMATCH;
    interval.range =
        runtime_state_change(&runtime->state, interval.range_offset, sizeof *interval.range);
    interval.result = (struct runtime_result){.owner = interval.range->owner,
                                              .epoch_seq = execution->epoch->seq,
                                              .logical_time_us = execution->epoch->logical_time_us};
    if (runtime->deployment != NULL)
        tasks_offers_hear(runtime, range, interval.range->owner);
    uint32_t done = 0;
    runtime->digests.count = 0; /* an error may have left some */
    while (done < count && wire_tx_range(bodies[done].id) == range && !runtime->pause) {
        uint32_t offset = wire_tx_offset(bodies[done].id), left = count - done;
        if (offset != interval.range->executed)
            return MRN_ERR_MISMATCH;
        uint32_t ready = look_ahead(execution, &bodies[done], left);
        uint32_t of_range =
            ready < WIRE_RANGE_OFFSETS - offset ? ready : WIRE_RANGE_OFFSETS - offset;
        uint32_t took = execute_plain(execution, &interval, &bodies[done], of_range);
        if (took == 0 && !runtime->state.failed)
            took = execute_any(execution, &interval, &bodies[done], left);
        if (runtime->state.failed)
            return MRN_ERR_NO_MEMORY;
        crash_site.activity = CRASH_UPKEEP;
        done += took;
    }
    runtime_digests_finish(&runtime->digests, &runtime->digest_key, &execution->progress.digest);
    return done;
}

/* What became of it is part of the results. */
static int execute_order(struct execution *execution) {
    struct runtime_order_outcome outcome;
    crash_site.activity = CRASH_COMMAND;
    int error = runtime_order(execution->runtime, execution->epoch, &outcome);
    crash_site.activity = CRASH_UPKEEP;
    if (error == 0)
        execution->progress.digest = wire_digest_add(
            execution->progress.digest, wire_hash_body(&execution->runtime->digest_key,
                                                       outcome.nonce, &outcome, sizeof outcome));
    return error;
}

static int execute_controls(struct execution *execution) {
    const struct runtime_epoch *epoch = execution->epoch;
    const bool may_change =
        epoch->control_count > 0 && !runtime_order_only_uploads(execution->runtime, epoch);
    for (uint32_t i = 0; i < epoch->control_count; i++) {
        struct wire_control control;
        memcpy(&control, &epoch->controls[i], sizeof control);
        int error = control.kind == WIRE_CONTROL_ORDER ? execute_order(execution)
                    : control.kind == WIRE_CONTROL_MEMBERS
                        ? runtime_members_store(execution->runtime, epoch->members)
                        : runtime_range_control(execution->runtime, &control);
        if (error != 0)
            return error;
    }
    const int changed = runtime_deployment_work(execution->runtime, epoch);
    if (changed < 0)
        return changed;
    const struct runtime_observer *observer = execution->runtime->observer;
    if ((may_change || changed) && observer != NULL && observer->controlled != NULL)
        observer->controlled(observer->user);
    return 0;
}

/* 1: paused, there are more. */
static int execute_bodies(struct execution *execution) {
    const struct runtime_epoch *epoch = execution->epoch;
    uint32_t *done = &execution->progress.body_count;
    report_time_start(
        execution->runtime); /* no method is charged for the upkeep in tasks_run_due */
    while (*done < epoch->body_count) {
        if (execution->runtime->pause)
            return 1;
        int64_t took =
            execute_interval(execution, &epoch->bodies[*done], epoch->body_count - *done);
        if (took < 0)
            return (int)took;
        *done += (uint32_t)took;
    }
    return 0;
}

/* result_hash = BLAKE2b(previous, epoch hash, sum of the results' digests, their number). */
void runtime_chain(struct runtime *runtime) {
    if (!runtime->chain.due)
        return;
    struct region_header *header = region_change(runtime);
    struct {
        struct wire_hash previous, epoch;
        uint64_t digest_low, digest_high, count;
    } link = {header->result_hash, header->epoch_hash, runtime->chain.digest.low,
              runtime->chain.digest.high, runtime->chain.count};
    header->result_hash = wire_hash_blake2b(&link, sizeof link);
    runtime->chain.due = false;
}

static void executed(const struct execution *execution) {
    struct runtime *runtime = execution->runtime;
    struct region_header *header = region_change(runtime);
    header->epoch_hash = execution->epoch->hash;
    header->exec_seq = execution->epoch->seq;
    header->term = execution->epoch->term;
    runtime->chain.digest = execution->progress.digest;
    runtime->chain.count = execution->progress.transaction_count;
    runtime->chain.due = true;
    runtime->counters.transactions += execution->progress.transaction_count;
}

/* AGAIN: it cannot begin yet, and nothing was changed. */
static int epoch_begin(struct execution *execution) {
    struct runtime *runtime = execution->runtime;
    const struct runtime_epoch *epoch = execution->epoch;
    const struct region_header *header = region(runtime);
    if (epoch->seq != header->exec_seq + 1 || epoch->term < header->term ||
        (epoch->logical_time_us <= header->logical_time_us &&
         !runtime_order_rewinds(runtime, epoch)))
        return MRN_ERR_MISMATCH;
    int error = runtime_order_check(runtime, epoch);
    if (error != 0)
        return error;
    runtime_chain(runtime);
    runtime_key_sealing_begin(runtime, epoch->logical_time_us);
    tasks_epoch_begin(runtime, epoch);
    region_change(runtime)->logical_time_us = epoch->logical_time_us;
    const uint64_t key_time_us = tasks_key_time_us(runtime);
    runtime_keys_expire(runtime, key_time_us);
    runtime_key_store_expire(runtime, key_time_us);
    return 0;
}

static int epoch_resume(struct execution *execution) {
    struct runtime *runtime = execution->runtime;
    if (memcmp(&runtime->paused_hash, &execution->epoch->hash, sizeof runtime->paused_hash) != 0)
        return MRN_ERR_MISMATCH;
    execution->progress = runtime->progress;
    runtime->paused = false;
    return 0;
}

/* Durable calls have their turns before the transactions and behind them. 1: paused, there is more. */
static int execute_phases(struct execution *execution) {
    struct execute_progress *progress = &execution->progress;
    struct runtime *runtime = execution->runtime;
    int error = 0;
    (void)runtime_deployment_ready(runtime); /* it may be another version since the epoch began */
    report_time_start(runtime);
    if (progress->phase == EXECUTE_DUE) {
        error = runtime->deployment != NULL ? tasks_run_due(execution) : 0;
        if (error != 0)
            return error;
        progress->phase = EXECUTE_BODIES;
    }
    if (progress->phase == EXECUTE_BODIES) {
        error = execute_bodies(execution);
        if (error != 0 || runtime->deployment == NULL)
            return error;
        progress->phase = EXECUTE_WOKEN;
        progress->step_count = 0;
        progress->spent = 0;
    }
    return tasks_run_woken(execution);
}

/* All that comes after the last transaction. */
static int epoch_end(struct execution *execution) {
    struct runtime *runtime = execution->runtime;
    keep_expiry_up(execution); /* for the rows that durable calls have added */
    if (runtime->deployment != NULL)
        tasks_offers_serve(runtime);
    if (runtime->deployment != NULL && !runtime->deployment->settled)
        runtime_deployment_move(runtime,
                                execution->epoch->body_count > 0 ? ROWS_MOVED : ROWS_MOVED_IDLE);
    const struct row_blobs_head *blobs = runtime_row_blobs_head(&runtime->state);
    if ((blobs->garbage.id | blobs->written_chunks) != 0)
        runtime_row_blobs_collect(&runtime->rows.blobs, execution->epoch->body_count > 0
                                                            ? CHUNKS_FREED
                                                            : CHUNKS_FREED_IDLE);
    runtime_key_sealing_step(runtime);
    if (runtime->state.failed)
        return MRN_ERR_NO_MEMORY;
    runtime_growth_trim(runtime);
    executed(execution);
    if (WATCH_ACTIVE(runtime->rows.change_ring))
        change_ring_end_epoch(runtime->rows.change_ring, runtime, execution->epoch);
    return 0;
}

void runtime_pause(struct runtime *runtime) {
    runtime->pause = true;
}

static int execute_epoch(struct runtime *runtime, const struct runtime_epoch *epoch,
                         runtime_result_callback callback, void *user) {
    struct execution execution = {
        .runtime = runtime, .epoch = epoch, .callback = callback, .user = user};
    if (runtime->stopped)
        return MRN_ERR_CLOSED;
    memcpy(&execution.seed, epoch->hash.bytes, sizeof execution.seed);
    runtime->pause = false;
    bool begins = !runtime->paused;
    int error = begins ? epoch_begin(&execution) : epoch_resume(&execution);
    if (error == MRN_ERR_AGAIN)
        return error;
    if (error == 0 && begins)
        error = execute_controls(&execution);
    if (error == 0 && begins && runtime->deployment != NULL &&
        runtime->deployment->expiring_count > 0)
        error = tasks_expire(&execution);
    if (error == 0)
        error = execute_phases(&execution);
    if (error > 0) {
        runtime->paused = true;
        runtime->paused_hash = epoch->hash;
        runtime->progress = execution.progress;
        return error;
    }
    if (error == 0)
        error = epoch_end(&execution);
    runtime->stopped = error != 0;
    return error == MRN_ERR_NO_MEMORY && runtime_sealed_keys_error(runtime) != 0 ? MRN_ERR_IO
                                                                                 : error;
}

int runtime_execute_epoch(struct runtime *runtime, const struct runtime_epoch *epoch,
                          runtime_result_callback callback, void *user) {
    crash_note_epoch(runtime, epoch);
    const int result = execute_epoch(runtime, epoch, callback, user);
    crash_site.epoch = NULL;
    return result;
}
