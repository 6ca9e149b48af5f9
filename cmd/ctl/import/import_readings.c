#include "ctl/import/import_readings.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "common/text.h"
#include "ctl/ctl.h"

#define TRIALS_MAX 20000 /* bounds the search in a file with hundreds of unknown columns */
#define FIRST_ROWS 200
#define FIRST_ERRORS_MAX 20
#define CAPITALS "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define WORD_BYTES CAPITALS "abcdefghijklmnopqrstuvwxyz_0123456789"
#define SAMPLE_BYTES 80
#define UNIT_BYTES 12
#define NET_DISTANCE_MAX 4 /* in columns, between debits and credits; bounds the search */
#define SMALL_UNIT_WORDS "cent cents pence minor"
#define MONEY_WORDS SMALL_UNIT_WORDS " amount balance cost fee price total"
#define DEBIT_WORDS "debit debits withdrawal withdrawals out outflow"
#define IS_FILLED "(coalesce(%s, '') GLOB '*[1-9]*')"

struct search {
    struct import_trials *trials;
    const struct import_column *column;
    char name[IMPORT_SQL_NAME_BYTES], field[IMPORT_SQL_NAME_BYTES]; /* in SQL */
    struct buffer *readings;
    size_t first_bytes; /* where this column's readings start */
    enum import_scope scope;
    bool is_renamed, is_number, is_number_for_time;
    bool is_money; /* even a whole number may be in a larger unit than the field's */
};

const char *import_sql_name(const char *name, char buffer[IMPORT_SQL_NAME_BYTES]) {
    const size_t length_bytes = strlen(name);
    const bool is_word = strspn(name, WORD_BYTES) == length_bytes &&
                         !isdigit((unsigned char)*name) &&
                         !sqlite3_keyword_check(name, (int)length_bytes);
    if (is_word)
        return sqlite3_snprintf(IMPORT_SQL_NAME_BYTES, buffer, "%s", name);
    /* Brackets need no escapes in a shell. */
    return sqlite3_snprintf(IMPORT_SQL_NAME_BYTES, buffer, strchr(name, ']') ? "\"%w\"" : "[%s]",
                            name);
}

/* The length of the word at the start of a name such as "Booking date" or "bookingDate", or 0. */
static size_t word_bytes(const char *at) {
    size_t count = 0;
    while (isalnum((unsigned char)at[count]) && !(count > 0 && isupper((unsigned char)at[count]) &&
                                                  islower((unsigned char)at[count - 1])))
        count++;
    return count;
}

bool import_names_share_word(const char *first, const char *second) {
    for (const char *a = first; *a; a += word_bytes(a) > 0 ? word_bytes(a) : 1)
        for (const char *b = second; *b; b += word_bytes(b) > 0 ? word_bytes(b) : 1)
            if (word_bytes(a) > 0 && word_bytes(a) == word_bytes(b) &&
                strncasecmp(a, b, word_bytes(a)) == 0)
                return true;
    return false;
}

/* ---- trials ---- */

bool import_trials_run(struct import_trials *trials, const char *sql, enum import_scope scope,
                       bool is_partial, bool *ret_refused) {
    struct import_reader *reader = &trials->reader;
    if (is_partial && trials->count >= TRIALS_MAX)
        return false;
    trials->count++;
    trials->rows = trials->digest = 0;
    trials->source.rows_max = scope == IMPORT_SCOPE_MOST ? FIRST_ROWS : 0;
    trials->source.errors_max = scope == IMPORT_SCOPE_MOST ? FIRST_ERRORS_MAX : 0;
    if (ret_refused)
        trials->source.errors_max = UINT64_MAX;
    free(reader->keys);
    reader->keys = NULL;
    reader->key_count = reader->key_capacity = reader->tallies.length_bytes = reader->errors = 0;
    reader->is_partial = is_partial;
    import_query_run(&trials->source, trials->db, sql, ret_refused);
    import_json_check_bytes(reader);
    /* One wrong row may have an error in each column. */
    const bool has_enough = trials->rows > 0 && (!is_partial || trials->rows >= reader->errors);
    return reader->errors == 0 ||
           (scope == IMPORT_SCOPE_MOST && has_enough && reader->errors <= FIRST_ERRORS_MAX);
}

