/* admin_listener: accepts the connections of a port that serves both TLS and plain HTTP.
 *
 * A connection waits here until its first byte shows the protocol, and a TLS connection also until the
 * limit on handshakes admits it. No byte is consumed. A client address with few waiting connections is
 * served first and evicted last, so a flood from one host does not lock out the others.
 * Threads: the loop's. */
#ifndef MAROON_ADMIN_LISTENER_H
#define MAROON_ADMIN_LISTENER_H

#include <sys/socket.h>

#include "common/loop.h"

#define ADMIN_LISTENER_WAITING_MAX 128
#define ADMIN_LISTENER_WAIT_MS 10000 /* then the connection is closed */
#define ADMIN_LISTENER_HANDSHAKES_PER_S 200
#define ADMIN_LISTENER_HANDSHAKES_BURST 8

struct admin_listener;

struct admin_listener_setup {
    struct loop *loop;
    int socket; /* listening and non-blocking; it stays the caller's */
    /* Whether the server can take another connection now. If not, it is asked again later. */
    bool (*has_space)(void *context, bool tls);
    /* The server now owns `socket`. */
    void (*take)(void *context, int socket, bool tls, const struct sockaddr *address,
                 socklen_t address_bytes);
    void *context;
};

/* NULL without memory. */
struct admin_listener *admin_listener_open(const struct admin_listener_setup *setup);

/* Closes the connections that still wait. NULL is allowed. */
void admin_listener_close(struct admin_listener *listener);

#endif
