/* reader: a read replica outside the protocol, as its HTTP handlers see it.
 *
 * The executor thread loads a snapshot, fetches committed epochs from a node's admin port and executes
 * them. It takes the state lock for one epoch at a time.
 *
 * Threads: any thread may call these functions. They may block.
 * Ownership: a reader outlives all of its requests. */
#ifndef MAROON_READER_H
#define MAROON_READER_H

#include <stdbool.h>
#include <stdint.h>

#define READER_ERROR_BYTES 512

struct config;
struct reader;
struct nodes_view;
struct recorder;
struct runtime;
struct security;

struct reader_position {
    uint64_t cluster_id;
    uint64_t epoch;   /* the last one that was executed */
    uint64_t time_us; /* its logical time */
};

const struct config *reader_config(const struct reader *reader);
struct recorder *reader_recorder(struct reader *reader);
struct security *reader_security(const struct reader *reader); /* NULL: security is off */

/* Copies what the reader knows about the nodes; see nodes_view.h. */
void reader_nodes(const struct reader *reader, struct nodes_view *ret_view);

/* Takes the state lock and returns the runtime, which is between two epochs. The caller may read it, or
 * fork, and must call reader_unlock soon: the reader does not follow the cluster meanwhile.
 * Returns NULL, without the lock, if the reader does not serve data: it is still loading, its results
 * differ from the nodes', or the cluster is at an unknown level. `ret_error` then gives the reason. */
struct runtime *reader_lock(struct reader *reader, struct reader_position *ret_position,
                            char ret_error[READER_ERROR_BYTES]);
void reader_unlock(struct reader *reader);

/* As reader_lock, but it takes no lock and returns only whether the reader serves data. */
bool reader_position(struct reader *reader, struct reader_position *ret_position,
                     char ret_error[READER_ERROR_BYTES]);

/* Asks the nodes for the cluster's committed epoch, and waits until it has been executed here. Returns
 * false if that took longer than the timeout, or no node responded: the state may then be stale. */
bool reader_wait_until_current(struct reader *reader, uint32_t timeout_ms);

/* True once the process is shutting down. A handler that waits in a loop must then return. */
bool reader_is_stopping(const struct reader *reader);

#endif
