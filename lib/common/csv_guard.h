/* csv_guard: which CSV cells get an apostrophe in front, so that a spreadsheet neither runs nor
 * rewrites them (docs/reference/csv.md). Export and import share these rules.
 *
 * Pure. */
#ifndef MAROON_COMMON_CSV_GUARD_H
#define MAROON_COMMON_CSV_GUARD_H

#include <stdbool.h>
#include <stddef.h>
#include <string.h>
#include <strings.h>

#define CSV_GUARD '\''
#define CSV_EXACT_DIGITS 15 /* a spreadsheet rounds a number that has more */
#define CSV_SHOWN_DIGITS 11 /* and saves one that has more with an exponent */

/* Some spreadsheets drop NUL characters, and some accept the full-width forms of = + - and @. */
static inline bool csv_looks_like_formula(const char *text, size_t length_bytes) {
    size_t i = 0;
    while (i < length_bytes && (text[i] == ' ' || text[i] == '\0'))
        i++;
    if (length_bytes - i >= 3 && memcmp(text + i, "\xef\xbc", 2) == 0)
        return text[i + 2] != '\0' && strchr("\x9d\x8b\x8d\xa0", text[i + 2]) != NULL;
    return i < length_bytes && strchr("=+-@\t\r\n", text[i]) != NULL;
}

static inline bool csv_looks_like_number(const char *text, size_t length_bytes) {
    size_t digits = 0;
    for (size_t i = 0; i < length_bytes; i++) {
        if (text[i] >= '0' && text[i] <= '9')
            digits++;
        else if (text[i] == '\0' || strchr(" +-.,:/%eE", text[i]) == NULL)
            return false;
    }
    bool survives =
        digits == length_bytes && (digits <= 1 || (digits <= CSV_SHOWN_DIGITS && text[0] != '0'));
    return digits > 0 && !survives;
}

/* What a spreadsheet saves in place of a formula that failed. */
static inline bool csv_is_error_value(const char *text, size_t length_bytes) {
    static const char *const VALUES[] = {
        "#N/A",  "#REF!",  "#VALUE!", "#DIV/0!", "#NAME?",
        "#NUM!", "#NULL!", "#SPILL!", "#CALC!",  "#ERROR!",
    };
    for (size_t i = 0; length_bytes > 0 && *text == '#' && i < sizeof VALUES / sizeof *VALUES; i++)
        if (strlen(VALUES[i]) == length_bytes && memcmp(text, VALUES[i], length_bytes) == 0)
            return true;
    return false;
}

/* For text. Import removes a leading apostrophe exactly if this holds for the cell. */
static inline bool csv_text_needs_guard(const char *text, size_t length_bytes) {
    while (length_bytes > 0 && *text == CSV_GUARD)
        text++, length_bytes--;
    return csv_looks_like_formula(text, length_bytes) ||
           csv_looks_like_number(text, length_bytes) || csv_is_error_value(text, length_bytes) ||
           (length_bytes == 4 && strncasecmp(text, "true", 4) == 0) ||
           (length_bytes == 5 && strncasecmp(text, "false", 5) == 0);
}

/* Whether Base64 could also be hexadecimal digits, with 0x or in groups as in a UUID. */
static inline bool csv_looks_like_hex(const char *text, size_t length_bytes) {
    size_t digits = 0;
    for (size_t i = length_bytes > 2 && strncasecmp(text, "0x", 2) == 0 ? 2 : 0; i < length_bytes;
         i++) {
        if (text[i] == '\0' || strchr("0123456789abcdefABCDEF-", text[i]) == NULL)
            return false;
        digits += text[i] != '-';
    }
    return digits > 0;
}

/* For a number as printf writes it, or NaN, Infinity or -Infinity. */
static inline bool csv_number_needs_guard(const char *text, size_t length_bytes) {
    size_t digits = 0;
    for (size_t i = 0; i < length_bytes && text[i] != 'e'; i++)
        digits += text[i] >= (digits > 0 ? '0' : '1') && text[i] <= '9';
    return digits > CSV_EXACT_DIGITS || (length_bytes > 1 && text[0] == '-' && text[1] == 'I');
}

#endif
