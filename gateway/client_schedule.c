/* Decides which waiting call gets the next id, and when.
 *
 * g->waiting holds all such calls in their order of arrival. Programs that link the library may depend on that order, so only
 * gateway_schedule_fairly changes it. Even then, calls enter the fair queue only once one of them has had to wait. Those that have
 * entered it form the front of g->waiting. */
#include "gateway/client_internal.h"

#include <sodium.h>
#include <string.h>

#include <maroon/error.h>

#define BATCH_FROM_CALLS 4
#define BATCH_FULL_CALLS 128
#define BATCH_WAIT_US 2000
/* In the fair queue, each body of a call costs this much beside its method, since it takes a place in the window. */
#define BODY_COST_NS 10000
/* The nodes keep 64 MiB of results for all clients. Beyond that they defer calls, which then have to be sent again. */
#define RESPONSES_MAX_BYTES (8 << 20)
#define RESPONSE_UNKNOWN_BYTES (RESPONSES_MAX_BYTES / 16)

static_assert(sizeof((struct mrn_gateway *)0)->caller_secret == crypto_shorthash_KEYBYTES, "a key");

void gateway_schedule_open(struct mrn_gateway *g) {
    fair_queue_init(&g->queue);
    randombytes_buf(g->caller_secret, sizeof g->caller_secret);
    g->waiting_error = MRN_ERR_UNAVAILABLE;
}

void gateway_schedule_fairly(struct mrn_gateway *g) {
    atomic_store(&g->fair, true);
}

uint64_t gateway_work_us(const struct mrn_gateway *g) {
    return g->pacer.work_ns / 1000;
}

uint64_t gateway_deferred_count(const struct mrn_gateway *g) {
    return g->deferred_count;
}

static struct pacer_method *method_of(struct mrn_gateway *g, const struct call *call) {
    return pacer_method(&g->pacer, wire_method_key(call->service, call->method));
}

/* ---- the queue ---- */

static struct call *remove_waiting(struct mrn_gateway *g, struct call *call) {
    if (call->item.flow)
        fair_queue_remove(&call->item);
    return gateway_list_remove(&g->waiting, call);
}

void gateway_schedule_fail(struct mrn_gateway *g, struct call *call, int error) {
    gateway_call_fail(g, remove_waiting(g, call), error);
    gateway_call_free(call);
}

/* All anonymous clients are one caller. */
static uint64_t caller_hash(const struct mrn_gateway *g, const struct call *call) {
    uint64_t hash = 0;
    if (call->caller) {
        const char *id = caller_id(call->caller->bytes, call->caller->length_bytes);
        crypto_shorthash((uint8_t *)&hash, (const uint8_t *)id, strlen(id), g->caller_secret);
    }
    return hash;
}

static bool enter_queue(struct mrn_gateway *g, struct call *call) {
    if (call->system) {
        fair_queue_add_urgent(&g->queue, &call->item);
        return true;
    }
    call->item.cost_ns = &method_of(g, call)->cost_ns;
    call->item.extra_ns = BODY_COST_NS * (1 + call->length_bytes / WIRE_BODY_SENT_BYTES);
    return fair_queue_add(&g->queue, &call->item, caller_hash(g, call),
                          wire_method_key(call->service, call->method));
}

static void queue_arrivals(struct mrn_gateway *g) {
    struct call *first = NULL;
    for (struct call *call = g->waiting.last; call && !call->item.flow; call = call->previous)
        first = call;
    for (struct call *call = first, *next; call; call = next) {
        next = call->next;
        if (!enter_queue(g, call))
            gateway_schedule_fail(g, call, MRN_ERR_NO_MEMORY);
    }
}

static struct call *next_call(struct mrn_gateway *g) {
    if (!g->waiting.first || !g->waiting.first->item.flow)
        return g->waiting.first;
    return (struct call *)((char *)fair_queue_next(&g->queue) - offsetof(struct call, item));
}

/* ---- flow control for responses ---- */

/* Only connections use it. maroon-gateway may fill its whole window. */
static uint32_t expected_response_bytes(struct mrn_gateway *g, const struct call *call) {
    if (!g->is_connection)
        return 0;
    const uint32_t estimate_bytes = method_of(g, call)->response_bytes;
    return estimate_bytes ? estimate_bytes : RESPONSE_UNKNOWN_BYTES;
}

/* Responses that have arrived count too, as long as an older one is missing: they push it out. */
static bool has_room_for_response(const struct mrn_gateway *g, uint32_t response_bytes) {
    const struct call *oldest = g->outstanding.first;
    return !oldest || g->responses_bytes - oldest->responses_before_bytes + response_bytes <=
                          RESPONSES_MAX_BYTES;
}

/* The estimate rises at once, and falls slowly. A failure says nothing about a response. */
static void measure_response(struct mrn_gateway *g, const struct call *call,
                             const struct gateway_core_done *done) {
    const bool has_succeeded = done->code == MRN_CODE_OK || done->code == WIRE_CODE_BEGUN;
    if (!has_succeeded || !done->epoch_seq)
        return;
    uint32_t *estimate_bytes = &method_of(g, call)->response_bytes;
    *estimate_bytes -= *estimate_bytes / 64;
    if (done->length_bytes >= *estimate_bytes)
        *estimate_bytes = done->length_bytes + 1;
}

/* ---- sending ---- */

