/* admin_archive: GET /v1/archive, which relays dumps to a caller that has no access to the object store.
 *
 * `?prefix=` lists manifests. `?name=` returns an object that the node has checked against its name, and
 * decrypted.
 *
 * Threads: the loop's, and one that is started by the first request. */
#ifndef MAROON_ADMIN_ARCHIVE_H
#define MAROON_ADMIN_ARCHIVE_H

#include "controlplane/admin/admin_request.h"

admin_handler admin_archive_get;

/* Ends the requests that wait. Accepts NULL. */
void admin_archive_stop(struct admin_archive *archive);

#endif
