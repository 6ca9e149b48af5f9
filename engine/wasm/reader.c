#include "wasm/reader.h"

#include <assert.h>
#include <string.h>

#include "proto/utf8.h"

void reader_fail(struct reader *reader, const char *wrong) {
    if (reader->wrong == NULL)
        reader->wrong = wrong;
    reader->at = reader->end;
}

struct reader reader_open(const void *file, size_t file_bytes) {
    static const uint8_t HEAD[8] = {0, 'a', 's', 'm', 1, 0, 0, 0};
    struct reader reader = {.at = file, .end = (const uint8_t *)file + file_bytes};
    if (file_bytes < sizeof HEAD || memcmp(file, HEAD, sizeof HEAD) != 0)
        reader_fail(&reader, "it does not begin as WebAssembly 1.0 does");
    else
        reader.at += sizeof HEAD;
    return reader;
}

uint8_t reader_byte(struct reader *reader) {
    if (reader->at == reader->end) {
        reader_fail(reader, "it ends too early");
        return 0;
    }
    return *reader->at++;
}

/* At most as many bytes as `bits` take; what the last has above them continues the sign, or is 0. */
static uint64_t leb128(struct reader *reader, uint32_t bits, bool is_signed) {
    assert(bits > 0 && bits <= 64);
    uint64_t value = 0;
    for (uint32_t shift = 0;; shift += 7) {
        uint8_t byte = reader_byte(reader), low = byte & 0x7f;
        uint32_t left = bits - shift; /* of the number's bits, that fit in here */
        value |= (uint64_t)low << shift;
        if (left <= 7) {
            uint8_t above = (uint8_t)(0x7f << (is_signed ? left - 1 : left)) & 0x7f;
            if (byte & 0x80 || ((low & above) != 0 && !(is_signed && (low & above) == above)))
                reader_fail(reader, "a number is too long");
        }
        if (!(byte & 0x80) || reader->wrong != NULL) {
            if (is_signed && low & 0x40 && shift + 7 < 64)
                value |= UINT64_MAX << (shift + 7);
            return reader->wrong != NULL ? 0 : value;
        }
    }
}

uint64_t reader_fixed(struct reader *reader, uint32_t length_bytes) {
    uint64_t value = 0;
    for (uint32_t i = 0; i < length_bytes; i++)
        value |= (uint64_t)reader_byte(reader) << 8 * i;
    return value;
}

uint32_t reader_u32(struct reader *reader) {
    if (reader->at < reader->end && *reader->at < 0x80)
        return *reader->at++;
    return (uint32_t)leb128(reader, 32, false);
}

int32_t reader_s32(struct reader *reader) {
    return (int32_t)leb128(reader, 32, true);
}

int64_t reader_s64(struct reader *reader) {
    return (int64_t)leb128(reader, 64, true);
}

const uint8_t *reader_bytes(struct reader *reader, uint32_t length_bytes) {
    assert(reader->at <= reader->end);
    if (length_bytes > (size_t)(reader->end - reader->at)) {
        reader_fail(reader, "it ends too early");
        return NULL;
    }
    reader->at += length_bytes;
    return reader->at - length_bytes;
}

const uint8_t *reader_name(struct reader *reader, uint32_t *ret_bytes) {
    *ret_bytes = reader_u32(reader);
    const uint8_t *name = reader_bytes(reader, *ret_bytes);
    if (name != NULL && !utf8_is_valid(name, *ret_bytes)) {
        reader_fail(reader, "a name is no UTF-8");
        name = NULL;
    }
    if (name == NULL)
        *ret_bytes = 0;
    return name;
}

bool reader_section(struct reader *reader, struct reader_section *ret_section) {
    if (reader->at == reader->end)
        return false;
    *ret_section = (struct reader_section){.id = reader_byte(reader)};
    uint32_t length_bytes = reader_u32(reader);
    const uint8_t *body = reader_bytes(reader, length_bytes);
    if (body == NULL)
        return false;
    ret_section->body = (struct reader){.at = body, .end = body + length_bytes};
    if (ret_section->id == 0)
        ret_section->name = reader_name(&ret_section->body, &ret_section->name_bytes);
    if (ret_section->body.wrong != NULL)
        reader_fail(reader, ret_section->body.wrong);
    return reader->wrong == NULL;
}