struct import_lines import_trials_count(struct import_trials *trials, const char *format, ...) {
    struct import_lines lines = {0};
    sqlite3_stmt *statement = NULL;
    va_list arguments;
    va_start(arguments, format);
    char *condition = ctl_must(sqlite3_vmprintf(format, arguments));
    va_end(arguments);
    char *sql = ctl_must(
        sqlite3_mprintf("SELECT count(*), min(rowid), max(rowid) FROM file WHERE %s", condition));
    trials->source.rows_max = 0;
    trials->source.errors_max = UINT64_MAX;
    if (sqlite3_prepare_v2(trials->db, sql, -1, &statement, NULL) == SQLITE_OK &&
        sqlite3_step(statement) == SQLITE_ROW)
        lines = (struct import_lines){(uint64_t)sqlite3_column_int64(statement, 0),
                                      (uint64_t)sqlite3_column_int64(statement, 1),
                                      (uint64_t)sqlite3_column_int64(statement, 2)};
    (void)sqlite3_finalize(statement);
    sqlite3_free(sql);
    sqlite3_free(condition);
    return lines;
}

/* Finds the first row whose cell matches a GLOB pattern, and for which `condition` is not NULL. Evaluates
 * the expression there. Returns false if there is no such row. */
static bool evaluate(const struct search *search, const char *expression, const char *pattern,
                     const char *condition, char ret_text[SAMPLE_BYTES]) {
    struct import_source *source = &search->trials->source;
    sqlite3_stmt *statement = NULL;
    char *sql = ctl_must(
        sqlite3_mprintf("SELECT %s FROM file WHERE coalesce(%s, '') GLOB %Q AND (%s) IS NOT NULL",
                        expression, search->name, pattern, condition));
    source->rows_max = search->scope == IMPORT_SCOPE_MOST ? FIRST_ROWS : 0;
    source->errors_max = UINT64_MAX;
    const bool is_found =
        sqlite3_prepare_v2(search->trials->db, sql, -1, &statement, NULL) == SQLITE_OK &&
        sqlite3_step(statement) == SQLITE_ROW;
    const char *text = is_found ? (const char *)sqlite3_column_text(statement, 0) : NULL;
    snprintf(ret_text, SAMPLE_BYTES, "%s", text ? text : "");
    (void)sqlite3_finalize(statement);
    sqlite3_free(sql);
    return is_found;
}

static bool sample(const struct search *search, const char *pattern, char ret_cell[SAMPLE_BYTES]) {
    return evaluate(search, search->name, pattern, search->name, ret_cell);
}

/* Writes, for example, `"27.50" is 2750 (2 decimal places)`. */
static void describe(const struct search *search, const char *details,
                     struct import_reading *reading) {
    static const char *const PATTERNS[] = {"*[1-9]*[.,/-]*", "*[1-9]*",
                                           "*[^ ]*"}; /* the most telling first */
    char cell[SAMPLE_BYTES] = "", value[SAMPLE_BYTES] = "", quoted[IMPORT_QUOTED_BYTES];
    for (size_t i = 0; i < sizeof PATTERNS / sizeof *PATTERNS && !*cell; i++)
        if (evaluate(search, search->name, PATTERNS[i], reading->expression, cell))
            (void)evaluate(search, reading->expression, PATTERNS[i], reading->expression, value);
    char *zeros = strstr(value, ".000000000Z");
    if (zeros)
        memcpy(zeros, "Z", 2);
    snprintf(reading->assumption, sizeof reading->assumption, "%s is %s (%.400s)",
             import_quote(cell, strlen(cell), quoted), text_clean_string(value), details);
}

static bool has_digest(const struct buffer *readings, size_t first_bytes, uint64_t digest) {
    for (size_t at = first_bytes; at < readings->length_bytes; at += sizeof(struct import_reading))
        if (((const struct import_reading *)(void *)(readings->bytes + at))->digest == digest)
            return true;
    return false;
}

