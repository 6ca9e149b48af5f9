/* Prepares a date that is not in ISO format for QuickJS's parser, which accepts more than Node.js
 * does. It takes any number that fits nowhere else as the year, even a second one or an offset. */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "interpreter.h"

#define MIDNIGHT "0:00 "

static bool is_zone_with_offset(const char *at) {
    return (strncasecmp(at, "GMT", 3) == 0 || strncasecmp(at, "UTC", 3) == 0) &&
           (at[3] == '+' || at[3] == '-');
}

/* Counts the numbers that can only be years. Those of the time and the offset are skipped. */
static uint32_t count_years(const char *text) {
    uint32_t count = 0;
    bool has_time = false;
    for (const char *at = text; *at != '\0' && *at != '(';) {
        const size_t digits = strspn(at, "0123456789");
        const bool is_in_time = has_time && strchr(":.,+-", at[-1]) != NULL;
        const long value = strtol(at, NULL, 10);
        if (digits > 0 && at[digits] == ':')
            has_time = true;
        else if (digits > 0 && !is_in_time && (digits > 2 || value < 1 || value > 31))
            count++;
        at += digits > 0 ? digits : 1;
    }
    return count;
}

bool dates_prepare(const struct qjs_string *string, char ret_text[DATE_TEXT_BYTES]) {
    uint32_t length = 0;
    for (; length < string->count && length < DATE_TEXT_BYTES - sizeof MIDNIGHT; length++) {
        const uint32_t unit = string->wide ? ((const uint16_t *)string->units)[length]
                                           : ((const uint8_t *)string->units)[length];
        const bool is_space = unit == 0x202f || unit == 0xa0 || (unit < 0x80 && isspace((int)unit));
        ret_text[length] = (char)(is_space ? ' ' : unit == 0x2212 ? '-' : unit > 0xff ? 'x' : unit);
    }
    ret_text[length] = '\0';

    for (char *at = ret_text; *at != '\0' && *at != ':'; at++) {
        if (is_zone_with_offset(at)) {
            memmove(at + strlen(MIDNIGHT), at, strlen(at) + 1);
            memcpy(at, MIDNIGHT, sizeof MIDNIGHT - 1);
            break;
        }
    }
    return count_years(ret_text) <= 1;
}
