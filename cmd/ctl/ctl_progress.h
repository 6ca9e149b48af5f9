/* ctl_progress: one line on stderr that shows how far a long operation is. It appears only on a terminal,
 * and any other output erases it (ctl_terminal.h), so messages need no coordination with it.
 *
 * Threads: one. Errors: none; a line that cannot be written is dropped. */
#ifndef MAROON_CTL_PROGRESS_H
#define MAROON_CTL_PROGRESS_H

#include <stdbool.h>
#include <stdint.h>

/* Turns the display on, if stderr is a terminal that can erase a line, or off. It starts off. */
void ctl_progress_enable(bool enable);

/* Reports that `done` of `total` units are finished. A total of 0 is unknown. The unit is a plural such as
 * "nodes", where "bytes" are scaled; with NULL, only the elapsed time is shown. A new label starts a new
 * operation, and must stay valid until that ends. Call it freely: redraws are rate-limited. */
void ctl_progress(const char *label, uint64_t done, uint64_t total, const char *unit);

/* The same for an operation that CI may wait minutes for: without a terminal, prints a line every 10 s. */
void ctl_progress_logged(const char *label, uint64_t done, uint64_t total, const char *unit);

/* Erases the line. */
void ctl_progress_end(void);

/* Ends any progress line, and prints "maroonctl: " and an error. Returns false. */
__attribute__((format(printf, 1, 2))) bool ctl_fail(const char *format, ...);

#endif
