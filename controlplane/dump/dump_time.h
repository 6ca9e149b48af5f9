/* dump_time: finds the last epoch in a store up to a logical time.
 *
 * Threads: one that may wait.
 * Errors, with a message in `text` (DUMP_TEXT_BYTES): NOT_FOUND (the time is in a gap, or before all dumps),
 * INVALID (the clock was rewound, and passed that time twice), and those of dump_history.h. */
#ifndef MAROON_DUMP_TIME_H
#define MAROON_DUMP_TIME_H

#include "controlplane/dump/dump_store.h"

/* If *cluster_id is 0, it receives the id of the last cluster that had started by that time. */
int dump_time_find(struct dump_store *store, const struct dump_key *key, uint64_t time_us,
                   uint64_t *cluster_id, uint64_t *ret_seq, char *text);

#define DUMP_TIME_BYTES 40

/* "2026-01-31 14:05:00.250000 UTC". It has all digits, so that --to-time finds the same epoch. */
const char *dump_time_text(uint64_t time_us, char ret_text[DUMP_TIME_BYTES]);

#endif