/* Returns whether the expression converts the cells in the search's scope. Keeps it, unless an earlier one gives the same
 * values. `format` is for sqlite3_mprintf. `details` is NULL for the column itself. */
static bool attempt(const struct search *search, const char *details, const char *format, ...) {
    struct import_reading reading = {.column = search->column};
    const char *expression = reading.expression;
    va_list arguments;
    va_start(arguments, format);
    (void)sqlite3_vsnprintf(sizeof reading.expression, reading.expression, format, arguments);
    va_end(arguments);

    /* A number is a time in any unit, but is a recent time in at most one. */
    char *value =
        search->is_number_for_time
            ? sqlite3_mprintf("iif(%s NOT BETWEEN '1980' AND '2100' AND %s <> '0', 'no', %s)",
                              expression, search->name, expression)
            : sqlite3_mprintf("%s", expression);
    /* Empty cells fit almost any field, so they must not make a majority. */
    char *sql =
        sqlite3_mprintf("SELECT %s AS %s FROM file WHERE %d OR file.%s <> ''", ctl_must(value),
                        search->field, search->scope == IMPORT_SCOPE_ALL, search->name);
    const bool works = import_trials_run(search->trials, ctl_must(sql), search->scope, true, NULL);
    sqlite3_free(value);
    sqlite3_free(sql);
    if (!works)
        return false;

    reading.digest = search->trials->digest;
    reading.has_errors = search->trials->reader.errors > 0;
    if (has_digest(search->readings, search->first_bytes, reading.digest))
        return true;
    if (details) {
        const char *options = strchr(expression, '(') + 1 + strlen(search->name);
        if (search->is_number)
            snprintf(reading.options, sizeof reading.options, "%.*s", (int)strlen(options) - 1,
                     options);
        describe(search, details, &reading);
    }
    buffer_add(search->readings, &reading, sizeof reading);
    return true;
}

/* ---- times ---- */

static void attempt_form(const struct search *search, const char *form, const char *meaning) {
    const char *given_zone = search->trials->rules.zone_name,
               *zone = given_zone ? given_zone : "UTC";
    const char *caveat =
        given_zone ? "" : "; in UTC, unless you replace 'UTC' with the file's zone";
    char details[IMPORT_PROBLEM_BYTES];
    if (attempt(search, meaning, "to_timestamp(%s, %Q)", search->name, form))
        return;
    snprintf(details, sizeof details, "%s%s", meaning, caveat);
    if (attempt(search, details, "to_timestamp(%s, %Q, %Q)", search->name, form, zone))
        return;

    /* A year of two digits is in this century, or else in the past. */
    const time_t now = time(NULL);
    struct tm today = {0};
    (void)gmtime_r(&now, &today);
    const int first_years[] = {2000, 1900 + today.tm_year - 99};
    for (size_t i = 0; i < 2; i++) {
        snprintf(details, sizeof details, "%s; years from %d to %d%s", meaning, first_years[i],
                 first_years[i] + 99, caveat);
        (void)attempt(search, details, "to_timestamp(%s, %Q, %Q, %d)", search->name, form, zone,
                      first_years[i]);
    }
}

static void find_times(struct search *search) {
    const enum timestamp_form order = search->trials->rules.times.form;
    char text[SAMPLE_BYTES];
    (void)sample(search, "*[1-9]*", text);
    struct timestamp time;
    search->is_number_for_time =
        timestamp_read(text, &(struct timestamp_rules){0}, &time) == TIMESTAMP_IS_NUMBER;
    if (search->is_number_for_time) {
        attempt_form(search, "unix-s", "seconds since 1970");
        attempt_form(search, "unix-ms", "milliseconds since 1970");
        attempt_form(search, "unix-us", "microseconds since 1970");
        attempt_form(search, "unix-ns", "nanoseconds since 1970");
        attempt_form(search, "days-1900", "a spreadsheet's days since 1900");
    } else {
        attempt_form(search, NULL, "as written");
    }
    if (order != TIMESTAMP_MDY)
        attempt_form(search, "dmy", "day first");
    if (order != TIMESTAMP_DMY)
        attempt_form(search, "mdy", "month first");
    if (order == TIMESTAMP_ANY || search->is_number_for_time)
        attempt_form(search, "ymd", "year first");
}

