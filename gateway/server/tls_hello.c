#include "gateway/server/tls_hello.h"

#include <gnutls/gnutls.h>
#include <stdbool.h>
#include <string.h>

#define RECORD_HEADER_BYTES 5
#define MESSAGE_HEADER_BYTES 4
#define EXTENSION_ALPN 16

static int find_h2(void *user, unsigned id, const unsigned char *data, unsigned length_bytes) {
    if (id != EXTENSION_ALPN)
        return 0;
    for (size_t at = 2; at + 3 <= length_bytes; at += 1 + (size_t)data[at])
        if (!memcmp(data + at, "\2h2", 3))
            *(bool *)user = true;
    return 0;
}

/* A ClientHello that does not parse is left to the handshake to refuse. */
static enum tls_hello classify_message(uint8_t *message, size_t length_bytes) {
    bool h2 = false;
    (void)gnutls_ext_raw_parse(&h2, find_h2, &(gnutls_datum_t){message, (unsigned)length_bytes},
                               GNUTLS_EXT_RAW_FLAG_TLS_CLIENT_HELLO);
    return h2 ? TLS_HELLO_HTTP2 : TLS_HELLO_HTTP1;
}

enum tls_hello tls_hello_classify(uint8_t *bytes, size_t length_bytes) {
    size_t at = 0, joined_bytes = 0;
    while (length_bytes - at >= RECORD_HEADER_BYTES) {
        size_t record_bytes = (size_t)bytes[at + 3] << 8 | bytes[at + 4];
        if (bytes[at] != TLS_RECORD_HANDSHAKE || !record_bytes)
            return TLS_HELLO_INVALID;
        at += RECORD_HEADER_BYTES;
        if (record_bytes > length_bytes - at)
            break;
        memmove(bytes + joined_bytes, bytes + at, record_bytes);
        joined_bytes += record_bytes;
        at += record_bytes;
        if (joined_bytes < MESSAGE_HEADER_BYTES)
            continue;
        size_t message_bytes = (size_t)bytes[1] << 16 | (size_t)bytes[2] << 8 | bytes[3];
        if (bytes[0] != GNUTLS_HANDSHAKE_CLIENT_HELLO || message_bytes > TLS_HELLO_MAX_BYTES)
            return TLS_HELLO_INVALID;
        if (joined_bytes - MESSAGE_HEADER_BYTES >= message_bytes)
            return classify_message(bytes + MESSAGE_HEADER_BYTES, message_bytes);
    }
    return length_bytes < TLS_HELLO_MAX_BYTES ? TLS_HELLO_INCOMPLETE : TLS_HELLO_INVALID;
}
