/* admin_readers: what a node does for maroon-reader.
 *
 *   GET /v1/reader                        registers a reader, for which the node then retains epochs
 *   GET /v1/log-range?after=N&follow=1    streams epochs from memory as they are executed
 *
 * A stream has the records of proto/wire_record.h, and after a second without an epoch a keep-alive: a head
 * alone. It also ends when the node loads a snapshot, or no longer accepts the client's credential. A node
 * serves up to 32 readers.
 *
 * While there is no reader, the tap is closed and no timer runs. A reader that falls behind the recent log
 * loses its stream and catches up with ordinary log ranges, so it never holds memory or delays the node.
 * Threads: the loop's. */
#ifndef MAROON_ADMIN_READERS_H
#define MAROON_ADMIN_READERS_H

#include "controlplane/admin/admin_request.h"

#define ADMIN_READERS_MAX 32 /* registrations; the same number of streams */
#define ADMIN_READER_RETAINED_MS 300000

/* `admin` has its setup. NULL without memory. */
struct admin_readers *admin_readers_open(struct admin *admin);

/* Ends all streams, and stops using the mailbox. Both functions accept NULL. */
void admin_readers_stop(struct admin_readers *readers);
void admin_readers_close(struct admin_readers *readers); /* after libmicrohttpd has stopped */

admin_handler admin_readers_register;

/* Responds with a stream. Returns false, without a response, if the next epoch is not in memory. */
bool admin_readers_stream(struct admin_request *request, uint64_t after,
                          enum MHD_Result *ret_result);

/* The member `readers` of /v1/status. Accepts NULL. */
json_t *admin_readers_json(const struct admin_readers *readers);

#endif
