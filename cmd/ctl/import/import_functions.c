/* The functions that convert text in a query. Each is exact, or refuses the value. A refusal is reported
 * and gives NULL, so that one run finds the errors of many rows. Invalid options end the query. */
#include <inttypes.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "ctl/ctl.h"
#include "ctl/import/import_query.h"
#include "transcode/number.h"

#define PLACES_MAX 30
#define EXACT_DIGITS 15 /* a double keeps any decimal of this length */
#define UNICODE_MINUS "\xe2\x88\x92"

/* One call of a function. */
struct call {
    sqlite3_context *context;
    struct import_source *source;
    const char *name;
    int count;
    sqlite3_value **arguments;
    struct import_rules rules;
    struct import_cell cell;
    char text[IMPORT_NUMBER_BYTES]; /* the first argument, without surrounding spaces */
};

int import_real_write(double value, char ret_text[IMPORT_NUMBER_BYTES]) {
    for (int digits = EXACT_DIGITS;; digits++) {
        snprintf(ret_text, IMPORT_NUMBER_BYTES, "%.*g", digits, value);
        const double again = strtod(ret_text, NULL);
        if (digits == 17 || !islessgreater(again, value))
            return digits;
    }
}

/* ---- arguments ---- */

static void refuse(const struct call *call) {
    char quoted[IMPORT_QUOTED_BYTES];
    import_error(call->source->reader, import_source_line(call->source), "%s(): %s %s", call->name,
                 import_quote(call->cell.text, call->cell.length_bytes, quoted),
                 call->cell.problem);
}

/* Returns false if the result is NULL: the value is NULL or blank, or has been refused. */
static bool start_call(struct call *call, const char *name, sqlite3_context *context, int count,
                       sqlite3_value **arguments) {
    call->context = context;
    call->source = sqlite3_user_data(context);
    call->name = name;
    call->count = count;
    call->arguments = arguments;
    call->rules = *call->source->reader->rules;
    call->cell.rules = &call->rules;
    const int storage = sqlite3_value_type(arguments[0]);
    if (storage == SQLITE_NULL)
        return false;

    if (storage == SQLITE_FLOAT) {
        const double value = sqlite3_value_double(arguments[0]);
        const bool is_exact =
            import_real_write(value, call->text) == EXACT_DIGITS && fabs(value) < 1e15;
        call->cell.text = call->text;
        call->cell.length_bytes = strlen(call->text);
        if (is_exact)
            return true;
        (void)import_cell_refuse(&call->cell,
                                 "has been rounded by floating-point arithmetic; convert "
                                 "the text first, and then compute with integers");
    } else {
        call->cell.text = ctl_must((void *)(uintptr_t)(sqlite3_value_bytes(arguments[0]) > 0
                                                           ? sqlite3_value_text(arguments[0])
                                                           : (const uint8_t *)""));
        call->cell.length_bytes = (size_t)sqlite3_value_bytes(arguments[0]);
        if (import_cell_trim(&call->cell, call->text))
            return call->text[0] != '\0';
    }
    refuse(call);
    return false;
}

/* NULL if the argument is absent or NULL. */
static const char *text_option(const struct call *call, int position) {
    return position < call->count ? (const char *)sqlite3_value_text(call->arguments[position])
                                  : NULL;
}

/* Returns 0 if the argument is absent, and -1 unless it is from 0 to `max`. */
static int integer_option(const struct call *call, int position, int max) {
    if (position >= call->count)
        return 0;
    const bool is_integer = sqlite3_value_type(call->arguments[position]) == SQLITE_INTEGER;
    const int64_t value = sqlite3_value_int64(call->arguments[position]);
    return is_integer && value >= 0 && value <= max ? (int)value : -1;
}

/* ---- numbers ---- */

