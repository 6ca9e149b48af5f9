/* admin_snapshots: GET /v1/snapshot, which sends a snapshot as one plain file.
 *
 * Threads: the loop's. */
#ifndef MAROON_ADMIN_SNAPSHOTS_H
#define MAROON_ADMIN_SNAPSHOTS_H

#include "controlplane/admin/admin_request.h"

admin_handler admin_snapshots_get;

/* GET /v1/key-file. */
enum MHD_Result admin_snapshots_key_file(struct admin *admin, struct admin_request *request);

#endif
