/* frame: one thing that happened while an epoch was executed. A capture produces frames, a reader stores
 * them, and a decoder turns them into JSON.
 *
 * Ownership: a frame does not own its payload. */
#ifndef MAROON_CAPTURE_FRAME_H
#define MAROON_CAPTURE_FRAME_H

#include <stddef.h>
#include <stdint.h>

/* Readers store these numbers, so new values go at the end. Strings in a payload end with a NUL, except
 * the last one. */
enum capture_kind {
    CAPTURE_SEGMENT, /* starts a file of the store */
    CAPTURE_COMMIT,  /* ends an epoch */
    CAPTURE_SCHEMA,  /* payload: capture/describe.h; state: whether the tables changed; number: n */
    CAPTURE_PUT,     /* payload: the row, as protobuf; other: the table's lasting id; number: n */
    CAPTURE_DELETE,  /* the same, with only the key */
    CAPTURE_STEP, /* payload: method, message; other: microseconds waited; state: CAPTURE_STEP_* */
    CAPTURE_LOG,  /* payload: application, method, text; state: level; number: enum app_log_kind */
    CAPTURE_END,  /* payload: response or message; other: its full length; number: method key */
    CAPTURE_JOINED,  /* other: the durable call that has the idempotency key */
    CAPTURE_CREATED, /* payload: method; other: the parent, or 0 */
    CAPTURE_STARTED, /* payload: method; other: the call that this one created */
    CAPTURE_EVENT,   /* a struct runtime_event. Payload: name, text; state: its kind */
    CAPTURE_ARCHIVE, /* as CAPTURE_PUT, for an entry of an archive. `epoch` is that of its expiry */
    CAPTURE_CONFIRMED /* only in a snapshot. other: a table; epoch: its archive's confirmed_seq */
};
#define CAPTURE_KIND_COUNT (CAPTURE_CONFIRMED + 1)

/* The payload of a CAPTURE_STEP ends with a note (capture/note.h), unless an older reader stored it.
 * This `code` of a CAPTURE_SCHEMA means that the frames after it have notes. */
#define CAPTURE_SCHEMA_NOTES 1

enum { CAPTURE_STEP_FIRST = 1, CAPTURE_STEP_COMPENSATING = 2 };
#define CAPTURE_EVENT_COMPENSATION 0x80 /* in `state` of an event */
#define CAPTURE_RESPONSE_MAX_BYTES 4096 /* a longer response is not kept */

struct capture_frame {
    enum capture_kind kind;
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
const char *capture_frame_string(const struct capture_frame *frame, size_t *at_bytes);

#endif