/* ---- numbers ---- */

/* Finds a currency such as $, €, kr or USD beside the digits. Other words, such as DR, k or %, change
 * the value, so nothing may drop them. */
static void find_unit(const struct search *search, char ret_unit[UNIT_BYTES]) {
    static const char *const NEUTRAL[] = {" ",
                                          "-",
                                          "+",
                                          "(",
                                          ")",
                                          ".",
                                          ",",
                                          "'",
                                          "\xc2\xa0",
                                          "\xe2\x80\xaf",
                                          "\xe2\x80\x99",
                                          "\xe2\x88\x92"};
    char text[SAMPLE_BYTES];
    size_t length_bytes = 0;
    (void)sample(search, "*[^0-9 +().,'\xc2\xa0\xe2\x80\xaf\xe2\x80\x99\xe2\x88\x92-]*", text);
    for (const char *at = text; *at && length_bytes < UNIT_BYTES - 1;) {
        size_t skipped = strspn(at, "0123456789");
        for (size_t i = 0; i < sizeof NEUTRAL / sizeof *NEUTRAL && skipped == 0; i++)
            skipped = strncmp(at, NEUTRAL[i], strlen(NEUTRAL[i])) == 0 ? strlen(NEUTRAL[i]) : 0;
        if (skipped == 0)
            ret_unit[length_bytes++] = *at;
        at += skipped > 0 ? skipped : 1;
    }
    ret_unit[length_bytes] = '\0';

    static const char *const SIGNS[] = {"$", "£", "¥", "€", "₹",  "₩",  "₽",  "₺",  "₪", "₫",
                                        "₱", "₴", "₦", "฿", "￥", "zł", "Kč", "kr", "Ft"};
    bool is_currency = length_bytes == 3 && strspn(ret_unit, CAPITALS) == 3;
    for (size_t i = 0; i < sizeof SIGNS / sizeof *SIGNS;
         i++) /* perhaps with a country, as in US$ */
        is_currency |= strcmp(ret_unit, SIGNS[i]) == 0 ||
                       strcmp(ret_unit + strspn(ret_unit, CAPITALS), SIGNS[i]) == 0;
    if (!is_currency)
        ret_unit[0] = '\0';
}

static void attempt_separator(const struct search *search, bool is_integer, char separator,
                              const char *unit) {
    static const int PLACES[] = {2, 3, 4, 6, 8};
    const char *words = separator == '.' ? "a decimal point" : "a decimal comma";
    char options[2 * UNIT_BYTES + 16], details[IMPORT_PROBLEM_BYTES], text[SAMPLE_BYTES];
    (void)sqlite3_snprintf(sizeof options, options, *unit ? "'%c', %Q" : "'%c'", separator, unit);
    if (!is_integer) {
        (void)attempt(search, words, "to_real(%s, %s)", search->name, options);
        return;
    }

    /* "$27.00" may be meant as 27 or as 2700, although it is a whole number. */
    const char pattern[] = {'*', separator, '*', '\0'};
    const bool may_be_scaled = search->is_money || *unit || sample(search, pattern, text);
    for (size_t i = 0; may_be_scaled && i < sizeof PLACES / sizeof *PLACES; i++) {
        snprintf(details, sizeof details, "%s; the field counts units of 0.%0*d", words, PLACES[i],
                 1);
        if (attempt(search, details, "to_integer(%s, %d, %s)", search->name, PLACES[i], options))
            break;
    }
    snprintf(details, sizeof details, "%s; the field counts whole units", words);
    (void)attempt(search, details, "to_integer(%s, 0, %s)", search->name, options);
}

static void find_numbers(const struct search *search, bool is_integer) {
    char unit[UNIT_BYTES], text[SAMPLE_BYTES];
    const char given = search->trials->rules.decimal;
    find_unit(search, unit);
    if (given != ',')
        attempt_separator(search, is_integer, '.', unit);
    if (given == ',' || (given != '.' && sample(search, "*[.,]*", text)))
        attempt_separator(search, is_integer, ',', unit);
}

