/* ctl_admin: sends an admin command. It finds the leader, retries through failovers, stalls and
 * transient refusals, and waits for the outcome.
 *
 * A request may arrive more than once. It must therefore carry a nonce (see ctl_order) or name the state
 * to reach. It is resent only after `check` has found no trace of it.
 *
 * Threads: one; calls block. Ownership: all pointers stay the caller's. Errors: reported on stderr. */
#ifndef MAROON_CTL_ADMIN_H
#define MAROON_CTL_ADMIN_H

#include "controlplane/admin/admin_reason.h"
#include "ctl/ctl_discovery.h"

#define CTL_ADMIN_WAIT_S 30

struct ctl_response {
    enum admin_reason reason;
    char message[512];
};

enum ctl_admin_state {
    CTL_ADMIN_SEND, /* the command has had no effect yet */
    CTL_ADMIN_WAIT, /* it is in progress, or cannot be sent yet */
    CTL_ADMIN_DONE,
    CTL_ADMIN_FAILED /* the cause has been reported */
};

/* What `check` is told about the command so far. */
struct ctl_admin_attempt {
    const struct ctl_options *options;
    const char *address;   /* of the leader */
    const json_t *status;  /* its /v1/status */
    bool may_have_arrived; /* at any leader */
    bool is_accepted;      /* by this leader, in its current term */
    const char *path;      /* of the next request; `check` may replace it */
    uint64_t progress;     /* `check` may change this number, which restarts the time limit */
};

struct ctl_admin_command {
    const char *path; /* with the query */
    const void *body;
    size_t body_bytes;
    const char *node; /* sends it to this address instead of the leader; `status` is then NULL */
    /* Looks for the outcome, before each request and between them. NULL: acceptance is enough. */
    enum ctl_admin_state (*check)(void *context, struct ctl_admin_attempt *attempt);
    void *context;
    uint64_t wait_s;    /* the time limit; 0: CTL_ADMIN_WAIT_S */
    const char *advice; /* for a command that has no outcome by then; may be NULL */
};

/* Returns whether the command is done. */
bool ctl_admin_run(const struct ctl_options *options, const struct ctl_admin_command *command);

/* Sends one request, and reports nothing. For callers that plan each request from the cluster's state. */
struct ctl_response ctl_admin_post(const char *address, const char *path, const void *body,
                                   size_t body_bytes);

#endif
