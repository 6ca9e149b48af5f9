#include "runtime/exec/flat.h"

#include <string.h>

#include "schema/codec/varint.h"

bool runtime_flat_descriptor(const ProtobufCMessageDescriptor *descriptor) {
    if (descriptor->n_fields > FLAT_FIELDS_MAX)
        return false;
    for (unsigned i = 0; i < descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &descriptor->fields[i];
        if (field->type != PROTOBUF_C_TYPE_UINT64 || field->label != PROTOBUF_C_LABEL_NONE ||
            field->flags != 0 || field->id != i + 1)
            return false;
    }
    return true;
}

bool runtime_flat_decode(const ProtobufCMessageDescriptor *descriptor, void *message,
                         const uint8_t *bytes, size_t length_bytes) {
    const ProtobufCFieldDescriptor *fields = descriptor->fields;
    const uint32_t field_count = descriptor->n_fields;
    for (const uint8_t *at = bytes, *end = bytes + length_bytes; at != end;) {
        uint32_t tag = *at++, place = (tag >> 3 | tag << 29) - 1; /* of a varint; else too high */
        uint64_t value;
        if (place >= field_count)
            return false;
        at = end - at >= VARINT_QUICK_BYTES ? varint_quickly(at, &value)
                                            : varint_slowly(at, end, &value);
        if (at == NULL)
            return false;
        memcpy((uint8_t *)message + fields[place].offset, &value, sizeof value);
    }
    return true;
}

size_t runtime_flat_encode(const ProtobufCMessage *message, uint8_t *room) {
    const ProtobufCMessageDescriptor *descriptor = message->descriptor;
    const ProtobufCFieldDescriptor *field = descriptor->fields, *end = field + descriptor->n_fields;
    uint8_t *at = room;
    for (uint8_t tag = 1 << 3; field < end; field++, tag += 1 << 3) {
        uint64_t value;
        memcpy(&value, (const uint8_t *)message + field->offset, sizeof value);
        if (value == 0) /* proto3: not sent */
            continue;
        *at++ = tag;
        for (; value >> 28 != 0; value >>= 28, at += sizeof(uint32_t)) {
            uint32_t four = varint_spread((uint32_t)value) | UINT32_C(0x80808080);
            memcpy(at, &four, sizeof four);
        }
        for (; value >= 0x80; value >>= 7)
            *at++ = (uint8_t)(value | 0x80);
        *at++ = (uint8_t)value;
    }
    return (size_t)(at - room);
}