/* Removes `word` from the start or the end of the text, with the spaces beside it. */
static bool strip(char *text, const char *word, bool at_end) {
    const size_t length_bytes = strlen(text), word_bytes = strlen(word);
    if (word_bytes == 0 || word_bytes > length_bytes ||
        strncmp(at_end ? text + length_bytes - word_bytes : text, word, word_bytes) != 0)
        return false;
    struct import_cell rest;
    rest.text = at_end ? text : text + word_bytes;
    rest.length_bytes = length_bytes - word_bytes;
    return import_cell_trim(&rest, text);
}

/* Leaves the digits of an amount such as -$5, $-5, 5- or ($5). Returns false if it has two signs. */
static bool strip_amount(char *text, const char *unit, bool *ret_is_negative) {
    int minuses = 0, pluses = 0;
    bool has_unit = false;
    for (int round = 0; round < 2; round++) { /* outside the unit, and inside it */
        const size_t length_bytes = strlen(text);
        if (length_bytes > 1 && text[0] == '(' && text[length_bytes - 1] == ')') {
            (void)(strip(text, "(", false) && strip(text, ")", true));
            minuses++;
        }
        if (strip(text, "-", false) || strip(text, UNICODE_MINUS, false))
            minuses++;
        if (strip(text, "-", true))
            minuses++;
        if (strip(text, "+", false))
            pluses++;
        if (!has_unit)
            has_unit = strip(text, unit, false) || strip(text, unit, true);
    }
    *ret_is_negative = minuses > 0;
    return minuses + pluses <= 1 && strspn(text, "0123456789.,") > 0;
}

/* Rewrites the value in JSON's grammar. The arguments from `options` on are the separator and the unit.
 * Returns false after a refusal or an error. */
static bool read_number(struct call *call, int options, bool is_integer,
                        char ret_number[IMPORT_NUMBER_BYTES + 1]) {
    const char *separator = text_option(call, options), *unit = text_option(call, options + 1);
    const bool is_text = sqlite3_value_type(call->arguments[0]) == SQLITE_TEXT;
    char digits[IMPORT_NUMBER_BYTES];
    bool is_negative;
    if (separator && strcmp(separator, ".") != 0 && strcmp(separator, ",") != 0) {
        sqlite3_result_error(call->context, "the decimal separator must be '.' or ','", -1);
        return false;
    }
    if (separator)
        call->rules.decimal = *separator;
    /* The file's flags describe text, and not the numbers of SQL or JSON. */
    if (!is_text || sqlite3_value_subtype(call->arguments[0]) == IMPORT_SUBTYPE_JSON)
        call->rules.decimal = '.';
    call->rules.exponents |= !is_text;

    memcpy(digits, call->text, sizeof digits);
    bool is_valid = strip_amount(digits, unit ? unit : "", &is_negative) ||
                    import_cell_refuse(&call->cell, "is not a number; check its sign and its unit");
    ret_number[0] = '-';
    is_valid = is_valid && import_number_read(&call->cell, digits, is_integer,
                                              is_negative ? ret_number + 1 : ret_number);
    if (is_valid && call->cell.may_be_grouped && call->source->header.delimiter != ',')
        is_valid = import_cell_refuse(&call->cell, "has a decimal point or a thousands separator; "
                                                   "pass '.' or ',' as the decimal separator");
    if (!is_valid)
        refuse(call);
    return is_valid;
}

/* to_integer(value [, places [, separator [, unit]]]) */
static void to_integer(sqlite3_context *context, int count, sqlite3_value **arguments) {
    struct call call;
    char number[IMPORT_NUMBER_BYTES + 32];
    if (!start_call(&call, "to_integer", context, count, arguments))
        return;
    const int places = integer_option(&call, 1, PLACES_MAX);
    if (places < 0) {
        sqlite3_result_error(context, "to_integer() takes from 0 to 30 decimal places", -1);
        return;
    }
    if (!read_number(&call, 2, true, number))
        return;

    /* Adding to the exponent moves the point without rounding. */
    char *exponent = number + strcspn(number, "e");
    const double power = *exponent ? fmax(-9999, fmin(strtod(exponent + 1, NULL), 9999)) : 0;
    snprintf(exponent, 16, "e%d", (int)power + places);
    int64_t small;
    uint64_t large;
    if (number_signed(number, INT64_MIN, INT64_MAX, &small)) {
        sqlite3_result_int64(context, small);
    } else if (number_unsigned(number, UINT64_MAX, &large)) {
        snprintf(number, sizeof number, "%" PRIu64, large); /* SQLite's integers are signed */
        sqlite3_result_text(context, number, -1, SQLITE_TRANSIENT);
    } else {
        (void)import_cell_refuse(
            &call.cell, "has more than %d decimal places, or does not fit in 64 bits", places);
        refuse(&call);
    }
}

