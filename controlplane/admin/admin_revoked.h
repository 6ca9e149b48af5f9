/* The routes GET /v1/revoked and POST /v1/revoke.
 *
 * The POST gets 200 once the name is in etcd, or on the disk of a node without etcd. It gets 409 if security
 * is off, the list is full, or the name is in use and `force` is absent. A node knows only the peers that
 * are connected to it, so a client first asks every node with GET ?name=. After a 503, the node may already
 * refuse the name, and keeps trying to store it.
 *
 * Threads: the loop's. */
#ifndef MAROON_ADMIN_REVOKED_H
#define MAROON_ADMIN_REVOKED_H

#include "controlplane/admin/admin_request.h"

admin_handler admin_revoked_get, admin_revoke;

#endif
