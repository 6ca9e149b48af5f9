/* control_config: validates the control plane's configuration, and derives the node's identity.
 *
 * Threads: any; no state.
 * Errors: a refusal is logged with the allowed values. */
#ifndef MAROON_CONTROL_CONFIG_H
#define MAROON_CONTROL_CONFIG_H

#include <stdint.h>

#include "controlplane/arbiter/arbiter.h"
#include "controlplane/control.h"

/* Returns 0 or MRN_ERR_INVALID. Reads the token file. */
int control_config_check(const struct control_config *config);

/* Fills in this node's identity in the arbiter's cluster. Leaves the process token unchanged. */
void control_config_identity(const struct control_config *config, const struct arbiter *arbiter,
                             struct control_identity *identity);

#endif
