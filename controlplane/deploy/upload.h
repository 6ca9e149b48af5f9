/* upload: copies a module into the cluster's state, through admin commands on the leader.
 *
 *   file --check--> OFFER, PIECE ... --> mailbox --> replica --> state --> codes page
 *
 * An upload continues from what the state already has, so after a failover the client sends the
 * same file to the new leader. Lost pieces are submitted again.
 * Threads: the loop's. Validation can be slow, so it runs on a separate thread. */
#ifndef MAROON_UPLOAD_H
#define MAROON_UPLOAD_H

#include "common/loop.h"
#include "common/mailbox.h"

struct upload;

#define UPLOAD_ERROR_BYTES 512

/* Returns whether the file is a valid module, or writes the reason. Runs on a separate thread. */
typedef bool (*upload_check)(const void *file, size_t file_bytes,
                             char ret_error[UPLOAD_ERROR_BYTES]);

/* NULL: no memory */
struct upload *upload_create(struct loop *loop, struct mailbox *mailbox, upload_check check);
void upload_destroy(struct upload *upload); /* accepts NULL */

/* Starts an upload, or continues that of the same file. Takes ownership of the malloc'ed `file`,
 * even on failure. Returns MRN_ERR_EXISTS while another file is being uploaded, or NO_MEMORY if
 * no thread can start. upload_error reports an invalid module. */
int upload_begin(struct upload *upload, void *file, uint32_t file_bytes,
                 const struct wire_hash *code);

/* Whether an upload is in progress, and the hash of its module. */
bool upload_runs(const struct upload *upload, struct wire_hash *ret_code);
/* Returns why the last upload failed, or "". */
const char *upload_error(const struct upload *upload);

#endif
