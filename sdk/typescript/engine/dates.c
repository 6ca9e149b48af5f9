/* Date.parse and new Date(text), with the results of Node.js in the time zone UTC.
 *
 * ECMAScript defines only the ISO format. Any other text is read loosely, token by token: a number
 * belongs to the time if a colon is beside it, to the offset if it follows a sign after a time or
 * "GMT", and otherwise to the date. tests/unit/typescript/globals compares the results. */
#include <math.h>
#include <string.h>

#include "interpreter.h"

#define NONE (-1)
#define SIGNIFICANT_DIGITS_MAX 9
#define TIME_MAX_MS 8.64e15

enum token_kind { TOKEN_END, TOKEN_NUMBER, TOKEN_WORD, TOKEN_SPACE, TOKEN_OTHER };

struct token {
    enum token_kind kind;
    uint32_t length;
    int32_t value; /* of a number, or the first character of anything else */
    char start[4]; /* the first three letters of a word, in lower case */
};

enum { HOUR, MINUTE, SECOND, MILLISECOND, TIME_FIELDS };
#define DATE_FIELDS 3

struct parser {
    const struct qjs_string *text;
    uint32_t at;
    struct token next;

    int32_t date[DATE_FIELDS], time[TIME_FIELDS]; /* in the order of the text */
    uint32_t date_count, time_count;
    int32_t named_month;    /* from 1, or NONE */
    int32_t half_day_hours; /* 0 for AM, 12 for PM, or NONE */
    int32_t offset_sign;    /* 0 until the text names a zone or an offset */
    int32_t offset_hours, offset_minutes;
    bool has_number, is_iso;
};

/* ---- tokens ---- */

static uint32_t peek_unit(const struct parser *parser) {
    const struct qjs_string *text = parser->text;
    if (parser->at >= text->count)
        return 0;
    return text->wide ? ((const uint16_t *)text->units)[parser->at]
                      : ((const uint8_t *)text->units)[parser->at];
}

static bool is_digit(uint32_t unit) {
    return unit >= '0' && unit <= '9';
}

static bool is_space(uint32_t unit) {
    if (unit < 0x80)
        return unit == ' ' || (unit >= '\t' && unit <= '\r');
    return unit == 0xa0 || unit == 0x1680 || (unit >= 0x2000 && unit <= 0x200a) || unit == 0x202f ||
           unit == 0x205f || unit == 0x3000 || unit == 0xfeff;
}

/* Node.js takes every character from "A" upward for a letter. */
static bool is_letter(uint32_t unit) {
    return unit >= 'A' && !is_space(unit);
}

static struct token scan_number(struct parser *parser) {
    struct token token = {.kind = TOKEN_NUMBER};
    for (uint32_t significant = 0; is_digit(peek_unit(parser)); parser->at++, token.length++) {
        if (significant < SIGNIFICANT_DIGITS_MAX)
            token.value = 10 * token.value + (int32_t)(peek_unit(parser) - '0');
        if (token.value > 0)
            significant++;
    }
    return token;
}

static struct token scan_word(struct parser *parser) {
    struct token token = {.kind = TOKEN_WORD};
    for (; is_letter(peek_unit(parser)); parser->at++, token.length++) {
        const uint32_t unit = peek_unit(parser);
        if (token.length < sizeof token.start - 1)
            token.start[token.length] = (char)(unit < 0x80 ? unit | 0x20 : '?');
    }
    return token;
}

/* A comment in parentheses is one token. It may contain others, and may lack its end. */
static struct token scan_other(struct parser *parser) {
    const uint32_t first = peek_unit(parser);
    parser->at++;
    for (uint32_t depth = first == '(' ? 1 : 0; depth > 0 && peek_unit(parser) != 0; parser->at++) {
        if (peek_unit(parser) == '(')
            depth++;
        else if (peek_unit(parser) == ')')
            depth--;
    }
    return (struct token){.kind = is_space(first) ? TOKEN_SPACE : TOKEN_OTHER,
                          .value = (int32_t)first};
}

