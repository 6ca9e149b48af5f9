/* admin_look: who may reach the admin port, as a line of --preflight. */
#ifndef MAROON_ADMIN_LOOK_H
#define MAROON_ADMIN_LOOK_H

#include "hugepages/preflight/preflight.h"

/* A preflight_look. */
void admin_look(struct preflight *preflight, const struct config *config);

#endif
