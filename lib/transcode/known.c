#include "transcode/known.h"

#include <stdio.h>
#include <string.h>

#include "proto/date.h"

#define SECONDS_MIN INT64_C(-62135596800) /* 0001-01-01 */
#define SECONDS_MAX INT64_C(253402300799) /* 9999-12-31 */
#define DURATION_MAX_S INT64_C(315576000000)
#define NANOS 1000000000
#define DAY_S 86400

static bool is_digit(char c) {
    return c >= '0' && c <= '9';
}
static bool is_lower(char c) {
    return c >= 'a' && c <= 'z';
}
static bool is_upper(char c) {
    return c >= 'A' && c <= 'Z';
}

/* ---- times ---- */

/* So many digits, and the sign behind them unless it is 0. */
static bool read_part(const char **at, int digits, char sign, int *ret) {
    for (*ret = 0; digits > 0; digits--, ++*at) {
        if (!is_digit(**at))
            return false;
        *ret = *ret * 10 + (**at - '0');
    }
    if (sign && **at != sign)
        return false;
    *at += sign != 0;
    return true;
}

/* ".5", if it is there. */
static bool read_nanos(const char **at, int32_t *ret) {
    *ret = 0;
    if (**at != '.')
        return true;
    int digits = 0;
    for (++*at; is_digit(**at); ++*at, digits++)
        if (digits < 9)
            *ret = *ret * 10 + (**at - '0');
    for (int i = digits; i < 9; i++)
        *ret *= 10;
    return digits > 0 && digits <= 9;
}

static bool read_offset(const char **at, int *ret_s) {
    int hours, minutes;
    char sign = **at;
    *ret_s = 0;
    if (sign == 'Z') {
        ++*at;
        return true;
    }
    if (sign != '+' && sign != '-')
        return false;
    ++*at;
    if (!read_part(at, 2, ':', &hours) || !read_part(at, 2, 0, &minutes) || hours > 23 ||
        minutes > 59)
        return false;
    *ret_s = (hours * 60 + minutes) * (sign == '-' ? -60 : 60);
    return true;
}

bool known_timestamp_read(const char *text, struct known_time *ret) {
    int year, month, day, hour, minute, second, offset_s;
    if (!read_part(&text, 4, '-', &year) || !read_part(&text, 2, '-', &month) ||
        !read_part(&text, 2, 'T', &day) || !read_part(&text, 2, ':', &hour) ||
        !read_part(&text, 2, ':', &minute) || !read_part(&text, 2, 0, &second) ||
        !read_nanos(&text, &ret->nanos) || !read_offset(&text, &offset_s) || *text)
        return false;
    int64_t days;
    if (!date_to_days(year, month, day, &days) || hour > 23 || minute > 59 || second > 59)
        return false;
    const int of_day_s = (hour * 60 + minute) * 60 + second;
    ret->seconds = days * DAY_S + of_day_s - offset_s;
    return ret->seconds >= SECONDS_MIN && ret->seconds <= SECONDS_MAX;
}

bool known_duration_read(const char *text, struct known_time *ret) {
    bool negative = *text == '-';
    text += negative;
    const char *first = text;
    for (ret->seconds = 0; is_digit(*text) && ret->seconds <= DURATION_MAX_S; text++)
        ret->seconds = ret->seconds * 10 + (*text - '0');
    if (text == first || ret->seconds > DURATION_MAX_S || !read_nanos(&text, &ret->nanos) ||
        strcmp(text, "s"))
        return false;
    if (negative) {
        ret->seconds = -ret->seconds;
        ret->nanos = -ret->nanos;
    }
    return true;
}

/* "", ".500", ".000500" or ".000000500", and what ends the text. */
static void write_nanos(int32_t nanos, const char *end, char *text, size_t room) {
    int digits = 9;
    if (!nanos) {
        snprintf(text, room, "%s", end);
        return;
    }
    for (; nanos % 1000 == 0; nanos /= 1000)
        digits -= 3;
    snprintf(text, room, ".%0*d%s", digits, (int)nanos, end);
}

bool known_timestamp_write(struct known_time time, char text[KNOWN_TIME_BYTES]) {
    if (time.seconds < SECONDS_MIN || time.seconds > SECONDS_MAX || time.nanos < 0 ||
        time.nanos >= NANOS)
        return false;
    const struct date date = date_from_days(DATE_FIRST_DAY + (time.seconds - SECONDS_MIN) / DAY_S);
    const int of_day_s = (int)((time.seconds - SECONDS_MIN) % DAY_S);
    int length = snprintf(text, KNOWN_TIME_BYTES, "%04u-%02u-%02uT%02d:%02d:%02d", date.year,
                          date.month, date.day, of_day_s / 3600, of_day_s / 60 % 60, of_day_s % 60);
    if (length < 0 || length >= KNOWN_TIME_BYTES)
        return false;
    write_nanos(time.nanos, "Z", text + length, KNOWN_TIME_BYTES - (size_t)length);
    return true;
}

bool known_duration_write(struct known_time time, char text[KNOWN_TIME_BYTES]) {
    if (time.seconds < -DURATION_MAX_S || time.seconds > DURATION_MAX_S || time.nanos <= -NANOS ||
        time.nanos >= NANOS || (time.seconds > 0 && time.nanos < 0) ||
        (time.seconds < 0 && time.nanos > 0))
        return false;
    bool negative = time.seconds < 0 || time.nanos < 0;
    int length = snprintf(text, KNOWN_TIME_BYTES, "%s%lld", negative ? "-" : "",
                          (long long)(negative ? -time.seconds : time.seconds));
    write_nanos(negative ? -time.nanos : time.nanos, "s", text + length,
                KNOWN_TIME_BYTES - (size_t)length);
    return true;
}

/* ---- field masks ---- */

static bool is_path_symbol(char symbol, size_t path_bytes) {
    return is_digit(symbol) || is_lower(symbol) || symbol == '.' ||
           (symbol == '*' && path_bytes == 1); /* all fields, as in AIP-134 */
}

bool known_path_read(const char *text, size_t bytes, uint8_t *to, size_t *ret_bytes) {
    uint8_t *first = to;
    for (size_t i = 0; i < bytes; i++) {
        if (!is_path_symbol(text[i], bytes) && !is_upper(text[i]))
            return false;
        if (is_upper(text[i]))
            *to++ = '_';
        *to++ = (uint8_t)(is_upper(text[i]) ? text[i] + 32 : text[i]);
    }
    *ret_bytes = (size_t)(to - first);
    return bytes > 0;
}

bool known_path_write(const char *path, size_t bytes, char *to, size_t *ret_bytes) {
    char *first = to;
    for (size_t i = 0; i < bytes; i++) {
        bool up = path[i] == '_'; /* only what is read back as it was */
        i += up;
        if (i == bytes || (up ? !is_lower(path[i]) : !is_path_symbol(path[i], bytes)))
            return false;
        *to++ = (char)(up ? path[i] - 32 : path[i]);
    }
    *ret_bytes = (size_t)(to - first);
    return bytes > 0;
}
