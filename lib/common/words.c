#include "common/words.h"

#include <assert.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "common/text.h"

#define FORMATTED_BYTES 4096

void words_take(char *ret, size_t room_bytes, const char *text, size_t count) {
    static const char more[] = "...";
    assert(room_bytes > 2 * sizeof more - 1);
    count = strnlen(text, count);
    bool cut = count >= room_bytes;
    size_t kept = cut ? room_bytes - sizeof more : count;
    for (size_t i = 0; i < kept; i++)
        ret[i] = text[i] == '\n' || text[i] == '\r' || text[i] == '\t' ? ' ' : text[i];
    kept = text_clean(ret, kept);
    while (kept > 0 && ret[kept - 1] == ' ')
        kept--;
    memcpy(ret + kept, cut ? more : "", cut ? sizeof more : 1);
}

void words_format(char *ret, size_t room_bytes, const char *format, ...) {
    char text[FORMATTED_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments); // NOLINT(clang-analyzer-valist.Uninitialized)
    va_end(arguments);
    words_take(ret, room_bytes, text, sizeof text);
}
