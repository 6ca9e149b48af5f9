/* recorder: observes the reader's execution, and stores the change feed, the steps of durable calls and
 * log lines on disk, within `changes-bytes`.
 *
 *   open --attach--> recording --begin_epoch, on_result ..., end_epoch--> recording --detach--> open
 *
 * Threads: the reader's executor calls these functions, with the state lock. Handlers read what has been
 * recorded from their own threads, and never block the executor.
 * Errors: a negative maroon/error.h code and a message. After an error the caller must attach again. */
#ifndef MAROON_READER_RECORDER_H
#define MAROON_READER_RECORDER_H

#include "reader/reader.h"

struct runtime_epoch;
struct runtime_result;

/* Opens or creates the store in `directory`. */
int recorder_open(const char *directory, uint64_t limit_bytes, struct recorder **ret_recorder,
                  char ret_error[READER_ERROR_BYTES]);
void recorder_close(struct recorder *recorder); /* accepts NULL */

/* Starts to record `runtime`, which is at `position`, and becomes its observer and step callback. If the store
 * has that position, it is cut back to it. Otherwise it is emptied, and older cursors are gone. */
int recorder_attach(struct recorder *recorder, struct runtime *runtime,
                    const struct reader_position *position, char ret_error[READER_ERROR_BYTES]);

/* Call this before the runtime is closed or restored. */
void recorder_detach(struct recorder *recorder);

/* Called once before an epoch, even if runtime_execute_epoch must be tried several times. */
void recorder_begin_epoch(struct recorder *recorder, const struct runtime_epoch *epoch);

/* The callback for runtime_execute_epoch; its `user` is the recorder. */
void recorder_on_result(void *recorder, const struct runtime_result *result);

/* Called after the epoch has been executed. Its records are not visible yet. */
int recorder_end_epoch(struct recorder *recorder, char ret_error[READER_ERROR_BYTES]);

/* Makes all ended epochs visible to clients. The executor calls it after each batch of epochs. */
int recorder_publish(struct recorder *recorder, char ret_error[READER_ERROR_BYTES]);

/* Makes all ended epochs durable. A checkpoint of the state may be published only after this. */
int recorder_sync(struct recorder *recorder, char ret_error[READER_ERROR_BYTES]);

#endif
