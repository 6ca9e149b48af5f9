/* Reads the long response of a durable call in parts (proto/tasks.proto).
 *
 * The parts are collected behind the head of a TaskState, so the result looks like the answer that Look
 * would have given if it could carry the response. */
#include "gateway/client_internal.h"

#include <stdlib.h>
#include <string.h>

#include "proto/parts.h"

struct parts {
    uint32_t head_bytes, have_bytes, total_bytes;
    bool reading;             /* the call's read is a Part */
    struct gateway_read look; /* what that read was before */
    uint8_t request[TASK_PART_REQUEST_MAX_BYTES];
    uint8_t state[];
};

static struct gateway_read *read_of(struct call *call) {
    return call->task ? &call->task->read : &call->read;
}

/* May answer and free the call at once. */
static void read_next(struct mrn_gateway *g, struct call *call) {
    struct parts *parts = call->parts;
    struct gateway_read *read = read_of(call);
    parts->reading = true;
    parts->look = *read;
    read->method = wire_name_id(TASK_PART, sizeof TASK_PART - 1);
    read->bytes = parts->request;
    read->length_bytes = task_part_request_write(call->id, parts->have_bytes, parts->request);
    gateway_reads_begin(&g->reads, g->now_us, g->leader, read);
}

/* Returns false if the answer is not that of a call with a long response. */
static bool begin(struct call *call, const struct gateway_reads_done *d, bool *ret_failed) {
    struct task_state state;
    if (d->ordered || d->code || !task_state_read(d->bytes, d->length_bytes, &state) ||
        !state.long_response_bytes)
        return false;
    if (!call->parts && state.long_response_bytes <= PARTS_MESSAGE_BYTES) {
        call->parts = gateway_call_alloc(call, sizeof *call->parts + TASK_STATE_HEAD_MAX_BYTES +
                                                   state.long_response_bytes);
        if (call->parts) {
            call->parts->head_bytes = task_state_head_write(&state, call->parts->state);
            call->parts->total_bytes = state.long_response_bytes;
        }
    }
    *ret_failed = !call->parts;
    return true;
}

/* Returns false if the read gave no part. The parts so far are kept for the next Look. */
static bool add(struct call *call, const struct gateway_reads_done *d) {
    struct parts *parts = call->parts;
    struct gateway_read *read = read_of(call);
    const uint8_t *data;
    uint32_t data_bytes;
    parts->reading = false;
    read->method = parts->look.method;
    read->bytes = parts->look.bytes;
    read->length_bytes = parts->look.length_bytes;
    if (d->ordered || d->code || !task_part_read(d->bytes, d->length_bytes, &data, &data_bytes) ||
        data_bytes > parts->total_bytes - parts->have_bytes)
        return false;
    memcpy(parts->state + parts->head_bytes + parts->have_bytes, data, data_bytes);
    parts->have_bytes += data_bytes;
    return true;
}

bool gateway_calls_read_parts(struct mrn_gateway *g, struct call *call,
                              struct gateway_reads_done *done) {
    bool failed = false;
    if (call->parts && call->parts->reading)
        failed = !add(call, done);
    else if (!begin(call, done, &failed))
        return false;
    if (failed) {
        *done = (struct gateway_reads_done){.ordered = true};
        return false;
    }
    const struct parts *parts = call->parts;
    if (parts->have_bytes == parts->total_bytes) {
        done->bytes = parts->state;
        done->length_bytes = parts->head_bytes + parts->total_bytes;
        return false;
    }
    if (call->looks) /* its timeout applies to each part */
        call->since_us = g->now_us;
    read_next(g, call);
    return true;
}
