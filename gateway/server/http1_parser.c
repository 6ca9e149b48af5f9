#include "gateway/server/http1_parser.h"

#include <string.h>
#include <strings.h>

#include "gateway/server/head.h"

#define VERSION_BYTES (sizeof "HTTP/1.1" - 1)
#define SIZE_LINE_BYTES 18 /* 16 digits and CRLF; what exceeds it counts as an extension */
#define LENGTH_TWICE "the length of the body is given twice, and a proxy may take the other one"

struct text {
    const char *at;
    size_t length;
};

static bool refuse(struct http1_parser *p, unsigned status, const char *error) {
    p->status = status;
    p->error = error;
    return false;
}

static bool is_blank(char c) {
    return c == ' ' || c == '\t';
}

static struct text trim(const char *at, const char *end) {
    while (at < end && is_blank(*at))
        at++;
    while (at < end && is_blank(end[-1]))
        end--;
    return (struct text){at, (size_t)(end - at)};
}

static inline bool equals(struct text text, const char *word) {
    return text.length == strlen(word) && !strncasecmp(text.at, word, text.length);
}

static bool is_name(struct text text) {
    for (size_t i = 0; i < text.length; i++)
        if ((unsigned char)text.at[i] <= ' ' || text.at[i] == 0x7f)
            return false;
    return text.length != 0;
}

/* Returns how many digits it read, or 0 if the number overflows. */
static size_t read_number(struct text text, unsigned base, uint64_t *ret_number) {
    uint64_t number = 0;
    size_t count = 0;
    for (; count < text.length; count++) {
        unsigned c = (unsigned char)text.at[count], letter = (c | 32) - 'a';
        unsigned digit = c - '0' < 10 ? c - '0' : letter < 6 ? letter + 10 : base;
        if (digit >= base)
            break;
        if (__builtin_mul_overflow(number, base, &number) ||
            __builtin_add_overflow(number, digit, &number))
            return 0;
    }
    *ret_number = number;
    return count;
}

/* ---- the head ---- */

static bool store(struct http1_parser *p, struct fields *fields, struct text name,
                  struct text value) {
    return fields_add(fields, name.at, name.length, value.at, value.length) ||
           refuse(p, 503, "the gateway has no memory for the request");
}

static bool read_request_line(struct http1_parser *p, struct fields *fields, const char *at,
                              const char *end) {
    static const char malformed[] = "the request must start with METHOD PATH HTTP/1.1";
    while (end > at && is_blank(end[-1]))
        end--;
    const char *space = memchr(at, ' ', (size_t)(end - at));
    if (!space || (size_t)(end - space) <= VERSION_BYTES + 2)
        return refuse(p, 400, malformed);
    const char *version = end - VERSION_BYTES;
    struct text method = {at, (size_t)(space - at)}, target = trim(space, version);
    if (!is_name(method) || !target.length || memcmp(version - 1, " HTTP/", 6) != 0 ||
        version[6] != '.' || version[7] < '0' || version[7] > '9')
        return refuse(p, 400, malformed);
    if (version[5] != '1')
        return refuse(p, 505, "this HTTP version is not supported; use HTTP/1.1 or HTTP/2");
    p->http_1_1 = version[7] != '0';
    return store(p, fields, (struct text){":method", 7}, method) &&
           store(p, fields, (struct text){":path", 5}, target);
}

static bool read_length(struct http1_parser *p, struct text value) {
    uint64_t length = 0;
    if (!value.length || read_number(value, 10, &length) != value.length)
        return refuse(p, 400, "Content-Length must be a decimal number below 2^64");
    if (p->chunked || (p->has_length && length != p->left_bytes))
        return refuse(p, 400, LENGTH_TWICE);
    p->has_length = true;
    p->left_bytes = length;
    return true;
}

static bool read_transfer_encoding(struct http1_parser *p, struct text value) {
    if (p->chunked || p->has_length)
        return refuse(p, 400, LENGTH_TWICE);
    p->chunked = true;
    return equals(value, "chunked") || refuse(p, 400, "Transfer-Encoding must be chunked");
}

static bool read_header(struct http1_parser *p, struct fields *fields, const char *at,
                        const char *end) {
    const char *colon = memchr(at, ':', (size_t)(end - at));
    struct text name = {at, colon ? (size_t)(colon - at) : 0};
    if (!colon || !is_name(name))
        return refuse(p, 400, "a header must have the form NAME: VALUE, with no space in its name");
    struct text value = trim(colon + 1, end);
    if (!store(p, fields, name, value))
        return false;
    if (equals(name, "Content-Length"))
        return read_length(p, value);
    if (equals(name, "Transfer-Encoding"))
        return read_transfer_encoding(p, value);
    if (equals(name, "Connection")) {
        p->says_close |= head_list_has(value.at, value.length, "close");
        p->says_keep_alive |= head_list_has(value.at, value.length, "keep-alive");
    }
    return true;
}

