/* config_lines: reads the configuration and token files of all programs, as people and editors save them.
 *
 * A file is UTF-8, with or without a byte order mark. Lines end with LF, CRLF or CR. Blanks include the
 * invisible characters that web pages leave.
 *
 * Threads: any; reading blocks.
 * Ownership: the functions change the caller's text in place, and return pointers into it.
 * Errors: MRN_ERR_IO with errno set, or MRN_ERR_INVALID. `ret_why` quotes neither the path nor the file. */
#ifndef MAROON_CONFIG_LINES_H
#define MAROON_CONFIG_LINES_H

#include <stdbool.h>
#include <stddef.h>

#define CONFIG_LINES_WHY_BYTES 128
#define CONFIG_LINES_TOKEN_MAX_BYTES 16384

/* Reads a text file as a string. `ret_text` has room for max_bytes + 1. */
int config_lines_load(const char *path, char *ret_text, size_t max_bytes,
                      char ret_why[CONFIG_LINES_WHY_BYTES]);

/* Reads a file that holds one token of printable ASCII. `ret_token` has room for max_bytes + 1, and is
 * empty after an error. */
int config_lines_load_token(const char *path, char *ret_token, size_t max_bytes,
                            char ret_why[CONFIG_LINES_WHY_BYTES]);

/* Returns the next line of *rest that is neither empty nor a comment, trimmed, or NULL at the end. It
 * counts all lines in *number. */
char *config_lines_next(char **rest, unsigned *number);

/* Ends a line's key at its '=' or ':', and returns the trimmed rest. NULL if the line has neither. */
char *config_lines_split(char *line);

char *config_lines_trim(char *text);

/* Removes quotes around a whole trimmed value, and a comment after them. False: it has another form.
 * With `nests`, the value may contain the same kind of quote. */
bool config_lines_unquote(char *value, bool nests);

/* Returns the '#' or ';' that starts the comment of an unquoted value, or NULL. Such a mark follows a
 * blank or starts the value. `belongs` may be NULL, or claims a mark for the value's own syntax. */
char *config_lines_comment(char *value, bool (*belongs)(const char *value, const char *mark));

/* Removes the quotes and comment of a trimmed value. Returns NULL, or why the value is ambiguous. */
const char *config_lines_value(char *value, bool (*belongs)(const char *value, const char *mark));

#endif
