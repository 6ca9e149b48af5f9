/* `maroonctl cert revoked`. Threads: one. */
#ifndef MAROON_CTL_REVOKE_H
#define MAROON_CTL_REVOKE_H

#include "ctl/ctl.h"

/* Prints the names that any node has revoked. Returns the exit status. */
int ctl_cert_revoked(const struct ctl_options *options);

#endif
