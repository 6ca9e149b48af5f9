/* Converts messages from methods and external services, which may be any bytes, to valid UTF-8. */
#include <assert.h>
#include <string.h>

#include "runtime/tasks/tasks.h"
#include "schema/codec/bytes.h"

static size_t character_bytes(uint8_t first) {
    return first < 0xc0 ? 1 : first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
}

uint32_t tasks_copy_message(char *ret_text, size_t room_bytes, const void *bytes,
                            size_t length_bytes) {
    const uint8_t *from = bytes, *end = from + length_bytes;
    size_t at = 0;
    assert(room_bytes > 0);
    while (from < end) {
        size_t count = character_bytes(*from);
        bool whole = count <= (size_t)(end - from) && bytes_are_text(from, count);
        count = whole ? count : 1;
        if (at + count >= room_bytes)
            break;
        memcpy(ret_text + at, whole ? (const void *)from : "?", count);
        at += count;
        from += count;
    }
    ret_text[at] = '\0';
    return (uint32_t)at;
}
