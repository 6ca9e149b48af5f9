/* import_source: the file as the SQL table `file`, for --query (docs/reference/csv.md).
 *
 * Every column is text or NULL, so that no digit is lost. The hidden column `line`, which is also the
 * rowid, has the line on which a row begins. Each scan reads the text again, one row at a time.
 *
 * Errors: reported through the reader. A scan continues after them if it can.
 * Ownership: close the database before the source. */
#ifndef MAROON_CTL_IMPORT_SOURCE_H
#define MAROON_CTL_IMPORT_SOURCE_H

#include <jansson.h>
#include <sqlite3.h>

#include "ctl/import/import_reader.h"

/* Subtypes of values. SQLite keeps them until it changes or sorts a value. */
#define IMPORT_SUBTYPE_GUARDED 'G' /* the cell had an apostrophe */
#define IMPORT_SUBTYPE_STRING 'S'  /* a JSON string */
#define IMPORT_SUBTYPE_JSON 'J'    /* other JSON, which SQLite's functions then don't quote */

struct import_scan;

struct import_source {
    struct import_reader *reader;
    bool is_json;
    struct import_header header; /* of JSON lines: the members of all lines */
    enum import_format format;
    json_t *positions; /* the column of each member */
    const char *start; /* of the rows */
    uint64_t start_line;
    struct import_scan *scans; /* that are open, the oldest first */
    uint64_t rows_max;         /* at which each scan ends; 0: no limit */
    uint64_t rows_read;        /* by the longest scan */
    uint64_t errors_max;       /* scans end after more errors */
};

/* Reads the header. Returns false after reporting errors. Close the source in either case. */
bool import_source_open(struct import_reader *reader, bool is_json,
                        struct import_source *ret_source);
void import_source_close(struct import_source *source);

/* Adds the table to a database. Returns SQLite's code. */
int import_source_register(struct import_source *source, sqlite3 *db);

/* The line of the row that the query is reading, or 0 if it has read all rows, as it does to sort. */
uint64_t import_source_line(const struct import_source *source);

/* The number of the first column with this name in SQL, from 1, or 0. */
size_t import_source_find(const struct import_source *source, const char *name);

#endif
