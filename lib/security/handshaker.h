/* The TLS engine of proto/handshake.h: one thread per process that runs the handshakes of all ports.
 *
 * Each port has a link to it, which consists of rings. The thread serves the links in turn. Links to
 * nodes and links to gateways each have a limited share of one CPU, so that a flood of handshakes
 * takes little from a dataplane thread on the same core. It also writes the ports' log lines.
 *
 * Threads: start, stop, open and close: any; they may block. The other functions belong to the one
 * thread that uses the link, and never block or allocate.
 * Processes: a child of fork must not touch inherited links, and may open its own.
 * Ownership: `security` and the sleeper must outlive the link. */
#ifndef MAROON_SECURITY_HANDSHAKER_H
#define MAROON_SECURITY_HANDSHAKER_H

#include "common/sleeper.h"
#include "proto/handshake.h"
#include "security/refusal_log.h"

#define HANDSHAKER_RING_COUNT 16
#define HANDSHAKER_SESSIONS_MAX (HANDSHAKES_PENDING_MAX + 16) /* per link; then the oldest goes */

/* Shares of one CPU. A handshake that succeeds is charged only in part, so that many real gateways
 * reconnect quickly. */
#define HANDSHAKER_GATEWAYS_PERCENT 5
#define HANDSHAKER_NODES_PERCENT 10
#define HANDSHAKER_SUCCESS_CHARGE_PERCENT 10
#define HANDSHAKER_BURST_US 50000 /* of CPU time that each kind may save up */

struct handshaker_link;
struct security;

struct handshaker_link_setup {
    struct security *security;
    bool serves_gateways; /* a node's ingress port */
    bool aes;             /* whether AES-256-GCM may be used: packet_cipher_has_aes() */
};

/* Counted: the thread runs from the first start to the last stop, and every open link holds a count.
 * The thread inherits the caller's CPUs, so a program that opens a link from a pinned thread calls
 * handshaker_start earlier. Returns 0, MRN_ERR_NO_MEMORY or MRN_ERR_IO. */
int handshaker_start(void);
void handshaker_stop(void);

int handshaker_link_open(const struct handshaker_link_setup *setup,
                         struct handshaker_link **ret_link);
void handshaker_link_close(struct handshaker_link *link); /* NULL is allowed */

/* Every event wakes this sleeper. Call it before the first request. */
void handshaker_link_wakes(struct handshaker_link *link, struct sleeper *sleeper);

bool handshaker_has_room(const struct handshaker_link *link);
bool handshaker_request(struct handshaker_link *link, const struct handshake_request *request);

bool handshaker_has_event(const struct handshaker_link *link);
/* Leaves no copy of the keys behind. */
bool handshaker_event_next(struct handshaker_link *link, struct handshake_event *ret_event);

/* Has the thread log a notice. It is lost if too many are waiting. */
void handshaker_log(struct handshaker_link *link, const struct refusal_notice *notice);

#endif
