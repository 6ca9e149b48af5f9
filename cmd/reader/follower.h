/* follower: the thread that keeps the reader's state current.
 *
 *   load the checkpoint, or else a node's snapshot --> execute a node's log --> try another node
 *        ^                                                                          |
 *        '-- the cluster id changed, or neither nodes nor store have the next epoch-'
 *
 * It stops serving data if its results differ from the nodes', or the cluster's level is unknown.
 * Threads: the main thread starts and joins it. */
#ifndef MAROON_READER_FOLLOWER_H
#define MAROON_READER_FOLLOWER_H

#include "reader/reader.h"

struct follower;

struct follower *follower_start(struct reader *reader); /* NULL after an error */

/* Waits until the thread has written a last checkpoint; reader_is_stopping must be true. Accepts NULL. */
void follower_join(struct follower *follower);

#endif
