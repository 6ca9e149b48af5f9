#include "reader/feed/frame_file.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "maroon/error.h"
#include "proto/wire_hash.h"
#include "transcode/pb.h"

#define FIXED_BYTES 3
#define NUMBER_COUNT 6
#define CHECKSUM_SEED \
    0x66656564 /* a new format needs another one; older files are then discarded */

struct prefix {
    uint32_t length_bytes, checksum;
};

static uint32_t checksum(const uint8_t *bytes, size_t length_bytes) {
    uint64_t lanes = wire_hash_packet(CHECKSUM_SEED + length_bytes, bytes, length_bytes);
    return (uint32_t)(lanes * UINT64_C(0x9e3779b97f4a7c15) >> 32);
}

/* A failure is reported at once and loses no contents, so the buffer stays usable. */
static bool reserve(struct buffer *buffer, size_t more_bytes) {
    buffer->failed = false;
    return buffer_reserve(buffer, more_bytes) != NULL;
}

size_t frame_encode(struct buffer *buffer, const struct capture_frame *frame) {
    const uint64_t numbers[NUMBER_COUNT] = {frame->epoch, frame->sequence, frame->time_us,
                                            frame->call,  frame->other,    frame->number};
    size_t most_bytes = sizeof(struct prefix) + FIXED_BYTES +
                        (size_t)NUMBER_COUNT * PB_VARINT_MAX_BYTES + frame->payload_bytes;
    if (most_bytes > UINT32_MAX || !reserve(buffer, most_bytes))
        return 0;
    uint8_t *start = buffer->bytes + buffer->length_bytes, *body = start + sizeof(struct prefix);
    uint8_t *at = body;
    *at++ = (uint8_t)frame->kind;
    *at++ = frame->state;
    *at++ = frame->code;
    for (size_t i = 0; i < NUMBER_COUNT; i++)
        at += pb_write_varint(at, numbers[i]);
    if (frame->payload_bytes > 0)
        at = mempcpy(at, frame->payload, frame->payload_bytes);
    const struct prefix prefix = {(uint32_t)(at - body), checksum(body, (size_t)(at - body))};
    memcpy(start, &prefix, sizeof prefix);
    buffer->length_bytes += (size_t)(at - start);
    return (size_t)(at - start);
}

/* Makes the buffer hold this part of the file. */
static int fetch(struct frame_reader *reader, uint64_t offset_bytes, size_t length_bytes,
                 const uint8_t **ret_bytes) {
    struct buffer *buffer = &reader->buffer;
    if (offset_bytes > reader->end_bytes || length_bytes > reader->end_bytes - offset_bytes)
        return MRN_ERR_NOT_FOUND;
    if (offset_bytes < reader->start_bytes ||
        offset_bytes + length_bytes > reader->start_bytes + buffer->length_bytes) {
        size_t wanted_bytes =
            length_bytes > reader->ahead_bytes ? length_bytes : reader->ahead_bytes;
        if (wanted_bytes > reader->end_bytes - offset_bytes)
            wanted_bytes = (size_t)(reader->end_bytes - offset_bytes);
        buffer->length_bytes = 0;
        if (!reserve(buffer, wanted_bytes))
            return MRN_ERR_NO_MEMORY;
        reader->start_bytes = offset_bytes;
        while (buffer->length_bytes < length_bytes) {
            ssize_t got = pread(reader->fd, buffer->bytes + buffer->length_bytes,
                                wanted_bytes - buffer->length_bytes,
                                (off_t)(offset_bytes + buffer->length_bytes));
            if (got == 0 || (got < 0 && errno != EINTR))
                return got == 0 ? MRN_ERR_CORRUPT : MRN_ERR_IO;
            buffer->length_bytes += got > 0 ? (size_t)got : 0;
        }
    }
    *ret_bytes = buffer->bytes + (offset_bytes - reader->start_bytes);
    return 0;
}

int frame_read(struct frame_reader *reader, uint64_t *offset_bytes,
               struct capture_frame *ret_frame) {
    struct prefix prefix;
    uint64_t numbers[NUMBER_COUNT];
    const uint8_t *bytes;
    int error = fetch(reader, *offset_bytes, sizeof prefix, &bytes);
    if (error)
        return error;
    memcpy(&prefix, bytes, sizeof prefix);
    error = fetch(reader, *offset_bytes, sizeof prefix + prefix.length_bytes, &bytes);
    if (error)
        return error;
    bytes += sizeof prefix;
    if (prefix.length_bytes < FIXED_BYTES || bytes[0] >= CAPTURE_KIND_COUNT ||
        prefix.checksum != checksum(bytes, prefix.length_bytes))
        return MRN_ERR_CORRUPT;
    struct bytes rest = {bytes + FIXED_BYTES, bytes + prefix.length_bytes};
    for (size_t i = 0; i < NUMBER_COUNT; i++)
        if (!varint_take(&rest, &numbers[i]))
            return MRN_ERR_CORRUPT;
    *ret_frame = (struct capture_frame){.kind = (enum capture_kind)bytes[0],
                                        .state = bytes[1],
                                        .code = bytes[2],
                                        .epoch = numbers[0],
                                        .sequence = (uint32_t)numbers[1],
                                        .time_us = numbers[2],
                                        .call = numbers[3],
                                        .other = numbers[4],
                                        .number = (uint32_t)numbers[5],
                                        .payload = rest.at,
                                        .payload_bytes = (size_t)(rest.end - rest.at)};
    *offset_bytes += sizeof prefix + prefix.length_bytes;
    return 0;
}
