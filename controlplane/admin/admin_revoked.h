/* The routes GET /v1/revoked and POST /v1/revoke (docs/reference/admin-api.md).
 *
 * Threads: the loop's. */
#ifndef MAROON_ADMIN_REVOKED_H
#define MAROON_ADMIN_REVOKED_H

#include "controlplane/admin/admin_request.h"

admin_handler admin_revoked_get, admin_revoke;

#endif
