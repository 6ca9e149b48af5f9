/* Reads numbers as people and spreadsheets write them. Only --decimal permits a comma, or separators
 * between groups of digits. */
#include <string.h>

#include "ctl/import/import_reader.h"

#define DIGITS "0123456789"
#define UNICODE_MINUS "\xe2\x88\x92"
#define ASK_FOR_DECIMAL "pass --decimal point (for 1,234.5) or --decimal comma (for 1.234,5)"

/* The length of a separator other than `decimal` at the start of the text, or 0. */
static size_t separator_bytes(const char *text, char decimal) {
    static const char *const SEPARATORS[] = {
        ",", ".", " ", "'", "\xc2\xa0", "\xe2\x80\xaf", "\xe2\x80\x89", "\xe2\x80\x99"};
    for (size_t i = 0; *text && *text != decimal && i < sizeof SEPARATORS / sizeof *SEPARATORS; i++)
        if (!strncmp(text, SEPARATORS[i], strlen(SEPARATORS[i])))
            return strlen(SEPARATORS[i]);
    return 0;
}

static size_t copy_digits(const char **from, char **to) {
    size_t count = 0;
    for (; **from >= '0' && **from <= '9'; count++)
        *(*to)++ = *(*from)++;
    return count;
}

/* Copies the groups after the first. The last has three digits, and the others two (as in India) or
 * three. */
static bool copy_groups(const char **from, char **to, char decimal) {
    const char *first = *from;
    const size_t bytes = separator_bytes(first, decimal);
    size_t digits = 3;
    while (bytes > 0 && !strncmp(*from, first, bytes)) {
        *from += bytes;
        digits = copy_digits(from, to);
        if (digits != 2 && digits != 3)
            return false;
    }
    return digits == 3;
}

/* Whether the text would be a number with other separators. */
static bool has_only_separators(const char *text) {
    size_t digits = 0;
    for (const char *at = text; *at;) {
        const size_t bytes = strchr(DIGITS "eE+-", *at) ? 1 : separator_bytes(at, '\0');
        if (bytes == 0)
            return false;
        digits += *at >= '0' && *at <= '9';
        at += bytes;
    }
    return digits > 0 && strcspn(text, ",. '\xc2\xe2") < strcspn(text, "eE+-");
}

static bool refuse_number(struct import_cell *cell, const char *unsigned_text) {
    if (!has_only_separators(unsigned_text))
        return import_cell_refuse(cell, "is not a number; remove units and symbols, and name a "
                                        "word that stands for an empty cell with --null");
    if (cell->rules->decimal == '\0')
        return import_cell_refuse(cell,
                                  "has a decimal comma or a thousands separator; " ASK_FOR_DECIMAL);
    return import_cell_refuse(cell, "is not a number under --decimal %s",
                              cell->rules->decimal == '.' ? "point" : "comma");
}

bool import_number_read(struct import_cell *cell, const char *text, bool is_integer,
                        char ret_number[IMPORT_NUMBER_BYTES]) {
    const char given = cell->rules->decimal, decimal = given == ',' ? (char)',' : (char)'.';
    char *to = ret_number;
    if (*text == '-' || !strncmp(text, UNICODE_MINUS, strlen(UNICODE_MINUS))) {
        *to++ = '-';
        text += *text == '-' ? 1 : strlen(UNICODE_MINUS);
    } else {
        text += *text == '+';
    }
    const char *at = text;
    const size_t whole_digits = copy_digits(&at, &to);
    const bool could_lead_groups = whole_digits >= 1 && whole_digits <= 3 && *text != '0';
    if (given && could_lead_groups && !copy_groups(&at, &to, decimal))
        return refuse_number(cell, text);
    size_t decimals = 0;
    if (whole_digits == 0)
        *to++ = '0';
    if (*at == decimal) {
        at++;
        *to++ = '.';
        decimals = copy_digits(&at, &to);
        to -= decimals == 0;
    }
    const bool has_exponent = *at == 'e' || *at == 'E';
    if (has_exponent) {
        at++;
        *to++ = 'e';
        if (*at == '+' || *at == '-')
            *to++ = *at++;
    }
    if ((has_exponent && copy_digits(&at, &to) == 0) || *at || whole_digits + decimals == 0)
        return refuse_number(cell, text);
    *to = '\0';

    const bool may_be_grouped = !given && !import_is_postgres(cell->rules) && could_lead_groups &&
                                decimals == 3 && !has_exponent;
    if (is_integer && has_exponent && !cell->rules->exponents)
        return import_cell_refuse(cell, IMPORT_EXPONENT);
    if (is_integer && may_be_grouped)
        return import_cell_refuse(cell,
                                  "has a decimal point or a thousands separator; " ASK_FOR_DECIMAL);
    cell->may_be_grouped = may_be_grouped;
    cell->has_decimal_point = decimals > 0 && !may_be_grouped;
    return true;
}
