/* A client's byte stream, with or without TLS, for both HTTP versions.
 *
 * Threads: the loop's, except after link_detach.
 * Ownership: the socket stays the caller's. A link must not move in memory.
 * Errors: functions return false if the connection has ended or failed. */
#ifndef MAROON_SERVER_LINK_H
#define MAROON_SERVER_LINK_H

#include "gateway/server/accept.h"
#include "gateway/server/tls.h"

#define LINK_READ_BYTES 65536

struct link {
    int socket;
    bool established; /* the handshake is complete, or there is none */
    bool detached;
    gnutls_session_t tls; /* NULL: plain */
    struct certificate *certificate;
    uint8_t *output; /* as it goes to the socket */
    size_t output_bytes, output_capacity_bytes, written_bytes;
};

/* May change the bytes, and must not write to any link. */
typedef bool (*link_consumer)(void *user, uint8_t *bytes, size_t length);

/* Call link_close even if it fails. */
bool link_open(struct link *link, const struct accepted *accepted, bool http_2);
/* Reads from the socket once, at most `max_bytes` (up to LINK_READ_BYTES), and passes on all of it. */
bool link_read(struct link *link, size_t max_bytes, link_consumer consume, void *user);
/* Buffers bytes. Call link_seal before any other link is used. */
bool link_append(struct link *link, const void *bytes, size_t length);
bool link_seal(struct link *link);
/* Writes to the socket once. output_bytes is 0 afterwards if nothing is left. */
bool link_write(struct link *link);
/* Sends what the socket takes at once, and frees the link. */
void link_close(struct link *link);

/* Lets one other thread use a link that has no output, through the two functions below. They work like recv and send on a
 * non-blocking socket. After EAGAIN, link_send must be given the same bytes again. */
void link_detach(struct link *link);
ssize_t link_receive(struct link *link, void *bytes, size_t capacity_bytes);
ssize_t link_send(struct link *link, const void *bytes, size_t length);

#endif