/* The head ends with an empty line, and does not start with one. */
static bool read_head(struct http1_parser *p, struct fields *fields, char *head, size_t length) {
    if (memchr(head, 0, length))
        return refuse(p, 400, "the request's path or headers contain a zero byte");
    for (char *line = head, *at = head;;) {
        char *feed = rawmemchr(at, '\n'), *end = feed - (feed[-1] == '\r');
        if (end == line)
            break;
        at = feed + 1;
        if (line != head && is_blank(*at)) {
            *end = *feed = ' '; /* a folded line */
            continue;
        }
        if (memchr(line, '\r', (size_t)(end - line)))
            return refuse(p, 400, "the request's path or headers contain a bare carriage return");
        if (!(line == head ? read_request_line : read_header)(p, fields, line, end))
            return false;
        line = at;
    }
    p->part = p->chunked ? HTTP1_IN_CHUNK_SIZE : p->left_bytes ? HTTP1_IN_DATA : HTTP1_IN_NOTHING;
    if (fields->too_large)
        return refuse(p, 431, HEAD_TOO_LONG);
    return fields_finish(fields) || refuse(p, 503, "the gateway has no memory for the request");
}

/* ---- chunks ---- */

static bool read_chunk_size(struct http1_parser *p, struct text line) {
    size_t digits = read_number(line, 16, &p->left_bytes);
    struct text rest = trim(line.at + digits, line.at + line.length);
    if (!digits || (rest.length && *rest.at != ';'))
        return refuse(p, 400, "a chunk must start with its size as a hexadecimal number");
    p->part = p->left_bytes ? HTTP1_IN_DATA : HTTP1_IN_TRAILERS;
    return true;
}

static bool read_framing(struct http1_parser *p, const char *line, size_t length) {
    if (length < 2 || memchr(line, '\r', length) != line + length - 2)
        return refuse(p, 400, "the lines of a chunked body must end with CRLF");
    if (p->part == HTTP1_IN_TRAILERS || length > SIZE_LINE_BYTES)
        p->ignored_bytes += (uint32_t)length;
    if (p->ignored_bytes > HTTP1_TEXT_MAX_BYTES)
        return refuse(p, 431, "the chunk extensions or trailers of the request are too long");
    if (p->part == HTTP1_IN_CHUNK_SIZE)
        return read_chunk_size(p, (struct text){line, length - 2});
    if (length == 2)
        p->part = p->part == HTTP1_IN_CHUNK_END ? HTTP1_IN_CHUNK_SIZE : HTTP1_IN_NOTHING;
    return p->part != HTTP1_IN_CHUNK_END || refuse(p, 400, "a chunk is longer than its size");
}

/* ---- the request ---- */

/* Returns the length of the head or the line with which the input starts, or 0 if it is incomplete. */
static size_t find_end(struct http1_parser *p, const char *bytes, size_t length) {
    const char *end = bytes + (length < HTTP1_TEXT_MAX_BYTES ? length : HTTP1_TEXT_MAX_BYTES);
    for (const char *at = bytes + p->scanned_bytes; (at = memchr(at, '\n', (size_t)(end - at)));
         at++)
        if (p->part != HTTP1_IN_HEAD || at[-1] == '\n' || (at[-1] == '\r' && at[-2] == '\n')) {
            p->scanned_bytes = 0;
            return (size_t)(at + 1 - bytes);
        }
    p->scanned_bytes = (uint32_t)(end - bytes);
    return 0;
}

enum http1_event http1_parse(struct http1_parser *p, struct fields *fields, char *bytes,
                             size_t length, size_t *ret_consumed_bytes) {
    *ret_consumed_bytes = 0;
    if (p->part == HTTP1_IN_NOTHING)
        return HTTP1_END;
    if (!length)
        return HTTP1_MORE;
    if (p->part == HTTP1_IN_DATA) {
        *ret_consumed_bytes = length < p->left_bytes ? length : p->left_bytes;
        p->left_bytes -= *ret_consumed_bytes;
        if (!p->left_bytes)
            p->part = p->chunked ? HTTP1_IN_CHUNK_END : HTTP1_IN_NOTHING;
        return HTTP1_DATA;
    }
    if (p->part == HTTP1_IN_HEAD && (*bytes == '\r' || *bytes == '\n')) {
        *ret_consumed_bytes = 1; /* some clients send an empty line after a body */
        return HTTP1_FRAMING;
    }
    size_t text_bytes = *ret_consumed_bytes = find_end(p, bytes, length);
    if (!text_bytes)
        return length < HTTP1_TEXT_MAX_BYTES || refuse(p, 431, HEAD_TOO_LONG) ? HTTP1_MORE
                                                                              : HTTP1_ERROR;
    if (p->part == HTTP1_IN_HEAD)
        return read_head(p, fields, bytes, text_bytes) ? HTTP1_HEAD : HTTP1_ERROR;
    return read_framing(p, bytes, text_bytes) ? HTTP1_FRAMING : HTTP1_ERROR;
}

bool http1_parser_keeps_alive(const struct http1_parser *p) {
    return p->part == HTTP1_IN_NOTHING && !p->error && !p->says_close &&
           (p->http_1_1 || (p->says_keep_alive && !p->chunked));
}
