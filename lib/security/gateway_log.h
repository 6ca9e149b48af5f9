/* Logs gateway_connected for the first handshake of a certificate from an address, so that the use of a
 * stolen identity leaves a trace. Later handshakes, which replace the keys, are not logged.
 *
 * Threads: one per struct gateway_log, which starts zeroed. Not for dataplane threads. */
#ifndef MAROON_SECURITY_GATEWAY_LOG_H
#define MAROON_SECURITY_GATEWAY_LOG_H

#include "proto/peer_identity.h"

#define GATEWAY_LOG_KNOWN_MAX 4096 /* then the one with the oldest handshake is forgotten */
#define GATEWAY_LOG_WINDOW_US UINT64_C(10000000)
#define GATEWAY_LOG_LINES_PER_WINDOW 100

struct gateway_log {
    uint64_t window_started_us;
    uint32_t window_lines, omitted, known_count;
    struct known_gateway {
        uint64_t handshake_us;
        uint32_t ipv4;
        uint16_t port;
        char serial[IDENTITY_SERIAL_BYTES];
    } known[GATEWAY_LOG_KNOWN_MAX];
};

/* Call after each successful handshake. Returns whether it wrote a line. A gateway whose line exceeds
 * the rate limit is logged at its next handshake. */
bool gateway_log_write(struct gateway_log *log, const struct peer_identity *peer, uint32_t ipv4,
                       uint16_t port, uint64_t now_us);

#endif
