/* trail: the catch-up log of a node without a journal. From the start of a snapshot for a peer,
 * the node appends its executed epochs to a file (proto/wire_record.h). The peer needs them
 * after it has loaded the snapshot, when they are no longer in memory.
 *
 *   off --begin--> on --no peer was behind for TRAIL_NEEDED_NS, or a failure--> ending --> off
 *
 * One trail serves all snapshots that start while it is on. The file may be read at any time, so
 * its last record may be incomplete. It is deleted when the trail ends.
 * Threads: the execute stage's. A background thread writes, so no function waits for the disk.
 * Ownership: arguments are copied. */
#ifndef MAROON_TRAIL_H
#define MAROON_TRAIL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Longer than the time for which a snapshot is reused for other peers. */
#define TRAIL_NEEDED_NS UINT64_C(30000000000)
#define TRAIL_NAME "stretch-since" /* in data_dir/tmp, which each start empties */

struct trail;
struct runtime_body;

/* `bytes_max` limits the file. Returns 0, MRN_ERR_IO or MRN_ERR_NO_MEMORY. */
int trail_open(const char *path, uint64_t bytes_max, struct trail **ret_trail);
void trail_close(struct trail *trail); /* NULL is allowed */

/* Returns false while the previous trail is ending; the snapshot must then wait. */
bool trail_begin(struct trail *trail, uint64_t now_ns);
bool trail_goes_on(const struct trail *trail);

/* Appends an executed epoch: its canonical bytes, and its bodies in execution order. */
void trail_add(struct trail *trail, const void *epoch, const struct runtime_body *bodies,
               uint32_t body_count);

/* Call regularly. `behind`: a peer needs epochs that are no longer in memory. Returns false once
 * the trail is off. */
bool trail_poll(struct trail *trail, uint64_t now_ns, bool behind);

/* Trails that ended while they may have been needed, and why the last one did: TOO_LARGE (it
 * reached bytes_max), FULL (the disk did not keep up, or is full), IO or NO_MEMORY. */
uint64_t trail_losses(const struct trail *trail, int *ret_error);

/* Writes a record in trail_add's format, and returns its length. `at` may be NULL. */
size_t trail_record(void *at, const void *epoch, const struct runtime_body *bodies,
                    uint32_t body_count);

#endif
