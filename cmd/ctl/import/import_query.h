/* import_query: runs --query on the file, and reads its result columns as the fields of the table.
 *
 *   import_source --> SQLite, with import_functions --> import_cells --> import_rows
 *
 * A query is one SELECT. It can reach nothing but the file, and returns the same rows each time, so
 * that an import can be run again. Errors are reported through the source's reader. */
#ifndef MAROON_CTL_IMPORT_QUERY_H
#define MAROON_CTL_IMPORT_QUERY_H

#include "ctl/import/import_source.h"

/* ---- import_query.c ---- */

/* A database with the source's table and the functions. The caller closes it. */
sqlite3 *import_query_open(struct import_source *source);

/* Passes the rows to the reader's sink. `ret_refused` may be NULL; otherwise it has an entry for each
 * result column, which is set if a value of that column was refused. */
void import_query_run(struct import_source *source, sqlite3 *db, const char *sql,
                      bool *ret_refused);

/* ---- import_functions.c ---- */

/* Adds to_integer, to_real, to_timestamp and a strict sum. Returns SQLite's code. */
int import_functions_register(struct import_source *source, sqlite3 *db);

/* The shortest of 15, 16 or 17 digits that reads back exactly. Returns that number. */
int import_real_write(double value, char ret_text[IMPORT_NUMBER_BYTES]);

/* ---- import_strict.c ---- */

/* Returns NULL if a query may call this function, and otherwise the reason. */
const char *import_strict_function(const char *name);

/* Returns NULL unless SQLite could silently compute a wrong value in this valid query, and then the reason. */
const char *import_strict_query(struct import_source *source, const char *sql);

#endif
