/* wire_trace: a W3C trace context, as transactions carry it and nodes store it.
 *
 * The ids are followed by the used part of the state. A state of zeros, which means a sampled trace
 * without `tracestate`, is left out. Level 9 has only such contexts.
 *
 * Threads: any; pure. */
#ifndef MAROON_WIRE_TRACE_H
#define MAROON_WIRE_TRACE_H

#include "proto/wire.h"

#define WIRE_TRACE_TEXT_MAX_BYTES 512 /* what W3C asks every system to pass on */

#pragma pack(push, 1)
struct wire_trace_state {
    uint16_t text_bytes;
    uint8_t unsampled;                    /* the context is passed on, but has no spans */
    char text[WIRE_TRACE_TEXT_MAX_BYTES]; /* `tracestate`, without a terminator */
};

struct wire_trace_context {
    struct wire_trace ids;
    struct wire_trace_state state;
};
#pragma pack(pop)

#define WIRE_TRACE_STATE_HEAD_BYTES ((uint32_t)offsetof(struct wire_trace_state, text))

/* These two return the length that is sent or stored. */
static inline uint32_t wire_trace_state_bytes(const struct wire_trace_state *state) {
    return state->text_bytes || state->unsampled ? WIRE_TRACE_STATE_HEAD_BYTES + state->text_bytes
                                                 : 0;
}

static inline uint32_t wire_trace_context_bytes(const struct wire_trace_context *context) {
    return (uint32_t)sizeof context->ids + wire_trace_state_bytes(&context->state);
}

/* Returns the length of the state that starts at `bytes`, or 0 if it is malformed. */
static inline uint32_t wire_trace_state_measure(const void *bytes, size_t room_bytes) {
    struct wire_trace_state state;
    if (room_bytes < WIRE_TRACE_STATE_HEAD_BYTES)
        return 0;
    memcpy(&state, bytes, WIRE_TRACE_STATE_HEAD_BYTES);
    const uint32_t length_bytes = wire_trace_state_bytes(&state);
    return length_bytes <= room_bytes && length_bytes <= sizeof state ? length_bytes : 0;
}

/* Returns where the caller of a first part starts, or without one its payload. In a malformed body, that may
 * be beyond the end.
 *
 * With WIRE_BODY_RETRIES_BUGS, a uint64_t follows the extension: the Unix time in microseconds of the first
 * attempt that may have been executed, or 0 (runtime/state/key_horizon.h). With WIRE_BODY_GUEST_KEY, the
 * next bytes are the key that the request would have without its cookie (runtime/exec/key_markers.h). */
static inline uint32_t wire_body_caller_at(const void *body, uint32_t length_bytes,
                                           uint16_t flags) {
    uint32_t at = (uint32_t)(sizeof(struct wire_body_header) +
                             (flags & WIRE_BODY_EXTENDED ? sizeof(struct wire_body_extension) : 0) +
                             (flags & WIRE_BODY_RETRIES_BUGS ? sizeof(uint64_t) : 0) +
                             (flags & WIRE_BODY_GUEST_KEY ? WIRE_GUEST_KEY_BYTES : 0) +
                             (flags & WIRE_BODY_TRACE ? sizeof(struct wire_trace) : 0));
    if ((flags & WIRE_BODY_TRACE_STATE) && at < length_bytes)
        at += wire_trace_state_measure((const uint8_t *)body + at, length_bytes - at);
    return at;
}

#endif
