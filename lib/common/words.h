/* words: turns another program's message into one line of printable UTF-8, for a log or an
 * alarm. A long message is cut at a character boundary, and ends with "...". Pure. */
#ifndef MAROON_WORDS_H
#define MAROON_WORDS_H

#include <stddef.h>

/* Takes at most `count` bytes of `text`, up to its NUL. `room_bytes` is 8 at least. */
void words_take(char *ret, size_t room_bytes, const char *text, size_t count);
/* As snprintf, but cut as above. */
void words_format(char *ret, size_t room_bytes, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

#endif
