/* key_sealing: moves the oldest records of a long log into a file, from level 10 on.
 *
 *   a log holds a file's worth --> copy and hash --> put the file --> drop the records from the log
 *
 * One file is sealed at a time. Every epoch does a part for the logical time that has passed, plus four
 * times the bytes that it has appended. So sealing outruns any load, and never comes in a burst. A record
 * stays in the log until the locator has it, and the log does not expire meanwhile.
 *
 * Threads and errors: as key_store.h. */
#ifndef MAROON_RUNTIME_KEY_SEALING_H
#define MAROON_RUNTIME_KEY_SEALING_H

#include <stdbool.h>
#include <stdint.h>

struct runtime;

/* The size at which a file is complete, under this idempotency-bytes. */
uint64_t runtime_key_file_bytes(uint64_t limit_bytes);

/* At the start of an epoch, before the state has its time. */
void runtime_key_sealing_begin(struct runtime *runtime, uint64_t logical_time_us);
/* At its end. */
void runtime_key_sealing_step(struct runtime *runtime);
/* The logical time of the next step in an idle cluster, or UINT64_MAX. */
uint64_t runtime_key_sealing_due_us(const struct runtime *runtime);

#endif
