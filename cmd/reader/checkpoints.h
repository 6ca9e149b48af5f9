/* checkpoints: the snapshots in data-dir from which the reader restarts.
 *
 * A checkpoint is written a few pages at a time between epochs, while execution continues. It replaces the
 * previous one only after the change feed has been synced up to its epoch. Like a node's
 * snapshot, it is a full file and deltas (dataplane/stages/snapshot_plan.h).
 *
 * Threads: the follower's. Another thread writes the file.
 * Errors: a checkpoint that fails raises an alarm and is tried again later. */
#ifndef MAROON_READER_CHECKPOINTS_H
#define MAROON_READER_CHECKPOINTS_H

#include "dataplane/stages/snapshots.h"
#include "reader/reader.h"

struct checkpoints;

struct checkpoints *checkpoints_open(struct reader *reader); /* NULL after an error */
void checkpoints_close(struct checkpoints *checkpoints);     /* accepts NULL */

/* Returns whether there is a checkpoint, and its newest file and cluster. The next one builds on it. */
bool checkpoints_newest(struct checkpoints *checkpoints, char ret_path[SNAPSHOTS_PATH_MAX],
                        uint64_t *ret_cluster_id);

/* Gives up the checkpoint that is being written. Call it before the state is unloaded. */
void checkpoints_abandon(struct checkpoints *checkpoints);

/* Deletes all checkpoints. */
void checkpoints_discard(struct checkpoints *checkpoints);

/* Makes the snapshot that has just been loaded from `path` the first checkpoint; the file is moved. */
void checkpoints_adopt(struct checkpoints *checkpoints, const char *path);

/* Begins or continues a checkpoint if one is due. Returns whether one is in progress. */
bool checkpoints_poll(struct checkpoints *checkpoints);

/* Brings the checkpoint up to date before a shutdown, unless that takes too long. */
void checkpoints_finish(struct checkpoints *checkpoints);

#endif
