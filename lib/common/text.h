/* text: sanitizes untrusted text (from peers, etcd, files and clients) for log lines and JSON.
 *
 * Pure, any thread, no errors. */
#ifndef MAROON_TEXT_H
#define MAROON_TEXT_H

#include <stdbool.h>
#include <stddef.h>

/* Replaces each byte of invalid UTF-8 and of control characters, including C1 and bidirectional
 * controls, with '?'. Drops a truncated final character. Returns the new length, and writes
 * nothing beyond it. */
size_t text_clean(char *text, size_t length);

/* The same for a string. Returns `text`. */
char *text_clean_string(char *text);

#define TEXT_ESCAPED_MAX(length) (6 * (length) + 1) /* every byte as \u00xx, and a NUL */

/* The inside of a JSON string, NUL-terminated; returns its length. What is not UTF-8 becomes U+FFFD,
 * control characters are escaped, a character that was cut at the end is left out. */
size_t text_escape(char *out, const char *bytes, size_t length);

#define TEXT_VISIBLE_MAX(length) (4 * (length) + 1)

/* A NUL-terminated copy that is safe on a terminal and loses nothing; returns its length. Control
 * characters (C0, DEL, C1), line separators and bidirectional controls become \n, \t, \r, \xNN or \uNNNN.
 * Each byte of invalid UTF-8 becomes \xNN. */
size_t text_visible(char *out, const char *bytes, size_t length);

/* Text for a terminal: control characters other than newline and tab, and characters that change the
 * direction of writing, become \uXXXX. What is not UTF-8 becomes U+FFFD. Stops before a character that
 * `length` cuts, and sets *ret_used to the bytes consumed. Returns the length of `out`, which needs
 * TEXT_ESCAPED_MAX(length) bytes and is not terminated. */
size_t text_escape_controls(char *out, const char *bytes, size_t length, size_t *ret_used);

#endif
