/* frame: one thing that happened while an epoch was executed. A trace produces frames, a reader stores
 * them, and a decoder turns them into JSON.
 *
 * Ownership: a frame does not own its payload. */
#ifndef MAROON_TRACE_FRAME_H
#define MAROON_TRACE_FRAME_H

#include <stddef.h>
#include <stdint.h>

/* Readers store these numbers, so new values go at the end. Strings in a payload end with a NUL, except
 * the last one. */
enum trace_kind {
    TRACE_SEGMENT, /* starts a file of the store */
    TRACE_COMMIT,  /* ends an epoch */
    TRACE_SCHEMA,  /* payload: trace/describe.h; state: whether the tables changed; number: n */
    TRACE_PUT,     /* payload: the row, as protobuf; other: the table's lasting id; number: n */
    TRACE_DELETE,  /* the same, with only the key */
    TRACE_STEP,    /* payload: method, message; other: microseconds waited; state: TRACE_STEP_* */
    TRACE_LOG,     /* payload: application, method, text; state: level; number: enum app_log_kind */
    TRACE_END,     /* payload: response or message; other: its full length; number: method key */
    TRACE_JOINED,  /* other: the durable call that has the idempotency key */
    TRACE_CREATED, /* payload: method; other: the parent, or 0 */
    TRACE_STARTED, /* payload: method; other: the call that this one created */
    TRACE_EVENT    /* a struct runtime_event. Payload: name, text; state: its kind */
};
#define TRACE_KIND_COUNT (TRACE_EVENT + 1)

enum { TRACE_STEP_FIRST = 1, TRACE_STEP_COMPENSATING = 2 };
#define TRACE_EVENT_COMPENSATION 0x80 /* in `state` of an event */
#define TRACE_RESPONSE_MAX_BYTES 4096 /* a longer response is not kept */

struct trace_frame {
    enum trace_kind kind;
    uint8_t state;
    uint8_t code; /* enum mrn_code */
    uint32_t number;
    uint32_t sequence; /* of the frame in its epoch */
    uint64_t epoch, time_us;
    uint64_t call; /* 0: none */
    uint64_t other;
    const uint8_t *payload;
    size_t payload_bytes;
};

/* Returns the string that starts at *at_bytes of the payload, and advances past it. Returns "" if no NUL
 * is left. */
const char *trace_frame_string(const struct trace_frame *frame, size_t *at_bytes);

#endif
