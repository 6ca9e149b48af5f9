/* frame_file: the encoding of frames in a file, and a buffered reader for them.
 *
 *   uint32 length | uint32 checksum | kind, state, code | six varints | payload
 *
 * The length and the checksum cover all that follows them. Numbers are little-endian.
 *
 * Threads: one for each reader; several readers may share a file with its writer.
 * Errors: negative maroon/error.h codes. */
#ifndef MAROON_READER_FEED_FRAME_FILE_H
#define MAROON_READER_FEED_FRAME_FILE_H

#include <stdbool.h>

#include "capture/frame.h"
#include "common/buffer.h"

/* Returns the length of the encoded frame, or 0 without memory. */
size_t frame_encode(struct buffer *buffer, const struct capture_frame *frame);

struct frame_reader { /* set the first three members, and free buffer.bytes at the end */
    int fd;
    uint64_t end_bytes;   /* no frame may reach beyond this; the caller may raise it */
    size_t ahead_bytes;   /* how much one system call reads */
    uint64_t start_bytes; /* the offset of the buffer in the file */
    struct buffer buffer;
};

/* Reads the frame at *offset_bytes, and advances the offset. The frame lives until the next call.
 * NOT_FOUND: no whole frame is left before end_bytes. CORRUPT, IO, NO_MEMORY. */
int frame_read(struct frame_reader *reader, uint64_t *offset_bytes,
               struct capture_frame *ret_frame);

#endif
