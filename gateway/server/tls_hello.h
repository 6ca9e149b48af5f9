/* Finds out from the first bytes of a TLS connection whether the client offers HTTP/2.
 *
 * Pure, any thread. */
#ifndef MAROON_SERVER_TLS_HELLO_H
#define MAROON_SERVER_TLS_HELLO_H

#include <stddef.h>
#include <stdint.h>

#define TLS_HELLO_MAX_BYTES 32768 /* including the headers of its records */
#define TLS_RECORD_HANDSHAKE 22   /* the first byte that a TLS client sends */

enum tls_hello {
    TLS_HELLO_INCOMPLETE = 0,
    TLS_HELLO_INVALID, /* or too long */
    TLS_HELLO_HTTP1,
    TLS_HELLO_HTTP2
};

/* Overwrites `bytes`, because a ClientHello may be split across records. */
enum tls_hello tls_hello_classify(uint8_t *bytes, size_t length_bytes);

#endif
