/* admin_confirm: submits a sink's confirmation that it has stored a table's expired rows.
 *
 *   POST /v1/expired/confirm?cluster=N&id=N&epoch=N[&owner=N&take_over=0|1]   leader only; 202 once it is queued
 *
 * Threads: the loop's. */
#ifndef MAROON_ADMIN_CONFIRM_H
#define MAROON_ADMIN_CONFIRM_H

#include "controlplane/admin/admin_request.h"

admin_handler admin_confirm_archive;

#endif
