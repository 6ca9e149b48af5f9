/* executor: owns the reader's runtime. It loads a state, executes epochs, compiles deployed modules, and
 * passes everything to the recorder.
 *
 * Threads: the follower's. The functions take the state lock as they need it.
 * Errors: enum mrn_error, and a message in `ret_error`. */
#ifndef MAROON_READER_EXECUTOR_H
#define MAROON_READER_EXECUTOR_H

#include "proto/wire_record.h"
#include "reader/reader.h"

struct executor;

struct executor *executor_open(struct reader *reader); /* NULL without memory */
void executor_close(struct executor *executor);        /* accepts NULL */

/* Loads a snapshot file and starts to serve it. With `resume`, the recorder keeps what it has up to that
 * epoch; otherwise it is emptied. `genesis_hash` is NULL if it is unknown.
 * UNSUPPORTED: the state has another level or other applications. */
int executor_load(struct executor *executor, const char *path, uint64_t cluster_id,
                  const struct wire_hash *genesis_hash, bool resume,
                  char ret_error[READER_ERROR_BYTES]);

/* Frees the state. The reader must no longer be in the phase READER_FOLLOWING. */
void executor_unload(struct executor *executor);

/* Executes the next epoch, and waits for the compiler if necessary. Its changes become visible with
 * executor_publish. These errors leave the state as it was:
 *   NOT_FOUND  the record is malformed, or does not follow our last epoch
 *   CLOSED     the reader is stopping
 * After any other, the reader no longer serves data and the state must be unloaded. */
int executor_execute(struct executor *executor, const struct wire_record *record,
                     char ret_error[READER_ERROR_BYTES]);
int executor_publish(struct executor *executor, char ret_error[READER_ERROR_BYTES]);

/* Does a little background work: modules and indexes of staged versions. Returns whether more is left. */
bool executor_prepare(struct executor *executor);

const struct wire_hash *executor_epoch_hash(const struct executor *executor);

/* The result hash at a recent epoch. NULL if that epoch is too old or has not been executed. */
const struct wire_hash *executor_result_hash(const struct executor *executor, uint64_t epoch);

#endif
