/* admin_security: GET /v1/security, which also works with security off.
 * docs/reference/admin-api.md describes the response.
 *
 * Threads: the loop's. */
#ifndef MAROON_ADMIN_SECURITY_H
#define MAROON_ADMIN_SECURITY_H

#include "controlplane/admin/admin_request.h"

admin_handler admin_security_get;

#endif