/* to_real(value [, separator [, unit]]) */
static void to_real(sqlite3_context *context, int count, sqlite3_value **arguments) {
    struct call call;
    char number[IMPORT_NUMBER_BYTES + 1];
    if (sqlite3_value_type(arguments[0]) == SQLITE_FLOAT) {
        sqlite3_result_value(context, arguments[0]);
        return;
    }
    if (!start_call(&call, "to_real", context, count, arguments) ||
        !read_number(&call, 1, false, number))
        return;
    const double value = strtod(number, NULL);
    const bool underflows =
        fpclassify(value) == FP_ZERO && strcspn(number, "123456789") < strcspn(number, "e");
    if (isinf(value) || underflows) {
        (void)import_cell_refuse(&call.cell, "is outside the range of a double");
        refuse(&call);
        return;
    }
    sqlite3_result_double(context, value);
}

/* ---- times ---- */

static bool read_form(const char *name, struct timestamp_rules *rules) {
    static const char *const NAMES[] = {[TIMESTAMP_DMY] = "dmy",
                                        [TIMESTAMP_MDY] = "mdy",
                                        [TIMESTAMP_YMD] = "ymd",
                                        [TIMESTAMP_UNIX_S] = "unix-s",
                                        [TIMESTAMP_UNIX_MS] = "unix-ms",
                                        [TIMESTAMP_UNIX_US] = "unix-us",
                                        [TIMESTAMP_UNIX_NS] = "unix-ns",
                                        [TIMESTAMP_DAYS_1900] = "days-1900",
                                        [TIMESTAMP_DAYS_1904] = "days-1904"};
    for (size_t i = TIMESTAMP_DMY; i < sizeof NAMES / sizeof *NAMES; i++)
        if (strcmp(name, NAMES[i]) == 0) {
            rules->form = (enum timestamp_form)i;
            rules->allows_packed = true;
            return true;
        }
    return false;
}

/* SQLite keeps the zone while the argument stays the same, which saves opening its file. */
static bool read_zone(const struct call *call, int position, struct timestamp_zone *ret_zone) {
    const struct timestamp_zone *known = sqlite3_get_auxdata(call->context, position);
    if (known) {
        *ret_zone = *known;
        return true;
    }
    if (!timestamp_zone_read(text_option(call, position), ret_zone))
        return false;
    struct timestamp_zone *copy = ctl_must(malloc(sizeof *copy));
    *copy = *ret_zone;
    sqlite3_set_auxdata(call->context, position, copy, free);
    return true;
}

static const char *missing_argument(enum timestamp_result result) {
    if (result == TIMESTAMP_SHORT_YEAR)
        return "; pass the form, the zone and the first year, such as 'dmy', 'UTC', 2000";
    if (result == TIMESTAMP_NO_ZONE)
        return "; pass a zone such as 'UTC' as the third argument";
    return result == TIMESTAMP_SKIPPED || result == TIMESTAMP_REPEATED ? "; add its offset"
                                                                       : "; check the form";
}