/* ---- a column ---- */

/* Replaces the column's readings. Returns false if it has none. */
static bool find_in_scope(struct search *search, enum import_kind kind, enum import_scope scope) {
    char text[SAMPLE_BYTES];
    search->scope = scope;
    search->is_number_for_time = false;
    search->readings->length_bytes = search->first_bytes;
    if (search->is_renamed && !sample(search, "*[^ ]*", text)) /* an empty column fits any field */
        return false;

    /* Under another name, "27.00" may be in another unit, so the query has to say which. */
    const bool may_be_scaled = search->is_renamed && kind == IMPORT_KIND_INTEGER &&
                               (search->is_money || sample(search, "*.*", text));
    if (!may_be_scaled && attempt(search, NULL, "%s", search->name))
        return true;
    if (kind == IMPORT_KIND_TIMESTAMP)
        find_times(search);
    else if (search->is_number)
        find_numbers(search, kind == IMPORT_KIND_INTEGER);
    else if (kind == IMPORT_KIND_BOOL)
        (void)attempt(search, "Y is true, and N is false",
                      "CASE upper(%s) WHEN 'Y' THEN 'true' WHEN 'N' THEN 'false' ELSE %s END",
                      search->name, search->name);
    return search->readings->length_bytes > search->first_bytes;
}

void import_readings_find(struct import_trials *trials, const struct import_column *column,
                          const ProtobufCFieldDescriptor *field, bool is_renamed,
                          struct buffer *readings) {
    struct search search = {.trials = trials,
                            .column = column,
                            .readings = readings,
                            .first_bytes = readings->length_bytes,
                            .is_renamed = is_renamed};
    const enum import_kind kind = import_field_kind(field);
    search.is_number = kind == IMPORT_KIND_INTEGER || kind == IMPORT_KIND_REAL;
    search.is_money = is_renamed && import_names_share_word(field->name, MONEY_WORDS) &&
                      !import_names_share_word(column->sql_name, SMALL_UNIT_WORDS);
    (void)import_sql_name(column->sql_name, search.name);
    (void)import_sql_name(field->name, search.field);
    /* Most pairs of a column and a field fail in the first rows, and text has only one reading. */
    if (is_renamed &&
        (!find_in_scope(&search, kind, IMPORT_SCOPE_MOST) || kind == IMPORT_KIND_STRING))
        return;
    if (find_in_scope(&search, kind, IMPORT_SCOPE_ALL))
        return;

    (void)find_in_scope(&search, kind, IMPORT_SCOPE_MOST);
    for (size_t at = search.first_bytes; at < readings->length_bytes;
         at += sizeof(struct import_reading))
        ((struct import_reading *)(void *)(readings->bytes + at))->has_errors = true;
}

bool import_readings_has_integer(struct import_trials *trials, const struct import_column *column) {
    struct search search = {.trials = trials, .scope = IMPORT_SCOPE_MOST};
    char condition[IMPORT_EXPRESSION_BYTES], text[SAMPLE_BYTES];
    snprintf(condition, sizeof condition, "nullif(%s GLOB '*[^0-9]*', 1)",
             import_sql_name(column->sql_name, search.name));
    return evaluate(&search, "1", "?*", condition, text);
}

/* ---- debits and credits ---- */

/* The number of rows with an amount in both columns, as a total has. UINT64_MAX unless the columns take
 * turns: each has amounts of its own, and most rows have only one amount. */
static uint64_t count_overlap(struct import_trials *trials, const struct import_column *first,
                              const struct import_column *second) {
    char a[IMPORT_SQL_NAME_BYTES], b[IMPORT_SQL_NAME_BYTES];
    (void)import_sql_name(first->sql_name, a);
    (void)import_sql_name(second->sql_name, b);
    const uint64_t only_a = import_trials_count(trials, IS_FILLED " > " IS_FILLED, a, b).count;
    const uint64_t only_b =
        only_a > 0 ? import_trials_count(trials, IS_FILLED " < " IS_FILLED, a, b).count : 0;
    const uint64_t both = only_b > 0
                              ? import_trials_count(trials, IS_FILLED " AND " IS_FILLED, a, b).count
                              : UINT64_MAX;
    return both < only_a + only_b ? both : UINT64_MAX;
}

