/* hangup: finds out whether the client of a suspended HTTP request is still there.
 *
 * A client that closes its socket and one that only shuts down its sending side both send a FIN.
 * They differ only in how they react to data: a closed socket resets the connection. So a server
 * that has seen a FIN for HANGUP_PROBE_MS sends one interim response, which HTTP/1.1 clients skip,
 * and treats the reset (POLLHUP or POLLERR) as proof that the client is gone.
 *
 * Threads: the one that owns the socket. Errors show up as events on the socket. */
#ifndef MAROON_HANGUP_H
#define MAROON_HANGUP_H

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#define HANGUP_PROBE_MS 2000
#define HANGUP_INTERIM "HTTP/1.1 100 Continue\r\n\r\n"

/* Sends the interim response. Only for an HTTP/1.1 request whose response has not started. */
static inline void hangup_probe(int socket) {
    static const char interim[] = HANGUP_INTERIM;
    ssize_t sent = send(socket, interim, sizeof interim - 1, MSG_DONTWAIT | MSG_NOSIGNAL);
    if (sent > 0 && (size_t)sent < sizeof interim - 1)
        (void)shutdown(socket, SHUT_RDWR); /* no response can follow a partial one */
}

/* Enables TCP keepalive for the connections that `listener` accepts, so that a host that vanishes
 * without a FIN is noticed after a minute. */
static inline void hangup_keep_alive(int listener) {
    const int on = 1, idle_s = 30, interval_s = 10, probes = 3;
    (void)setsockopt(listener, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
    (void)setsockopt(listener, IPPROTO_TCP, TCP_KEEPIDLE, &idle_s, sizeof idle_s);
    (void)setsockopt(listener, IPPROTO_TCP, TCP_KEEPINTVL, &interval_s, sizeof interval_s);
    (void)setsockopt(listener, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof probes);
}

#endif
