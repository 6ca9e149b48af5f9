/* relay: sends one HTTP request to a node or gateway, and passes the response to the console.
 *
 * The response keeps its status, its body and the gateway's Maroon-* headers. Long bodies and event
 * streams are passed on as they arrive. Redirects are not followed, and no proxy is used.
 *
 * Threads: any. GET requests share a small pool of connections.
 * Ownership: the target is used only during the call. */
#ifndef MAROON_READER_CONSOLE_RELAY_H
#define MAROON_READER_CONSOLE_RELAY_H

#include "reader/request.h"

#define RELAY_HEADERS_MAX 8
#define RELAY_ERROR_BYTES 256

struct identity;

struct relay_target {
    const char *url;
    const char *headers[RELAY_HEADERS_MAX]; /* "Name: value"; NULL entries are skipped */
    const char *body;                       /* NULL: a GET */
    size_t body_bytes;
    uint32_t timeout_s; /* until the response is complete, or starts to stream */
    /* For a node with TLS: the identity whose CAs sign its certificate, and where to connect. */
    struct identity *identity;
    const char *address;
    bool shows_certificate;
    const char *more_cas_pem; /* without `identity`: trusted besides the system's; may be NULL */
};

enum relay_outcome {
    RELAY_REPLIED,
    RELAY_NO_TLS, /* the handshake failed, so the request was not sent */
    RELAY_FAILED
};

/* Unless it returns RELAY_REPLIED, the caller must reply, and `ret_error` gives the reason. */
enum relay_outcome relay(struct request *request, const struct relay_target *target,
                         char ret_error[RELAY_ERROR_BYTES]);

#endif
