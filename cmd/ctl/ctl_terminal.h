/* ctl_terminal: keeps text that came from clients, nodes or stores from controlling the operator's
 * terminal. Control characters and direction overrides are written as \uXXXX, which is also valid inside
 * a JSON string. Bytes that are not UTF-8 become U+FFFD.
 *
 * Threads: stdio's locks apply. Errors: exits when out of memory. */
#ifndef MAROON_CTL_TERMINAL_H
#define MAROON_CTL_TERMINAL_H

#include <stdio.h>

/* Replaces stdout and stderr with streams that escape everything written to them, except newlines and
 * tabs. Call it once, before any output. The streams have no file descriptors. */
void ctl_terminal_protect(void);

/* Writes the program's own control sequence to stdout or stderr, without escaping it. */
void ctl_terminal_control(FILE *stream, const char *sequence);

/* Shows the program's own text, unescaped, as a temporary line on stderr, which must be a terminal. The
 * next output to either protected stream erases it, and so does NULL. */
void ctl_terminal_status(const char *line);

/* Prints text that must stay on one line to stdout: newlines and tabs are escaped too. */
void ctl_terminal_inline(const char *text);

#endif
