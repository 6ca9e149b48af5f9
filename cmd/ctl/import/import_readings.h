/* import_readings: finds the SQL expressions that convert a column to a field, by trying them on the file.
 *
 * Trials print nothing and write nothing. */
#ifndef MAROON_CTL_IMPORT_READINGS_H
#define MAROON_CTL_IMPORT_READINGS_H

#include "ctl/import/import_query.h"

#define IMPORT_SQL_NAME_BYTES (2 * IMPORT_QUOTED_BYTES + 2)
#define IMPORT_EXPRESSION_BYTES (2 * IMPORT_SQL_NAME_BYTES + 256)

struct import_trials {
    struct import_reader reader;
    struct import_rules rules;
    struct import_sink sink;
    struct import_source source;
    sqlite3 *db;
    uint64_t rows, digest; /* of the valid rows of the last trial */
    uint32_t count;
};

enum import_scope {
    IMPORT_SCOPE_ALL, /* every row must be valid */
    IMPORT_SCOPE_MOST /* most of the first rows */
};

/* The rows that meet a condition. */
struct import_lines {
    uint64_t count, first, last;
};

struct import_reading {
    const struct import_column *column;  /* NULL: the value is the row's line */
    const struct import_column *partner; /* the second column of debits and credits, or NULL */
    char options[64];                    /* of to_integer() or to_real(), each after a comma */
    struct import_lines gaps;            /* the rows without a value; set when it is first shown */
    char expression[IMPORT_EXPRESSION_BYTES];
    char assumption[IMPORT_MESSAGE_BYTES]; /* empty if the column is read as it is */
    uint64_t digest;
    bool has_errors; /* it converts only most of the first cells */
    bool is_shown;
};

/* Whether the query gives valid rows. If `is_partial`, they may lack fields and repeat keys. With
 * `ret_refused`, as for import_query_run, it reads on after an error. */
bool import_trials_run(struct import_trials *trials, const char *sql, enum import_scope scope,
                       bool is_partial, bool *ret_refused);

/* `format` is a condition in SQL, for sqlite3_mprintf. */
struct import_lines import_trials_count(struct import_trials *trials, const char *format, ...);

/* Appends a struct import_reading for each distinct way to read the whole column, or else most of it. */
void import_readings_find(struct import_trials *trials, const struct import_column *column,
                          const ProtobufCFieldDescriptor *field, bool is_renamed,
                          struct buffer *readings);

/* If two of the columns that `readings` has for a number take turns, as debits and credits do, puts the
 * readings of their net amount first, and returns true. */
bool import_readings_add_net(struct import_trials *trials, const ProtobufCFieldDescriptor *field,
                             struct buffer *readings);

/* Whether two names such as "Booking date" and "bookingDate" have a word in common. */
bool import_names_share_word(const char *first, const char *second);

/* Whether any of the first cells of the column has only digits. */
bool import_readings_has_integer(struct import_trials *trials, const struct import_column *column);

/* Quotes a name if SQL needs that. Returns `buffer`. */
const char *import_sql_name(const char *name, char buffer[IMPORT_SQL_NAME_BYTES]);

#endif
