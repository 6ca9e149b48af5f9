/* admin_loss_legacy: POST /v1/accept-loss, as older releases of maroonctl send it. It is refused from level 10.
 *
 * Threads: the loop's. */
#ifndef MAROON_ADMIN_LOSS_LEGACY_H
#define MAROON_ADMIN_LOSS_LEGACY_H

#include "controlplane/admin/admin_request.h"

admin_handler admin_loss_legacy_accept;

#endif
