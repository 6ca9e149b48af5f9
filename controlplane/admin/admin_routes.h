/* admin_routes: the table of the admin port's routes, and the handlers of most of them.
 *
 * Threads: the loop's. */
#ifndef MAROON_ADMIN_ROUTES_H
#define MAROON_ADMIN_ROUTES_H

#include "controlplane/admin/admin_request.h"

enum admin_method {
    ADMIN_GET, /* and HEAD */
    ADMIN_POST /* a change */
};

struct admin_route {
    enum admin_method method;
    const char *path;
    enum identity_role role; /* that a secured node requires */
    admin_handler *answer;
};

/* The route with this path and method, or else one with this path, or NULL. */
const struct admin_route *admin_route_find(const char *url, enum admin_method method);

/* Whether the route takes a file as its body. */
bool admin_route_takes_file(const struct admin_route *route);

/* Whether it takes a small JSON body: see admin_request_json. */
bool admin_route_takes_json(const struct admin_route *route);

/* Suspends a change until its record is in the audit log, for at most a second. */
void admin_wait_for_audit(struct admin *admin, struct admin_request *request);

/* Resumes the requests that wait for an epoch or the audit log: all, or those whose wait is over. */
void admin_waiting_look(struct admin *admin, bool all);

#endif
