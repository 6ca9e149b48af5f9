/* Calls that change nothing, from submission to answer: gateway_reads between programs and nodes. */
#include "gateway/client_internal.h"

#include <stdlib.h>
#include <string.h>

#include <maroon/error.h>

#define SHOW_REPEAT_US 50000
#define READER_REPEAT_US 1000

/* ---- what the core of reads wants ---- */

static void send(void *context, uint8_t node, enum wire_kind kind, uint8_t flags,
                 const void *payload, uint32_t payload_bytes, const void *tail,
                 uint32_t tail_bytes) {
    struct mrn_gateway *g = context;
    outbox_frame(&g->port.outbox, g->peers[node], g->now_us, kind, flags, payload, payload_bytes,
                 tail, tail_bytes);
}

static uint8_t *room(void *context, struct gateway_read *read, uint32_t length_bytes) {
    struct mrn_gateway *g = context;
    if (read->tracked)
        return gateway_watches_room(&g->watches, read, length_bytes);
    struct call *call = read->user;
    gateway_call_release(call, call->answer_memory);
    call->answer_memory = NULL;
    if (length_bytes <= gateway_limits_result_bytes())
        call->answer_memory = gateway_call_alloc(call, length_bytes);
    return call->answer_memory;
}

/* A client's lookup lacks `waitsFor` without this read, so it outlasts a brief stall of the nodes. */
static bool is_task_show(const struct gateway_read *read) {
    return read->service == wire_name_id(TASK_SERVICE, sizeof TASK_SERVICE - 1) &&
           read->method == wire_name_id(TASK_SHOW, sizeof TASK_SHOW - 1);
}

static void done(void *context, struct gateway_read *read, const struct gateway_reads_done *d) {
    struct mrn_gateway *g = context;
    if (read->tracked) {
        gateway_watches_done(&g->watches, g->now_us, read, d);
        return;
    }
    struct call *call = read->user;
    if (call->task || call->looks) {
        gateway_calls_looked(g, call, d);
        return;
    }
    if (d->ordered && call->never_ordered && is_task_show(read)) {
        call->repeat_us = g->now_us + SHOW_REPEAT_US;
        return;
    }
    if (d->ordered && !d->refused && call->waits_for_reader) {
        call->read.waives_from_seq = g->now_us - call->since_us >= GATEWAY_READS_EPOCH_WAIT_US;
        call->repeat_us = g->now_us + READER_REPEAT_US;
        gateway_calls_expire_at(g, call->repeat_us);
        return;
    }
    gateway_list_remove(&g->reading, call);
    if (d->ordered && !call->never_ordered) {
        call->reads = false;
        call->queued_us = g->now_us;
        gateway_list_push(&g->waiting, call);
        return;
    }
    struct mrn_gateway_answer answer = {.id = MRN_GATEWAY_ID_NONE,
                                        .epoch_seq = d->epoch_seq,
                                        .logical_time_us = d->logical_time_us,
                                        .latency_us = d->latency_us,
                                        .code = d->code,
                                        .outcome = WIRE_TX_EXECUTED,
                                        .bytes = d->bytes,
                                        .length_bytes = d->length_bytes};
    if (d->ordered)
        answer =
            (struct mrn_gateway_answer){.id = MRN_GATEWAY_ID_NONE, .error = MRN_ERR_UNAVAILABLE};
    gateway_call_answer(g, call, &answer);
    gateway_call_free(call);
}

/* ---- the thread ---- */

void gateway_calls_reads_open(struct mrn_gateway *g) {
    const struct gateway_reads_shell shell = {g, send, done, room};
    gateway_reads_init(&g->reads, &shell, (uint8_t)g->config.node_count);
    g->reads.counter = g->owner >> 1; /* nonces seed random numbers, so gateways must differ */
    gateway_calls_watches_open(g);
    g->leader = 255;
}

void gateway_calls_reads_start(struct mrn_gateway *g, struct call *call) {
    gateway_reads_begin(&g->reads, g->now_us, g->leader, &call->read);
}

