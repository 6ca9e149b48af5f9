#include "gateway/core/task_state.h"

#include <string.h>

enum { VARINT = 0, FIXED64 = 1, DELIMITED = 2, FIXED32 = 5 }; /* protobuf's wire types */

struct reader {
    const uint8_t *at, *end;
    bool bad;
};

static uint64_t read_varint(struct reader *r) {
    uint64_t value = 0;
    for (uint32_t shift = 0; shift < 64 && r->at < r->end; shift += 7) {
        uint8_t byte = *r->at++;
        value |= (uint64_t)(byte & 127) << shift;
        if (byte < 128)
            return value;
    }
    r->bad = true;
    return 0;
}

/* Goes behind the next `count` bytes, and returns them. */
static const uint8_t *read_bytes(struct reader *r, uint64_t count) {
    const uint8_t *bytes = r->at;
    r->bad |= count > (uint64_t)(r->end - r->at);
    r->at = r->bad ? r->end : r->at + count;
    return bytes;
}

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
    uint32_t length = 0;
    if (!value) /* as protobuf leaves it out */
        return 0;
    ret_bytes[length++] = tag;
    for (; value > 127; value >>= 7)
        ret_bytes[length++] = (uint8_t)(value | 128);
    ret_bytes[length++] = (uint8_t)value;
    return length;
}

uint32_t task_key_write(uint64_t id, uint8_t ret_bytes[TASK_KEY_MAX_BYTES]) {
    return write_field(1 << 3 | VARINT, id, ret_bytes);
}

bool task_state_read(const uint8_t *bytes, uint32_t length_bytes, struct task_state *s) {
    enum { MESSAGE = 4, RESPONSE = 5 };
    const uint8_t *texts[RESPONSE + 1] = {NULL};
    uint32_t lengths[RESPONSE + 1] = {0};
    struct reader r = {bytes, bytes + length_bytes, false};
    memset(s, 0, sizeof *s);
    while (r.at < r.end && !r.bad) {
        uint64_t tag = read_varint(&r);
        uint32_t field = (uint32_t)(tag >> 3);
        if ((tag & 7) == VARINT)
            take_number(s, field, read_varint(&r));
        else if ((tag & 7) == FIXED64 || (tag & 7) == FIXED32)
            (void)read_bytes(&r, (tag & 7) == FIXED64 ? 8 : 4);
        else if ((tag & 7) == DELIMITED) {
            uint64_t length = read_varint(&r);
            const uint8_t *text = read_bytes(&r, length);
            if (field == MESSAGE || field == RESPONSE) {
                texts[field] = text;
                lengths[field] = r.bad ? 0 : (uint32_t)length;
            }
        } else
            r.bad = true;
    }
    s->bytes = texts[s->code ? MESSAGE : RESPONSE];
    s->length_bytes = lengths[s->code ? MESSAGE : RESPONSE];
    return !r.bad;
}

/* ---- long responses ---- */

uint32_t task_part_request_write(uint64_t id, uint32_t offset_bytes,
                                 uint8_t ret_bytes[TASK_PART_REQUEST_MAX_BYTES]) {
    uint32_t length = write_field(1 << 3 | VARINT, id, ret_bytes);
    return length + write_field(3 << 3 | VARINT, offset_bytes, ret_bytes + length);
}

bool task_part_read(const uint8_t *bytes, uint32_t length_bytes, const uint8_t **ret_data,
                    uint32_t *ret_data_bytes) {
    struct reader r = {bytes, bytes + length_bytes, false};
    if (read_varint(&r) != (1 << 3 | DELIMITED))
        return false;
    uint64_t data_bytes = read_varint(&r);
    *ret_data = read_bytes(&r, data_bytes);
    *ret_data_bytes = (uint32_t)data_bytes;
    return !r.bad && data_bytes > 0;
}

uint32_t task_state_head_write(const struct task_state *s,
                               uint8_t ret_bytes[TASK_STATE_HEAD_MAX_BYTES]) {
    uint32_t length = write_field(1 << 3 | VARINT, s->id, ret_bytes);
    length += write_field(2 << 3 | VARINT, TASK_ENDED, ret_bytes + length);
    length += write_field(6 << 3 | VARINT, s->method_key, ret_bytes + length);
    length += write_field(10 << 3 | VARINT, s->has_caller, ret_bytes + length);
    return length + write_field(5 << 3 | DELIMITED, s->long_response_bytes, ret_bytes + length);
}