static struct token take(struct parser *parser) {
    const struct token token = parser->next;
    const uint32_t unit = peek_unit(parser);
    if (unit == 0)
        parser->next = (struct token){.kind = TOKEN_END};
    else if (is_digit(unit))
        parser->next = scan_number(parser);
    else if (is_letter(unit))
        parser->next = scan_word(parser);
    else
        parser->next = scan_other(parser);
    return token;
}

static bool is_symbol(const struct token *token, char symbol) {
    return token->kind == TOKEN_OTHER && token->value == symbol;
}

static bool is_sign(const struct token *token) {
    return is_symbol(token, '+') || is_symbol(token, '-');
}

static bool is_word(const struct token *token, const char *word) {
    return token->kind == TOKEN_WORD && token->length < sizeof token->start &&
           strcmp(token->start, word) == 0;
}

static bool has_digits(const struct token *token, uint32_t count) {
    return token->kind == TOKEN_NUMBER && token->length == count;
}

static bool skip_symbol(struct parser *parser, char symbol) {
    const bool found = is_symbol(&parser->next, symbol);
    if (found)
        take(parser);
    return found;
}

static int32_t milliseconds_of(struct token fraction) {
    uint32_t length =
        fraction.length < SIGNIFICANT_DIGITS_MAX ? fraction.length : SIGNIFICANT_DIGITS_MAX;
    for (; length < 3; length++)
        fraction.value *= 10;
    for (; length > 3; length--)
        fraction.value /= 10;
    return fraction.value;
}

static void set_offset(struct parser *parser, bool is_west, int32_t hours, int32_t minutes) {
    parser->offset_sign = is_west ? -1 : 1;
    parser->offset_hours = hours;
    parser->offset_minutes = minutes;
}

/* ---- the ISO format ---- */

/* Takes nothing unless the next token has two digits and is in the range. */
static bool take_pair(struct parser *parser, int32_t min, int32_t max, int32_t *ret_value) {
    if (!has_digits(&parser->next, 2) || parser->next.value < min || parser->next.value > max)
        return false;
    *ret_value = take(parser).value;
    return true;
}

/* Reads as much of YYYY-MM-DD as there is. Returns false if the text breaks off inside a field. */
static bool read_iso_date(struct parser *parser) {
    const bool is_negative = is_symbol(&parser->next, '-'), has_sign = is_sign(&parser->next);
    if (has_sign)
        take(parser);
    if (!has_digits(&parser->next, has_sign ? 6 : 4))
        return false;
    const int32_t year = take(parser).value;
    if (is_negative && year == 0)
        return false;

    parser->date[parser->date_count++] = is_negative ? -year : year;
    parser->has_number = true;
    while (parser->date_count < DATE_FIELDS && skip_symbol(parser, '-')) {
        const int32_t max = parser->date_count == 1 ? 12 : 31;
        if (!take_pair(parser, 1, max, &parser->date[parser->date_count]))
            return false;
        parser->date_count++;
    }
    return true;
}

static bool read_iso_offset(struct parser *parser) {
    const struct token first = take(parser);
    if (!is_sign(&first))
        return first.kind == TOKEN_END || is_word(&first, "z");

    int32_t hours, minutes;
    if (has_digits(&parser->next, 4)) {
        hours = parser->next.value / 100;
        minutes = take(parser).value % 100;
    } else if (!take_pair(parser, 0, 23, &hours) || !skip_symbol(parser, ':') ||
               !take_pair(parser, 0, 59, &minutes)) {
        return false;
    }
    set_offset(parser, is_symbol(&first, '-'), hours, minutes);
    return hours <= 23 && minutes <= 59;
}

/* After a "T", the rest of the text must be in the ISO format. */
static bool read_iso_time(struct parser *parser) {
    int32_t *time = parser->time;
    if (!take_pair(parser, 0, 24, &time[HOUR]) || !skip_symbol(parser, ':') ||
        !take_pair(parser, 0, 59, &time[MINUTE]))
        return false;

    const bool has_seconds = skip_symbol(parser, ':');
    if (has_seconds && !take_pair(parser, 0, 59, &time[SECOND]))
        return false;
    if (has_seconds && skip_symbol(parser, '.')) {
        const struct token fraction = take(parser);
        if (fraction.kind != TOKEN_NUMBER || (time[HOUR] == 24 && fraction.value > 0))
            return false;
        time[MILLISECOND] = milliseconds_of(fraction);
    }
    return read_iso_offset(parser) && parser->next.kind == TOKEN_END;
}