void gateway_calls_reads_expire(struct mrn_gateway *g) {
    struct call *next;
    for (struct call *call = g->reading.first; call; call = next) {
        next = call->next;
        if (!gateway_call_is_overdue(g, call)) {
            if (call->repeat_us && g->now_us >= call->repeat_us) {
                call->repeat_us = 0;
                gateway_calls_reads_start(g, call); /* may free it */
            } else if (call->repeat_us && g->is_connection) {
                gateway_calls_expire_at(g, call->repeat_us);
            }
            continue;
        }
        gateway_reads_cancel(&g->reads, &call->read);
        gateway_call_fail(g, gateway_list_remove(&g->reading, call), MRN_ERR_TIMEOUT);
        gateway_call_free(call);
    }
}

void gateway_calls_reads_run(struct mrn_gateway *g) {
    for (uint8_t i = 0; i < g->members.slot_count; i++)
        if (g->generations[i] != g->peers[i]->generation) {
            g->generations[i] = g->peers[i]->generation;
            g->members.slots[i].poll_at_us = 0;
            gateway_members_update(g);
            gateway_reads_node_began(&g->reads, i);
            gateway_core_node_began(g->core, i);
        }
    gateway_watches_tick(&g->watches, g->now_us, g->leader);
    gateway_reads_tick(&g->reads, g->now_us, g->leader);
    gateway_tasks_tick(&g->tasks, g->now_us, g->leader);
}

/* Release 0.5.0 added the first, and level 10 the second. No flag stands for level 11. */
#define CURRENT_FLAGS (WIRE_VECTOR_ENDS | WIRE_VECTOR_TRACE_STATE)

bool gateway_is_cluster_old(struct mrn_gateway *g) {
    return atomic_load_explicit(&g->is_cluster_old, memory_order_relaxed);
}

void gateway_calls_reads_listen(struct mrn_gateway *g, uint8_t node,
                                const struct wire_frame *frame) {
    struct wire_vector vector;
    struct wire_result result;
    if (frame->kind == WIRE_VECTOR) {
        memcpy(&vector, frame->payload, sizeof vector);
        gateway_reads_node_has(&g->reads, node, vector.exec_seq);
        if (vector.is_leader)
            atomic_store_explicit(&g->is_cluster_old,
                                  (frame->flags & CURRENT_FLAGS) != CURRENT_FLAGS,
                                  memory_order_relaxed);
        if (vector.is_leader)
            g->leader = node;
        if (node == g->leader) {
            g->leader_resigned = !vector.is_leader;
            atomic_store_explicit(&g->commits_stopped, frame->flags & WIRE_VECTOR_STALLED,
                                  memory_order_relaxed);
        }
    } else if (frame->kind == WIRE_RESULT) {
        memcpy(&result, frame->payload, sizeof result);
        gateway_reads_node_has(&g->reads, node, result.epoch_seq);
    }
}

/* ---- from programs ---- */

int mrn_gateway_read(struct mrn_gateway *g, const struct mrn_gateway_read *read,
                     mrn_gateway_callback callback, void *user) {
    return mrn_gateway_read_as(g, NULL, read, callback, user);
}

int mrn_gateway_read_as(struct mrn_gateway *g, const struct mrn_gateway_caller *caller,
                        const struct mrn_gateway_read *read, mrn_gateway_callback callback,
                        void *user) {
    if (read->length_bytes > atomic_load(&g->transaction_bytes))
        return MRN_ERR_TOO_LARGE;
    struct call *call = calloc(1, sizeof *call + read->length_bytes);
    if (!call)
        return MRN_ERR_NO_MEMORY;
    call->reads = true;
    call->never_ordered = read->never_ordered;
    call->id = MRN_GATEWAY_ID_NONE;
    call->service = wire_name_id(read->service, strlen(read->service));
    call->method = wire_name_id(read->method, strlen(read->method));
    call->callback = callback;
    call->user = user;
    call->since_us = gateway_clock_us();
    call->timeout_us = read->timeout_us ? read->timeout_us : g->config.request_timeout_us;
    call->length_bytes = (uint32_t)read->length_bytes;
    if (read->length_bytes)
        memcpy(call->bytes, read->bytes, read->length_bytes);
    call->read = (struct gateway_read){.service = call->service,
                                       .method = call->method,
                                       .length_bytes = call->length_bytes,
                                       .bytes = call->bytes,
                                       .from_seq = read->epoch_seq,
                                       .user = call};
    return gateway_call_enqueue_as(g, caller, call);
}

uint64_t mrn_gateway_cluster(struct mrn_gateway *g) {
    return atomic_load(&g->configuration_id);
}
