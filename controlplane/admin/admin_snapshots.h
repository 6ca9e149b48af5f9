/* admin_snapshots: GET /v1/snapshot, which sends a snapshot as one plain file.
 *
 *   /v1/snapshot?newer_than=SEQ   the state of an epoch after SEQ, which Maroon-Epoch gives; 503 after
 *                                 60 s without progress. With poll=1: 202 after 20 s, so ask again
 *   /v1/snapshot?kept=1           the oldest snapshot on disk that the journal continues, or 404
 *   /v1/key-file?name=NAME        a key file, unverified; with directory=1, only its directory
 *
 * Threads: the loop's. */
#ifndef MAROON_ADMIN_SNAPSHOTS_H
#define MAROON_ADMIN_SNAPSHOTS_H

#include "controlplane/admin/admin_request.h"

admin_handler admin_snapshots_get;

/* GET /v1/key-file. */
enum MHD_Result admin_snapshots_key_file(struct admin *admin, struct admin_request *request);

#endif
