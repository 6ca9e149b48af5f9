/* control_config: what a control plane asks of its configuration, and what follows from it.
 *
 * Threads: any; no state.
 * Errors: a refusal is logged with what is allowed. */
#ifndef MAROON_CONTROL_CONFIG_H
#define MAROON_CONTROL_CONFIG_H

#include <stdint.h>

#include "controlplane/arbiter/arbiter.h"
#include "controlplane/control.h"

/* Returns 0 or MRN_ERR_INVALID. Reads the token file. */
int control_config_check(const struct control_config *config);

/* Who this node is in the cluster that the arbiter has found or made. The process token stays. */
void control_config_identity(const struct control_config *config, const struct arbiter *arbiter,
                             struct control_identity *identity);

#endif
