/* control_log: logs dataplane events, with advice for the operator. Any thread. */
#ifndef MAROON_CONTROL_LOG_H
#define MAROON_CONTROL_LOG_H

#include "common/mailbox.h"
#include "controlplane/control.h"

void control_log_takeover(const struct mailbox_takeover *takeover);
void control_log_handover(enum handover_reason reason);
/* Logs that this node or a peer has diverged. */
void control_log_difference(const struct mailbox_up *message);
void control_log_ranges_full(const struct mailbox_up *message);
/* The counts at the last report, initially zero. control_log_full logs the resources that have
 * run out since then, and updates `told`. */
struct control_log_full {
    uint64_t tables, keys;
    struct {
        uint64_t times, quiet_until_ms;
    } journal, bodies, sessions;
};
void control_log_full(const struct mailbox_status *status, struct control_log_full *told);
/* Logs the packet size that the path to a peer supports. */
void control_log_path(const struct mailbox_up *message);
/* Logs a refused HELLO. */
void control_log_refused(const struct control_config *config, const struct mailbox_up *message);

#endif
