/* admin_security: GET /v1/security, which also works with security off.
 *
 * `nodes` and `gateways` describe each link, and `plaintext` the senders that `required` would refuse.
 * The lists are empty with security off; `reporting` is false then, and if they are older than 5 s. A CA
 * is identified by 16 hex digits of the SHA-256 of its public key. Numbers are JSON numbers.
 *
 * Threads: the loop's. */
#ifndef MAROON_ADMIN_SECURITY_H
#define MAROON_ADMIN_SECURITY_H

#include "controlplane/admin/admin_request.h"

admin_handler admin_security_get;

#endif
