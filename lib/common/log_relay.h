/* log_relay: keeps a slow reader of standard error from blocking the process.
 *
 *   any thread --write--> fd 2, a nonblocking pipe --relay thread--> the original standard error
 *
 * All output to fd 2 takes this path, including that of libraries and failed assertions. While
 * the reader is stalled (Ctrl-S, a stuck log collector, a full disk), the oldest MiB is kept and
 * later lines are dropped. Their number is logged when the reader resumes. At exit, or on a
 * crash, the pipe is flushed for up to 1 s.
 *
 * A process has one relay, whose thread never stops. Sanitized builds have none, because a sanitizer
 * exits without flushing it. */
#ifndef MAROON_LOG_RELAY_H
#define MAROON_LOG_RELAY_H

#include <stdbool.h>
#include <stdint.h>

/* Call once, before any thread is pinned to a CPU. Returns 0, or MRN_ERR_IO with standard error
 * unchanged. */
int log_relay_start(void);

/* Flushes the pipe, and restores the original standard error. Call it before exec or _exit. */
void log_relay_stop(void);

/* Counts a line that could not be written to fd 2. */
void log_relay_lose(void);

/* Lines lost since the start. */
uint64_t log_relay_lost(void);

/* Whether the log is read on a terminal. */
bool log_relay_is_terminal(void);

#endif
