/* task_state: parses maroon.v1.TaskState (proto/tasks.proto) in place, and encodes the TaskKey
 * that requests it. The core cannot allocate memory to unpack messages.
 *
 * Purity: memory only.
 * Threads: any.
 * Ownership: results point into the message. */
#ifndef MAROON_GATEWAY_TASK_STATE_H
#define MAROON_GATEWAY_TASK_STATE_H

#include <stdbool.h>
#include <stdint.h>

#define TASK_SERVICE "maroon.v1.Tasks"
#define TASK_LOOK "Look"
#define TASK_SHOW "Show"
#define TASK_PART "Part"
#define TASK_KEY_MAX_BYTES 11
#define TASK_PART_REQUEST_MAX_BYTES 17
#define TASK_STATE_HEAD_MAX_BYTES 27

enum task_stage { /* enum Stage of the .proto */
                  TASK_UNKNOWN = 0,
                  TASK_WAITING,
                  TASK_UNDOING,
                  TASK_PAUSED,
                  TASK_ENDED
};

struct task_state {
    uint64_t id, begun_us, changed_us;
    uint32_t stage, code, method_key;
    const uint8_t *bytes; /* the response or error message of an ended call */
    uint32_t length_bytes;
    uint32_t long_response_bytes; /* if not 0, the call has succeeded, whatever `stage` says */
    bool has_caller, withheld;
};

/* Writes a TaskKey, and returns its length. */
uint32_t task_key_write(uint64_t id, uint8_t ret_bytes[TASK_KEY_MAX_BYTES]);

/* Returns false if the message is malformed. Skips unknown fields. */
bool task_state_read(const uint8_t *bytes, uint32_t length_bytes, struct task_state *ret_state);

/* ---- long responses ---- */

/* Writes a PartRequest, and returns its length. */
uint32_t task_part_request_write(uint64_t id, uint32_t offset_bytes,
                                 uint8_t ret_bytes[TASK_PART_REQUEST_MAX_BYTES]);

/* Reads a PartResponse. Returns false if it is invalid or empty. */
bool task_part_read(const uint8_t *bytes, uint32_t length_bytes, const uint8_t **ret_data,
                    uint32_t *ret_data_bytes);

/* Writes the TaskState of a call that has succeeded, up to the first byte of its long response.
 * Returns its length. */
uint32_t task_state_head_write(const struct task_state *state,
                               uint8_t ret_bytes[TASK_STATE_HEAD_MAX_BYTES]);

#endif