/* ---- other formats: each function returns false if the text is invalid ---- */

static bool continues_time(const struct parser *parser, int32_t number) {
    const uint32_t field = parser->time_count;
    return field > HOUR && field < TIME_FIELDS && number < (field == MILLISECOND ? 1000 : 60);
}

static void end_time(struct parser *parser, int32_t number) {
    if (parser->time_count < TIME_FIELDS)
        parser->time[parser->time_count] = number;
    parser->time_count = TIME_FIELDS;
}

static bool read_before_colon(struct parser *parser, int32_t number) {
    const bool omits_minutes = skip_symbol(parser, ':'); /* as in "9::30" */
    if (parser->time_count == TIME_FIELDS || (omits_minutes && parser->time_count > 0))
        return false;
    parser->time[parser->time_count++] = number;
    if (omits_minutes)
        parser->time_count++;
    else
        skip_symbol(parser, '.');
    return true;
}

static bool read_number(struct parser *parser, int32_t number) {
    parser->has_number = true;
    if (skip_symbol(parser, ':'))
        return read_before_colon(parser, number);

    const bool has_point = skip_symbol(parser, '.');
    if (has_point && continues_time(parser, number)) {
        parser->time[parser->time_count++] = number;
        const struct token fraction = take(parser);
        if (fraction.kind == TOKEN_NUMBER)
            end_time(parser, milliseconds_of(fraction));
        return fraction.kind == TOKEN_NUMBER;
    }
    if (parser->offset_minutes == NONE && number < 60) {
        parser->offset_minutes = number;
        return true;
    }
    if (continues_time(parser, number)) {
        const struct token *next = &parser->next;
        end_time(parser, number);
        return next->kind == TOKEN_END || next->kind == TOKEN_SPACE || is_word(next, "z") ||
               is_sign(next);
    }
    if (parser->date_count == DATE_FIELDS)
        return false;
    parser->date[parser->date_count++] = number;
    skip_symbol(parser, '-');
    return true;
}

static bool read_word(struct parser *parser, const struct token *word) {
    static const char MONTHS[12][4] = {"jan", "feb", "mar", "apr", "may", "jun",
                                       "jul", "aug", "sep", "oct", "nov", "dec"};
    static const struct {
        char name[4];
        uint8_t hours_west;
    } ZONES[] = {{"z", 0},   {"ut", 0},  {"utc", 0}, {"gmt", 0}, {"edt", 4}, {"est", 5},
                 {"cdt", 5}, {"cst", 6}, {"mdt", 6}, {"mst", 7}, {"pdt", 7}, {"pst", 8}};

    for (int32_t month = 1; month <= 12; month++) {
        if (memcmp(word->start, MONTHS[month - 1], sizeof word->start) == 0) {
            parser->named_month = month;
            skip_symbol(parser, '-');
            return true;
        }
    }
    /* Other words before the date, such as a weekday, mean nothing. */
    if (!parser->has_number)
        return parser->next.kind != TOKEN_NUMBER;

    if (parser->time_count > 0 && (is_word(word, "am") || is_word(word, "pm"))) {
        parser->half_day_hours = is_word(word, "pm") ? 12 : 0;
        return true;
    }
    for (size_t i = 0; i < sizeof ZONES / sizeof *ZONES; i++) {
        if (is_word(word, ZONES[i].name)) {
            set_offset(parser, ZONES[i].hours_west > 0, ZONES[i].hours_west, 0);
            return true;
        }
    }
    return false;
}

/* Reads "5", "0530" or the hours of "05:30". */
static bool read_offset(struct parser *parser, bool is_west) {
    const struct token number =
        parser->next.kind == TOKEN_NUMBER ? take(parser) : (struct token){0};
    if (is_symbol(&parser->next, ':'))
        set_offset(parser, is_west, number.value, NONE);
    else if (number.length == 1 || number.length == 2)
        set_offset(parser, is_west, number.value, 0);
    else if (number.length == 3 || number.length == 4)
        set_offset(parser, is_west, number.value / 100, number.value % 100);
    else
        return false;
    return true;
}