static int submit_to_core(struct mrn_gateway *g, struct call *call) {
    if (g->search.may_move)
        return MRN_ERR_UNAVAILABLE;
    if (call->system)
        return gateway_core_submit_system(g->core, g->now_us, call->service, call->method,
                                          call->bytes, call->length_bytes, call, &call->id);
    if (g->pacer.draining)
        return MRN_ERR_FULL;
    /* The cluster may take longer requests than the settings say. */
    if (call->length_bytes > g->config.transaction_max_bytes && !atomic_load(&g->told))
        return MRN_ERR_UNAVAILABLE;

    const void *trace = call->traced ? call->bytes + call->length_bytes : NULL;
    return gateway_core_submit_traced(g->core, g->now_us, call->caller, trace,
                                      call->key_options.flags ? &call->key_options : NULL,
                                      call->service, call->method, call->bytes, call->length_bytes,
                                      call->has_key ? call->key : NULL, call->hash, call,
                                      &call->id);
}

/* Calls of the system are measured, but don't count as work: they could keep all others waiting. */
static void pace(struct mrn_gateway *g, struct call *call) {
    call->paced = method_of(g, call);
    call->submitted_us = g->now_us;
    if (call->item.flow)
        fair_queue_charge(&call->item);
    if (!call->system)
        pacer_add(&g->pacer, call->paced);
}

/* Returns false if the call has to wait. */
static bool submit_call(struct mrn_gateway *g, struct call *call, bool fair) {
    struct gateway_core_done refused;
    if (call->cluster && call->cluster != mrn_gateway_cluster(g)) {
        gateway_schedule_fail(g, call, MRN_ERR_UNAVAILABLE);
        return true;
    }
    if (gateway_core_refuse(g->core, call->length_bytes + caller_prefix_bytes(call->caller),
                            call->has_key, &refused)) {
        refused.id = MRN_GATEWAY_ID_NONE;
        refused.user = call;
        gateway_list_push(&g->outstanding, remove_waiting(g, call));
        gateway_calls_done(g, &refused);
        return true;
    }
    const uint32_t response_bytes = expected_response_bytes(g, call);
    int error = g->waiting_error =
        has_room_for_response(g, response_bytes) ? submit_to_core(g, call) : MRN_ERR_FULL;
    if (error == MRN_ERR_FULL || error == MRN_ERR_UNAVAILABLE)
        return false;
    if (g->waiting.count == 1)
        gateway_shed_drained(&g->shed);
    if (error) {
        gateway_schedule_fail(g, call, error);
        return true;
    }
    if (fair)
        pace(g, call);
    call->responses_before_bytes = g->responses_bytes;
    g->responses_bytes += response_bytes;
    call->id = MRN_GATEWAY_ID_NONE; /* until it is sent */
    gateway_list_push(&g->outstanding, remove_waiting(g, call));
    return true;
}

static void submit_waiting(struct mrn_gateway *g) {
    bool fair = atomic_load_explicit(&g->fair, memory_order_relaxed);
    if (g->waiting.first && g->waiting.first->item.flow)
        queue_arrivals(g);
    for (struct call *call; (call = next_call(g)) != NULL;) {
        if (submit_call(g, call, fair))
            continue;
        if (!fair || call->item.flow)
            return;
        queue_arrivals(g);
    }
}

/* Calls of the system stay: they end the work of others. Any call may have to wait for the pacer to open, which is no backlog. */
static void shed_late(struct mrn_gateway *g) {
    g->shed.after_us = atomic_load_explicit(&g->shed_after_us, memory_order_relaxed);
    if (!g->shed.after_us)
        return;
    int error = g->waiting_error == MRN_ERR_UNAVAILABLE ? MRN_ERR_UNAVAILABLE : MRN_ERR_FULL;
    for (struct call *call = g->waiting.first, *next; call; call = next) {
        next = call->next;
        uint64_t due_us = call->queued_us + (g->pacer.draining ? PACER_WORK_US : 0);
        if (call->system)
            continue;
        if (due_us > g->now_us || !gateway_shed_is_late(&g->shed, g->now_us - due_us))
            return;
        gateway_schedule_fail(g, call, error);
    }
}

/* Each batch costs the nodes an epoch and a sync. As in Nagle's algorithm, new calls therefore wait until they are as many as
 * those in flight. */
static bool is_collecting(const struct mrn_gateway *g) {
    return g->waiting.first && g->waiting.count < g->outstanding.count &&
           g->outstanding.count >= BATCH_FROM_CALLS && g->waiting.count < BATCH_FULL_CALLS &&
           g->now_us < g->waiting.first->queued_us + BATCH_WAIT_US;
}

void gateway_schedule_run(struct mrn_gateway *g, bool batches) {
    pacer_end_burst(&g->pacer, g->now_us);
    if (batches && is_collecting(g))
        return;
    submit_waiting(g);
    shed_late(g);
}

/* ---- results ---- */

void gateway_schedule_committed(struct mrn_gateway *g, const struct call *call) {
    if (call->paced)
        pacer_committed(&g->pacer, g->now_us - call->submitted_us);
}

void gateway_schedule_done(struct mrn_gateway *g, const struct call *call,
                           const struct gateway_core_done *done) {
    if (g->is_connection)
        measure_response(g, call, done);
    if (!call->paced)
        return;
    if (!call->system)
        pacer_remove(&g->pacer, call->paced);
    if (done->epoch_seq)
        pacer_result(&g->pacer, call->paced, done->epoch_seq, done->latency_us);
}