/* to_timestamp(value [, form [, zone [, first_year]]]) */
static void to_timestamp(sqlite3_context *context, int count, sqlite3_value **arguments) {
    struct call call;
    if (!start_call(&call, "to_timestamp", context, count, arguments))
        return;
    struct timestamp_rules *rules = &call.rules.times;
    const char *error = NULL;
    rules->first_year = integer_option(&call, 3, 9900);
    if (text_option(&call, 1) && !read_form(text_option(&call, 1), rules))
        error =
            "the form of to_timestamp() is 'dmy', 'mdy', 'ymd', 'unix-s', 'unix-ms', 'unix-us', "
            "'unix-ns', 'days-1900' or 'days-1904'";
    else if (text_option(&call, 2) && !read_zone(&call, 2, &rules->zone))
        error = "the zone of to_timestamp() is 'UTC', an offset such as '+01:00', or a name "
                "from " TIMESTAMP_ZONES " such as 'Europe/Oslo'";
    else if (rules->first_year < 0)
        error = "the first year of to_timestamp() is an integer such as 2000";
    if (error) {
        sqlite3_result_error(context, error, -1);
        return;
    }

    struct timestamp time;
    const enum timestamp_result result = timestamp_read(call.text, rules, &time);
    if (result != TIMESTAMP_OK) {
        (void)import_cell_refuse(&call.cell, "%s%s", timestamp_problem(result),
                                 missing_argument(result));
        refuse(&call);
        return;
    }
    /* With a fixed width, these texts sort as the times do. */
    char whole[KNOWN_TIME_BYTES];
    (void)known_timestamp_write((struct known_time){time.seconds, 0}, whole);
    snprintf(call.text, sizeof call.text, "%.19s.%09" PRId32 "Z", whole, time.nanos);
    sqlite3_result_text(context, call.text, -1, SQLITE_TRANSIENT);
}

/* ---- sum, which in SQLite takes any text for a number ---- */

struct total {
    int64_t integer, count;
    double real;
    bool has_real;
};

static void add_to_sum(sqlite3_context *context, sqlite3_value *value, int sign) {
    struct total *total = ctl_must(sqlite3_aggregate_context(context, sizeof *total));
    const int storage = sqlite3_value_type(value);
    int64_t term;
    if (storage == SQLITE_NULL)
        return;
    total->count += sign;
    if (storage == SQLITE_FLOAT) {
        total->has_real = true;
        total->real += sign * sqlite3_value_double(value);
    } else if (storage != SQLITE_INTEGER) {
        sqlite3_result_error(context,
                             "sum() takes no text; convert it with to_integer() or to_real()", -1);
    } else if (__builtin_mul_overflow(sqlite3_value_int64(value), sign, &term) ||
               __builtin_add_overflow(total->integer, term, &total->integer)) {
        sqlite3_result_error(context, "a sum does not fit in 64 bits", -1);
    }
}

static void sum_step(sqlite3_context *context, int count, sqlite3_value **arguments) {
    (void)count;
    add_to_sum(context, arguments[0], 1);
}

static void sum_inverse(sqlite3_context *context, int count, sqlite3_value **arguments) {
    (void)count;
    add_to_sum(context, arguments[0], -1);
}

static void sum_value(sqlite3_context *context) {
    const struct total *total = sqlite3_aggregate_context(context, 0);
    if (!total || total->count == 0)
        return;
    if (total->has_real)
        sqlite3_result_double(context, total->real + (double)total->integer);
    else
        sqlite3_result_int64(context, total->integer);
}

int import_functions_register(struct import_source *source, sqlite3 *db) {
    static const struct {
        const char *name;
        int arguments_max;
        void (*run)(sqlite3_context *, int, sqlite3_value **);
    } FUNCTIONS[] = {
        {"to_integer", 4, to_integer}, {"to_real", 3, to_real}, {"to_timestamp", 4, to_timestamp}};
    const int flags = SQLITE_UTF8 | SQLITE_DETERMINISTIC;
    int code = sqlite3_create_window_function(db, "sum", 1, flags, NULL, sum_step, sum_value,
                                              sum_value, sum_inverse, NULL);
    for (size_t i = 0; i < sizeof FUNCTIONS / sizeof *FUNCTIONS; i++)
        for (int count = 1; code == SQLITE_OK && count <= FUNCTIONS[i].arguments_max; count++)
            code = sqlite3_create_function(db, FUNCTIONS[i].name, count, flags | SQLITE_SUBTYPE,
                                           source, FUNCTIONS[i].run, NULL, NULL);
    return code;
}
