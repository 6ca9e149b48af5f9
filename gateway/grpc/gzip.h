/* gzip, by zlib.
 *
 * Threads: one, the loop's. zlib's state is allocated once and reused.
 * Errors: in the results. */
#ifndef MAROON_GRPC_GZIP_H
#define MAROON_GRPC_GZIP_H

#include "gateway/grpc/bytes.h"

#define GZIP_THRESHOLD_BYTES 1024 /* only longer responses are compressed */

enum gzip_result {
    GZIP_DONE,
    GZIP_STOPPED, /* by the sink */
    GZIP_MALFORMED,
    GZIP_NO_MEMORY
};

/* Receives the output in pieces of at most 16 KiB. Returns false to stop. */
typedef bool (*gzip_sink)(void *user, struct bytes piece);

/* Accepts one or more gzip members, and nothing after them. */
enum gzip_result gzip_inflate(struct bytes in, gzip_sink sink, void *user);

/* Replaces *bytes, which is from malloc, with its compressed form. Returns false and leaves it alone if that is not shorter. */
bool gzip_deflate(char **bytes, size_t *length_bytes);

/* Whether a value of Accept-Encoding or grpc-accept-encoding, which may be NULL, admits gzip. */
bool gzip_is_accepted(const char *list);

enum gzip_coding { CODING_IDENTITY, CODING_GZIP, CODING_UNSUPPORTED };

/* Reads a value of Content-Encoding or grpc-encoding, which may be NULL. */
enum gzip_coding gzip_coding(const char *name);

#endif
