#include "gateway/grpc/gzip.h"

#include <stdlib.h>
#include <strings.h>
#define ZLIB_CONST
#include <zlib.h>

#define WINDOW_BITS (15 + 16) /* 32 KiB, in the gzip format */
#define MEMORY_LEVEL 8
#define PIECE_BYTES 16384
#define SAMPLE_BYTES 16384
#define BLANKS " \t"

enum gzip_result gzip_inflate(struct bytes in, gzip_sink sink, void *user) {
    static z_stream z;
    uint8_t piece[PIECE_BYTES];
    if ((z.state ? inflateReset(&z) : inflateInit2(&z, WINDOW_BITS)) != Z_OK)
        return GZIP_NO_MEMORY;
    z.next_in = in.at;
    z.avail_in = (uInt)pb_length(in);
    for (;;) {
        z.next_out = piece;
        z.avail_out = sizeof piece;
        int result = inflate(&z, Z_NO_FLUSH);
        size_t piece_bytes = sizeof piece - z.avail_out;
        z.next_out = NULL;
        if (result != Z_OK && result != Z_STREAM_END)
            return result == Z_MEM_ERROR ? GZIP_NO_MEMORY : GZIP_MALFORMED;
        if (piece_bytes && !sink(user, bytes_of(piece, piece_bytes)))
            return GZIP_STOPPED;
        if (result == Z_STREAM_END && !z.avail_in)
            return GZIP_DONE;
        if (result == Z_STREAM_END)
            inflateReset(&z);
    }
}

/* Returns the compressed length, or 0 if it would not be shorter. Uses the fastest level, because packets wait meanwhile. */
static size_t deflate_into(char *out, const char *bytes, size_t length_bytes) {
    static z_stream z;
    if ((z.state ? deflateReset(&z)
                 : deflateInit2(&z, Z_BEST_SPEED, Z_DEFLATED, WINDOW_BITS, MEMORY_LEVEL,
                                Z_DEFAULT_STRATEGY)) != Z_OK)
        return 0;
    z.next_in = (const Bytef *)bytes;
    z.avail_in = (uInt)length_bytes;
    z.next_out = (Bytef *)out;
    z.avail_out = (uInt)length_bytes - 1;
    return deflate(&z, Z_FINISH) == Z_STREAM_END ? z.total_out : 0;
}

bool gzip_deflate(char **bytes, size_t *length_bytes) {
    char *out = *length_bytes ? malloc(*length_bytes) : NULL;
    /* Random bytes are the slowest to compress, and gain nothing. A sample from the middle shows that early. */
    bool promising = out && (*length_bytes < 4 * (size_t)SAMPLE_BYTES ||
                             deflate_into(out, *bytes + *length_bytes / 2, SAMPLE_BYTES));
    size_t out_bytes = promising ? deflate_into(out, *bytes, *length_bytes) : 0;
    if (!out_bytes) {
        free(out);
        return false;
    }
    char *shrunk = realloc(out, out_bytes);
    free(*bytes);
    *bytes = shrunk ? shrunk : out;
    *length_bytes = out_bytes;
    return true;
}

static bool name_is(const char *name, size_t length, const char *wanted) {
    return length == strlen(wanted) && !strncasecmp(name, wanted, length);
}

static bool is_gzip(const char *name, size_t length) {
    return name_is(name, length, "gzip") || name_is(name, length, "x-gzip");
}

/* Whether the text after a coding's name is ";q=0". */
static bool has_weight_zero(const char *text) {
    text += strspn(text, BLANKS ";");
    if (strncasecmp(text, "q=0", 3) != 0)
        return false;
    text += 3 + strspn(text + 3, ".0");
    return *text < '1' || *text > '9';
}

bool gzip_is_accepted(const char *list) {
    bool by_wildcard = false;
    while (list && *list) {
        list += strspn(list, BLANKS ",");
        size_t length = strcspn(list, BLANKS ",;");
        if (is_gzip(list, length))
            return !has_weight_zero(list + length);
        if (name_is(list, length, "*"))
            by_wildcard = !has_weight_zero(list + length);
        list += strcspn(list, ",");
    }
    return by_wildcard;
}

enum gzip_coding gzip_coding(const char *name) {
    if (!name)
        return CODING_IDENTITY;
    name += strspn(name, BLANKS);
    size_t length = strcspn(name, BLANKS);
    if (name[length + strspn(name + length, BLANKS)])
        return CODING_UNSUPPORTED;
    if (!length || name_is(name, length, "identity"))
        return CODING_IDENTITY;
    return is_gzip(name, length) ? CODING_GZIP : CODING_UNSUPPORTED;
}
