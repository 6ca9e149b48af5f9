/* Parses one HTTP/1.x request (RFC 9112) from bytes that arrive in any pieces.
 *
 *   HTTP1_HEAD -> HTTP1_DATA... -> HTTP1_END
 *
 * The parser refuses every request whose length a proxy could read differently. It tolerates bare line feeds and folded lines in
 * the head, but not in the framing of chunks.
 *
 * Pure, any thread.
 * Ownership: it keeps no pointer to the input, and may overwrite the bytes that it consumes.
 * Errors: HTTP1_ERROR sets `status` and `error`. The connection must close after the response. */
#ifndef MAROON_SERVER_HTTP1_PARSER_H
#define MAROON_SERVER_HTTP1_PARSER_H

#include "gateway/server/fields.h"

/* Limits the head, and the chunk extensions and trailers together. `fields` has a lower limit of its own. */
#define HTTP1_TEXT_MAX_BYTES 24576

enum http1_event {
    HTTP1_MORE = 0, /* call again with the bytes that were not consumed, and more */
    HTTP1_FRAMING,  /* the consumed bytes carry nothing; call again */
    HTTP1_HEAD,     /* `fields` is finished */
    HTTP1_DATA,     /* the consumed bytes are part of the body */
    HTTP1_END,
    HTTP1_ERROR
};

enum http1_part {
    HTTP1_IN_HEAD = 0,
    HTTP1_IN_DATA,
    HTTP1_IN_CHUNK_SIZE,
    HTTP1_IN_CHUNK_END,
    HTTP1_IN_TRAILERS,
    HTTP1_IN_NOTHING
};

/* Zero it before each request. */
struct http1_parser {
    enum http1_part part;
    uint32_t scanned_bytes; /* of the input, without finding the end of the head or line */
    uint32_t ignored_bytes; /* of chunk extensions and trailers */
    uint64_t left_bytes;    /* of the body or the chunk */
    bool http_1_1, has_length, chunked;
    bool says_close, says_keep_alive;
    unsigned status;
    const char *error; /* a string constant */
};

enum http1_event http1_parse(struct http1_parser *parser, struct fields *fields, char *bytes,
                             size_t length, size_t *ret_consumed_bytes);

/* Whether the request is complete, and another one may follow it. */
bool http1_parser_keeps_alive(const struct http1_parser *parser);

#endif
