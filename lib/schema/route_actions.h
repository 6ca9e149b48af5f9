/* route_actions: actions that have (maroon.allow), which gateways serve to clients straight from a
 * worker (docs/reference/actions.md). They are among a schema's external methods, and nothing calls them.
 *
 * Nodes refuse (maroon.allow) in an external service, so the generator moves the rules to another option.
 *
 * Purity: memory only.
 * Threads: any. */
#ifndef MAROON_SCHEMA_ROUTE_ACTIONS_H
#define MAROON_SCHEMA_ROUTE_ACTIONS_H

#include "schema/schema.h"

#define SCHEMA_ROUTE_ACCESS_OPTION 50792
#define SCHEMA_ROLE_WORKER "worker" /* of the client `app`, in `app dev` and in tests */

static inline bool schema_is_route_action(const struct schema_method *method) {
    return method->action && method->allow.count > 0;
}

/* As schema_access_read, for an action. */
bool schema_route_access_read(void **chain, const void *options, struct schema_access *ret_access);

#endif
