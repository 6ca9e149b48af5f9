/* Sets the MEMBERS record of a state: in an epoch, or for a restore that keeps the membership.
 *
 * Threads: the runtime's. */
#ifndef MAROON_RUNTIME_STATE_MEMBERS_H
#define MAROON_RUNTIME_STATE_MEMBERS_H

#include "runtime/runtime.h"

/* Returns 0, or MRN_ERR_INVALID below FEATURE_MEMBERSHIP. */
int runtime_members_store(struct runtime *runtime, const struct wire_members *record);

#endif
