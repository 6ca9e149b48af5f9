/* admin_look: the --preflight check of the admin port's exposure. */
#ifndef MAROON_ADMIN_LOOK_H
#define MAROON_ADMIN_LOOK_H

#include "hugepages/preflight/preflight.h"

/* A preflight_look. */
void admin_look(struct preflight *preflight, const struct config *config);

#endif
