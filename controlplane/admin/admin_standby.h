/* The admin port of a node that waits to be added to a cluster. /healthz responds with status 200,
 * so that a supervisor does not restart the node, and every other path with 503. It serves plain
 * HTTP only, and reveals nothing about the cluster.
 *
 * Threads: the one that calls control_prepare. */
#ifndef MAROON_ADMIN_STANDBY_H
#define MAROON_ADMIN_STANDBY_H

struct admin;

/* Serves pending requests without blocking, and starts listening if necessary. Both functions
 * accept NULL. */
void admin_standby_serve(struct admin *admin);

/* Call this before admin_start. New connections wait in the port's backlog until then. */
void admin_standby_stop(struct admin *admin);

#endif
