/* replay: `maroonctl replay ID`, which executes a past call again and prints what it does.
 *
 * Threads: one. Errors: reported on stderr. */
#ifndef MAROON_CTL_REPLAY_H
#define MAROON_CTL_REPLAY_H

#include "ctl/history/history.h"
#include "ctl/replay/replay_trace.h"

/* Returns the exit status. */
int ctl_replay(const struct ctl_options *options);

/* ---- shared by the files of this command ---- */

/* The ids of other calls are not in the log. */
bool replay_is_of_client(uint64_t call);
bool replay_has_transaction(const struct runtime_epoch *epoch, uint64_t call);

/* replay_changed.c: traces the call in the changed version. The history needs room for two runtimes. */
bool replay_changed(struct history *history, struct history_version *version, uint64_t call,
                    bool all, struct replay_trace_status *ret_status);

#endif
