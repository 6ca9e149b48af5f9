#include "security/gateway_log.h"

#include <string.h>

#include "common/log.h"

bool gateway_log_write(struct gateway_log *log, const struct peer_identity *peer, uint32_t ipv4,
                       uint16_t port, uint64_t now_us) {
    struct known_gateway *slot = log->known;
    for (struct known_gateway *known = log->known; known < log->known + log->known_count; known++) {
        if (known->ipv4 == ipv4 && known->port == port &&
            strcmp(known->serial, peer->serial) == 0) {
            known->handshake_us = now_us;
            return false;
        }
        if (known->handshake_us < slot->handshake_us)
            slot = known;
    }
    if (now_us - log->window_started_us >= GATEWAY_LOG_WINDOW_US) {
        log->window_started_us = now_us;
        log->window_lines = 0;
    }
    if (log->window_lines == GATEWAY_LOG_LINES_PER_WINDOW) {
        log->omitted++;
        return false;
    }
    log->window_lines++;
    if (log->known_count < GATEWAY_LOG_KNOWN_MAX)
        slot = &log->known[log->known_count++];
    *slot = (struct known_gateway){.handshake_us = now_us, .ipv4 = ipv4, .port = port};
    memcpy(slot->serial, peer->serial, sizeof slot->serial);
    mrn_log_always(MRN_LOG_INFO, "gateway_connected",
                   "peer=%u.%u.%u.%u:%u peer_name=%s peer_serial=%s omitted=%u", ipv4 >> 24,
                   ipv4 >> 16 & 255, ipv4 >> 8 & 255, ipv4 & 255, port, mrn_log_quote(peer->name),
                   mrn_log_quote(peer->serial), log->omitted);
    log->omitted = 0;
    return true;
}
