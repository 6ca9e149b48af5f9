/* output: writes the rows of a statement in one of the formats of sql.h, with bounded memory.
 *
 * Internal to sql/. Threads: one. */
#ifndef MAROON_SQL_OUTPUT_H
#define MAROON_SQL_OUTPUT_H

#include <sqlite3.h>

#include "sql/sql.h"

struct output;

/* Starts with the column names, which `named` has. NULL: no memory. */
struct output *output_open(const struct sql_query *query, sqlite3_stmt *statement,
                           sqlite3_stmt *named);

/* Adds the statement's current row. */
enum sql_status output_row(struct output *output);

/* Ends the result. `more`: rows were left out because of max_rows. */
enum sql_status output_finish(struct output *output, bool more);

/* Discards what has not been written. Accepts NULL. */
void output_close(struct output *output);

#endif
