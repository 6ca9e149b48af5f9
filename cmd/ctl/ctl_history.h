/* ctl_history: the events of a durable call, for `task show --history`. They come from a reader with
 * --reader, and otherwise from executing the recorded epochs again (ctl/history/history.h).
 *
 * Threads: one. Errors: false, after a message on stderr. */
#ifndef MAROON_CTL_HISTORY_H
#define MAROON_CTL_HISTORY_H

#include "ctl/ctl.h"

/* Prints a line for each step and each row that a step wrote. `begun_us` is when the call started. */
bool ctl_history(const struct ctl_options *options, uint64_t id, uint64_t begun_us);

/* Finds the epoch of the first event that a reader has of any call. */
bool ctl_history_first_epoch(const char *reader, uint64_t id, uint64_t *ret_epoch);

#endif