/* Appends the reading that converts both columns as `model` converts one, if it works and is new. */
static void attempt_net(struct import_trials *trials, const ProtobufCFieldDescriptor *field,
                        const struct import_reading *model, const struct import_column *credits,
                        const struct import_column *debits, struct buffer *nets) {
    const char *function =
        import_field_kind(field) == IMPORT_KIND_INTEGER ? "to_integer" : "to_real";
    char credit[IMPORT_SQL_NAME_BYTES], debit[IMPORT_SQL_NAME_BYTES], name[IMPORT_SQL_NAME_BYTES];
    (void)import_sql_name(credits->sql_name, credit);
    (void)import_sql_name(debits->sql_name, debit);
    const bool has_signs =
        import_trials_count(trials, "%s(%s%s) < 0", function, debit, model->options).count >
        import_trials_count(trials, "%s(%s%s) > 0", function, debit, model->options).count;

    struct import_reading net = {.column = credits, .partner = debits};
    (void)sqlite3_snprintf(sizeof net.expression, net.expression,
                           "coalesce(%s(%s%s), 0) %c coalesce(%s(%s%s), 0)", function, credit,
                           model->options, has_signs ? '+' : '-', function, debit, model->options);
    char *sql = ctl_must(sqlite3_mprintf("SELECT %s AS %s FROM file", net.expression,
                                         import_sql_name(field->name, name)));
    net.has_errors = !import_trials_run(trials, sql, IMPORT_SCOPE_ALL, true, NULL);
    const bool works =
        !net.has_errors ||
        (model->has_errors && import_trials_run(trials, sql, IMPORT_SCOPE_MOST, true, NULL));
    sqlite3_free(sql);
    net.digest = trials->digest;
    if (!works || has_digest(nets, 0, net.digest))
        return;
    (void)sqlite3_snprintf(sizeof net.assumption, net.assumption, "%s %s %s%s; before that, %s",
                           credits->name, has_signs ? "plus" : "minus", debits->name,
                           has_signs ? ", which has negative amounts" : "",
                           *model->assumption ? model->assumption : "no unit is converted");
    buffer_add(nets, &net, sizeof net);
}

bool import_readings_add_net(struct import_trials *trials, const ProtobufCFieldDescriptor *field,
                             struct buffer *readings) {
    const struct import_reading *all = (const void *)readings->bytes;
    const size_t count = readings->length_bytes / sizeof *all;
    const struct import_column *first = NULL, *second = NULL;
    uint64_t least = UINT64_MAX;
    for (size_t i = 0; i < count && least > 0; i++)
        for (size_t n = i + 1; n < count && all[n].column - all[i].column <= NET_DISTANCE_MAX;
             n++) {
            /* A column's readings are adjacent, so this tries each pair of columns once. */
            const bool is_new_pair =
                all[i].column != all[i + 1].column && all[n].column != all[n - 1].column;
            const uint64_t overlap =
                is_new_pair ? count_overlap(trials, all[i].column, all[n].column) : UINT64_MAX;
            if (overlap < least) {
                least = overlap;
                first = all[i].column;
                second = all[n].column;
            }
        }
    if (!first)
        return false;

    /* Unless a name shows which column has the debits, either column may have them. */
    const bool first_is_debit = import_names_share_word(first->sql_name, DEBIT_WORDS),
               second_is_debit = import_names_share_word(second->sql_name, DEBIT_WORDS);
    struct buffer nets = {0};
    for (const struct import_reading *model = all; model < all + count; model++) {
        if (model->column != first && model->column != second)
            continue;
        if (first_is_debit || !second_is_debit)
            attempt_net(trials, field, model, second, first, &nets);
        if (second_is_debit || !first_is_debit)
            attempt_net(trials, field, model, first, second, &nets);
    }
    if (nets.length_bytes == 0)
        return false;
    buffer_add(&nets, readings->bytes, readings->length_bytes);
    buffer_free(readings);
    *readings = nets;
    return true;
}
