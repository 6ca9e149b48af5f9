#include "gateway/core/task_state.h"

#include <string.h>

#include "transcode/pb.h"

static void take_number(struct task_state *s, uint32_t field, uint64_t value) {
    switch (field) {
    case 1: s->id = value; break;
    case 2: s->stage = (uint32_t)value; break;
    case 3: s->code = (uint32_t)value; break;
    case 6: s->method_key = (uint32_t)value; break;
    case 7: s->begun_us = value; break;
    case 8: s->changed_us = value; break;
    case 9: s->long_response_bytes = (uint32_t)value; break;
    case 10: s->has_caller = value != 0; break;
    case 11: s->withheld = value != 0; break;
    default: break; /* of a later build */
    }
}

/* Writes a tag and a number or length. Returns the number of bytes. */
static uint32_t write_field(uint8_t tag, uint64_t value, uint8_t *ret_bytes) {
    if (!value) /* as protobuf leaves it out */
        return 0;
    *ret_bytes = tag;
    return 1 + (uint32_t)pb_write_varint(ret_bytes + 1, value);
}

uint32_t task_key_write(uint64_t id, uint8_t ret_bytes[TASK_KEY_MAX_BYTES]) {
    return write_field(1 << 3 | PB_VARINT, id, ret_bytes);
}

bool task_state_read(const uint8_t *bytes, uint32_t length_bytes, struct task_state *s) {
    enum { MESSAGE = 4, RESPONSE = 5 };
    struct pb_value texts[RESPONSE + 1] = {{0}};
    memset(s, 0, sizeof *s);
    for (struct pb_reader in = {.rest = bytes_of(bytes, length_bytes)};
         in.rest.at != in.rest.end;) {
        if (!pb_next(&in))
            return false;
        if (in.wire_type == PB_VARINT)
            take_number(s, in.number, in.value.bits);
        else if (in.wire_type == PB_DELIMITED && (in.number == MESSAGE || in.number == RESPONSE))
            texts[in.number] = in.value;
    }
    /* A failure with a long body does not fit in `message`, so it is in `response`. */
    const struct pb_value text = texts[s->code && !texts[RESPONSE].bits ? MESSAGE : RESPONSE];
    s->bytes = text.data;
    s->length_bytes = (uint32_t)text.bits;
    return true;
}

/* ---- long responses ---- */

uint32_t task_part_request_write(uint64_t id, uint32_t offset_bytes,
                                 uint8_t ret_bytes[TASK_PART_REQUEST_MAX_BYTES]) {
    uint32_t length = write_field(1 << 3 | PB_VARINT, id, ret_bytes);
    return length + write_field(3 << 3 | PB_VARINT, offset_bytes, ret_bytes + length);
}

bool task_part_read(const uint8_t *bytes, uint32_t length_bytes, const uint8_t **ret_data,
                    uint32_t *ret_data_bytes) {
    struct pb_reader in = {.rest = bytes_of(bytes, length_bytes)};
    if (!pb_next(&in) || in.number != 1 || in.wire_type != PB_DELIMITED)
        return false;
    *ret_data = in.value.data;
    *ret_data_bytes = (uint32_t)in.value.bits;
    return in.value.bits > 0;
}

uint32_t task_state_head_write(const struct task_state *s,
                               uint8_t ret_bytes[TASK_STATE_HEAD_MAX_BYTES]) {
    uint32_t length = write_field(1 << 3 | PB_VARINT, s->id, ret_bytes);
    length += write_field(2 << 3 | PB_VARINT, TASK_ENDED, ret_bytes + length);
    length += write_field(6 << 3 | PB_VARINT, s->method_key, ret_bytes + length);
    length += write_field(10 << 3 | PB_VARINT, s->has_caller, ret_bytes + length);
    return length + write_field(5 << 3 | PB_DELIMITED, s->long_response_bytes, ret_bytes + length);
}
