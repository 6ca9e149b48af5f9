/* log_relay: nobody in this process waits for whoever reads its standard error.
 *
 *   any thread --write--> fd 2, a pipe that never blocks
 *       --a thread of its own--> the standard error that we were given
 *
 * Everything that is written to fd 2 goes this way, that of libraries and failed assertions too.
 * While nobody reads (a terminal after Ctrl-S, a log collector that stands still, a full disk) the
 * oldest MiB is kept and later lines are lost; how many is told once somebody reads again. At the
 * end of the process, and when it crashes, what is in the pipe is written first, for at most 1 s.
 *
 * One for a process, never ended. Not in builds with sanitizers, whose reports end the process by
 * themselves: there standard error stays as it was. */
#ifndef MAROON_LOG_RELAY_H
#define MAROON_LOG_RELAY_H

#include <stdbool.h>
#include <stdint.h>

/* Call it once, before there are threads with a CPU of their own. Returns 0, or MRN_ERR_IO: then
 * standard error is as it was. */
int log_relay_start(void);

/* A line could not be written to fd 2. */
void log_relay_lose(void);

/* Lines lost since the start. */
uint64_t log_relay_lost(void);

/* Whether the log is read on a terminal. */
bool log_relay_is_terminal(void);

#endif
