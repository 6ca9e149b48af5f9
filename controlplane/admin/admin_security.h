/* admin_security: GET /v1/security, and a node's alarms about security. Both also
 * work with security off. docs/reference/admin-api.md describes the response.
 *
 * Threads: the loop's. */
#ifndef MAROON_ADMIN_SECURITY_H
#define MAROON_ADMIN_SECURITY_H

#include "controlplane/admin/admin_request.h"

admin_handler admin_security_get;

/* Appends a sentence to the array for each alarm. */
void admin_security_alarms(const struct admin_setup *setup, json_t *alarms);

#endif
