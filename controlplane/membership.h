/* Keeps the dataplane and the arbiter in step about the cluster's members (protocol.md §15).
 * Registrations and the preferred zone go down to the dataplane, and the leader's committed
 * membership goes up to etcd.
 *
 * Threads: the loop's.
 * Ownership: everything that the struct points to outlives it. */
#ifndef MAROON_MEMBERSHIP_H
#define MAROON_MEMBERSHIP_H

#include "controlplane/arbiter/arbiter.h"

#define MEMBERSHIP_TEXT_BYTES (2 * WIRE_NODES_MAX + 1)

struct membership {
    struct loop *loop;
    struct control_config *config; /* its address follows the node's own name */
    struct arbiter *arbiter;
    struct mailbox *mailbox; /* NULL: not started */
    void (*send_down)(void *context, const struct mailbox_down *message);
    void *context;

    struct loop_timer timer;
    uint64_t logged_generation;
    uint64_t loopback_logged[WIRE_NODES_MAX]; /* revision of the registration */
    uint8_t preferred;                        /* as last sent to the dataplane */
    bool removed;
    /* CLOCK_MONOTONIC at which the condition began; 0: it does not hold. */
    uint64_t joint_since_ms, unstarted_since_ms[WIRE_NODES_MAX];
};

/* The caller sets the fields above `timer`. */
void membership_start(struct membership *membership);
void membership_stop(struct membership *membership);

/* Call this when the arbiter's registrations or keys have changed. It does nothing before the start. */
void membership_registered(struct membership *membership);

/* Call this on MAILBOX_UP_MEMBERS. */
void membership_committed(struct membership *membership);

/* Updates config->address if the node's own name now resolves to another address. */
void membership_follow_name(struct control_config *config);

/* The newest membership that this node knows: its log's, or etcd's while the log is behind. */
struct wire_members membership_newest(const struct arbiter *arbiter,
                                      const struct mailbox_facts *facts);

/* Formats a set of nodes as "0,1,2", or "none". Returns ret_text. */
const char *membership_text(uint8_t nodes, char ret_text[MEMBERSHIP_TEXT_BYTES]);

/* If the voters span several zones, returns those of a zone whose loss would cost the quorum or
 * that is a quorum by itself. Otherwise returns 0, as it does if a voter has not registered. Voters
 * without a zone count as one zone. */
uint8_t membership_crowded(const struct arbiter_member registrations[WIRE_NODES_MAX],
                           uint8_t voters, uint8_t quorum);

/* Whether these voters replicate the state, but cannot recover from the restart of one of them. */
bool membership_is_fragile(const struct control_config *config, uint8_t voters, uint8_t quorum);

#endif