static bool read_token(struct parser *parser) {
    const struct token token = take(parser);
    if (token.kind == TOKEN_NUMBER)
        return read_number(parser, token.value);
    if (token.kind == TOKEN_WORD)
        return read_word(parser, &token);

    const bool is_utc =
        parser->offset_sign != 0 && parser->offset_hours == 0 && parser->offset_minutes == 0;
    if (is_sign(&token) && (is_utc || parser->time_count > 0))
        return read_offset(parser, is_symbol(&token, '-'));
    return !parser->has_number || !(is_sign(&token) || is_symbol(&token, ')'));
}

static bool read_text(struct parser *parser) {
    take(parser);
    if (read_iso_date(parser)) {
        parser->is_iso = parser->next.kind == TOKEN_END || is_word(&parser->next, "t");
        if (parser->is_iso)
            return take(parser).kind == TOKEN_END || read_iso_time(parser);
    }
    while (parser->next.kind != TOKEN_END)
        if (!read_token(parser))
            return false;
    return parser->date_count > 0;
}

/* ---- the result ---- */

/* Counts from 1970. The years begin in March here, so that a leap day comes last. */
static double days_of(int32_t year, int32_t month, int32_t day) {
    const double years = month <= 2 ? year - 1 : year;
    const int32_t day_of_year = (153 * ((month + 9) % 12) + 2) / 5 + day - 1;
    return 365 * years + floor(years / 4) - floor(years / 100) + floor(years / 400) + day_of_year -
           719468;
}

/* The year comes first if it cannot be a day. Otherwise the order is the American one. */
static double date_days(const struct parser *parser) {
    const int32_t *date = parser->date;
    const bool is_year_first = parser->is_iso || date[0] < 1 || date[0] > 31;
    int32_t year, month, day;
    if (parser->named_month != NONE) {
        month = parser->named_month;
        year = date[is_year_first ? 0 : 1];
        day = date[is_year_first ? 1 : 0];
    } else {
        year = date[is_year_first ? 0 : 2];
        month = date[is_year_first ? 1 : 0];
        day = date[is_year_first ? 2 : 1];
    }
    if (!parser->is_iso && year >= 0 && year < 100)
        year += year < 50 ? 2000 : 1900;
    return month >= 1 && month <= 12 && day >= 1 && day <= 31 ? days_of(year, month, day) : NAN;
}

static double time_of_day_ms(const struct parser *parser) {
    const int32_t *time = parser->time;
    int32_t hour = time[HOUR];
    if (parser->half_day_hours != NONE) {
        if (hour > 12)
            return NAN;
        hour = hour % 12 + parser->half_day_hours;
    }
    const double time_ms =
        ((hour * 60.0 + time[MINUTE]) * 60 + time[SECOND]) * 1000 + time[MILLISECOND];
    const bool is_valid =
        time[MINUTE] < 60 && time[SECOND] < 60 && time[MILLISECOND] < 1000 && time_ms <= 86400e3;
    return is_valid ? time_ms : NAN;
}

/* An absurd offset wraps around, as in Node.js. */
static double offset_ms(const struct parser *parser) {
    const int32_t minutes = parser->offset_minutes == NONE ? 0 : parser->offset_minutes;
    const uint32_t offset_s = ((uint32_t)parser->offset_hours * 60 + (uint32_t)minutes) * 60;
    return offset_s <= INT32_MAX ? parser->offset_sign * 1000.0 * offset_s : NAN;
}

double dates_parse_ms(const struct qjs_string *text) {
    struct parser parser = {
        .text = text, .date = {1, 1, 1}, .named_month = NONE, .half_day_hours = NONE};
    if (!read_text(&parser))
        return NAN;
    const double time_ms =
        date_days(&parser) * 86400e3 + time_of_day_ms(&parser) - offset_ms(&parser);
    return fabs(time_ms) <= TIME_MAX_MS ? time_ms : NAN;
}
