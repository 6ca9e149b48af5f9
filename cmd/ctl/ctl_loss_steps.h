/* ctl_loss_steps: leads the nodes through the steps of controlplane/loss.h, for `restore` and `accept-loss`.
 *
 * Threads: one; calls block. Errors: reported on stderr. From ctl_loss_stop on, SIGINT and SIGTERM make the current step
 * fail, so that the nodes restart instead of staying stopped. */
#ifndef MAROON_CTL_LOSS_STEPS_H
#define MAROON_CTL_LOSS_STEPS_H

#include "ctl/ctl.h"
#include "ctl/loss_survey.h"

#define CTL_LOSS_WAIT_S 120

struct ctl_loss_attempt {
    const struct ctl_options *options;
    uint64_t id;
    bool restores_backup;      /* the command is `restore` */
    struct loss_survey survey; /* its statuses are from before the attempt */
};

/* Returns the status of a node, which may be empty, or NULL. The caller frees it. Reports nothing. */
json_t *ctl_loss_status(const char *address);

bool ctl_loss_stop(struct ctl_loss_attempt *attempt);
/* Runs the step `restore` on survey.source. `query` has the arguments that choose the history. */
bool ctl_loss_restore(struct ctl_loss_attempt *attempt, const char *query);
/* Copies and installs the state if `is_prepared`, restarts the nodes in any case, and waits until they serve. */
bool ctl_loss_finish(struct ctl_loss_attempt *attempt, bool is_prepared);
/* Completes an attempt that was installed, and undoes any other. Does not wait. */
void ctl_loss_restart(const struct ctl_loss_attempt *attempt);

bool ctl_loss_is_interrupted(void);

#endif
