/* What a secured port tells others: it publishes its peers in the process's report (security/report.h),
 * and exchanges TRUST and REVOKED frames between nodes and gateways (protocol.md §11).
 *
 * A pass does a bounded amount of work, whatever the number of peers, and nothing while no timer is due.
 * Threads: the port's. After port_report_open nothing allocates or waits for a reader. A gateway's port
 * briefly takes the locks of `security` when its identity changes or a revoked name arrives.
 * Ownership: the outbox, its sessions and `security` must outlive it. */
#ifndef MAROON_PORT_REPORT_H
#define MAROON_PORT_REPORT_H

#include "dataplane/port/outbox.h"

#define PORT_REPORT_FRAMES_PER_PASS 32 /* of REVOKED; the last burst may exceed it */
#define PORT_REPORT_BURST_FRAMES 8     /* to one gateway, before it must acknowledge them */

struct port_report;
struct security;

/* `config` is that of the outbox's sessions, which are secured. NULL without memory. */
struct port_report *port_report_open(struct security *security, struct outbox *outbox,
                                     const struct net_session_config *config);
void port_report_close(struct port_report *report); /* NULL is allowed */

/* Once in every pass, before outbox_flush. */
void port_report_pass(struct port_report *report, uint64_t now_us);

static inline bool port_report_takes(const struct wire_frame *frame) {
    return frame->kind == WIRE_TRUST || frame->kind == WIRE_REVOKED;
}

/* Handles such a frame. Returns WIRE_DROP_NONE, or why it is dropped. */
enum wire_drop port_report_frame(struct port_report *report, struct net_peer *peer,
                                 const struct wire_frame *frame, uint64_t now_us);

#endif
