/* Reads bytes in Base64, in hexadecimal, or in the two formats of PostgreSQL's bytea. */
#include <sodium.h>
#include <string.h>
#include <strings.h>

#include "common/csv_guard.h"
#include "ctl/import/import_reader.h"
#include "transcode/base64.h"

static bool read_hex(struct import_cell *cell, const char *text, size_t length_bytes,
                     struct buffer *out) {
    const size_t prefix = !strncmp(text, "\\x", 2) || !strncasecmp(text, "0x", 2) ? 2 : 0;
    size_t count = 0;
    if (sodium_hex2bin(buffer_reserve(out, length_bytes), length_bytes, text + prefix,
                       length_bytes - prefix, "-: ", &count, NULL) != 0)
        return import_cell_refuse(cell, "is not pairs of hexadecimal digits; check --bytes");
    out->length_bytes += count;
    return true;
}

static bool read_escaped(struct import_cell *cell, const char *text, size_t length_bytes,
                         struct buffer *out) {
    for (const char *at = text; at < text + length_bytes;) {
        uint8_t byte = (uint8_t)*at++;
        if (byte == '\\' && *at <= '3' && strspn(at, "01234567") >= 3) {
            byte = (uint8_t)((at[0] - '0') << 6 | (at[1] - '0') << 3 | (at[2] - '0'));
            at += 3;
        } else if (byte == '\\' && *at++ != '\\') {
            return import_cell_refuse(cell, "has a backslash that is not an escape; check --bytes");
        }
        buffer_add(out, &byte, 1);
    }
    return true;
}

/* Many encoders break long lines. */
static bool read_base64(const char *text, size_t length_bytes, struct buffer *out) {
    uint8_t *to = buffer_reserve(out, 2 * length_bytes);
    char *joined = (char *)to + length_bytes;
    size_t joined_bytes = 0, count = 0;
    for (size_t i = 0; i < length_bytes; i++)
        if (text[i] != '\n' && text[i] != '\r')
            joined[joined_bytes++] = text[i];
    if (!transcode_base64_decode(joined, joined_bytes, to, &count))
        return false;
    out->length_bytes += count;
    return true;
}

bool import_is_surely_base64(const char *text, size_t length_bytes) {
    return length_bytes > 0 && length_bytes % 4 == 0 &&
           (text[length_bytes - 1] == '=' || (length_bytes > 4 && strpbrk(text, "+/")));
}

bool import_bytes_read(struct import_cell *cell, const char *text, size_t length_bytes,
                       struct buffer *out) {
    const enum import_bytes encoding = cell->rules->bytes;
    const bool is_bytea = !strncmp(text, "\\x", 2), is_unknown = encoding == IMPORT_BYTES_UNKNOWN;
    cell->is_postgres |= is_bytea;
    if (length_bytes == 0)
        return true;
    if (is_bytea || encoding == IMPORT_BYTES_HEX)
        return read_hex(cell, text, length_bytes, out);
    if (encoding == IMPORT_BYTES_ESCAPE)
        return read_escaped(cell, text, length_bytes, out);
    if (is_unknown && import_is_postgres(cell->rules))
        return import_cell_refuse(
            cell, "does not start with \\x; pass --bytes with escape, hex or base64");
    if (!read_base64(text, length_bytes, out))
        return import_cell_refuse(
            cell, "is not base64; for other encodings, pass --bytes hex or --bytes escape");
    /* An export puts an apostrophe before Base64 that looks like hexadecimal. */
    cell->may_be_hex = is_unknown && !cell->guarded && csv_looks_like_hex(text, length_bytes);
    cell->is_base64 = import_is_surely_base64(text, length_bytes);
    return true;
}
