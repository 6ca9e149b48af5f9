/* admin_requests: the request of an external call as masked JSON, for `maroonctl task held` and the console.
 *
 * Threads: the loop's. Ownership: the caller frees the returned text. */
#ifndef MAROON_ADMIN_REQUESTS_H
#define MAROON_ADMIN_REQUESTS_H

#include "controlplane/admin/admin_deploy.h"
#include "proto/tasks.pb-c.h"

/* Returns NULL if the request is too long for one read, or no version declares its method. */
char *admin_requests_show(const struct admin_setup *setup, const Maroon__V1__Ask *ask);

#endif
